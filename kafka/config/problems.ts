/** Collects the mistakes in a configuration, so that one start reports all of them. */
import { UserError } from '../../base/errors.ts'

export class Problems {
  readonly messages = new Set<string>()

  add(message: string): void {
    this.messages.add(message)
  }

  /** Runs a check and records its UserError, if any. Returns true if the check has passed. */
  check(run: () => unknown, prefix = ''): boolean {
    try {
      run()
      return true
    } catch (error) {
      if (!(error instanceof UserError)) throw error
      this.add(prefix + error.message)
      return false
    }
  }
}
