/**
 * Reports the outcome for each of several resources, so that one failure does not hide the rest.
 */
import { UserError } from '../base/errors.ts'
import { withNeededAcls } from './client/denials.ts'
import { exitCodeOf } from './client/session.ts'
import { printStatus } from './output.ts'

/**
 * Calls `act` for each name and prints `done`, or the text that it returns, for those that succeed.
 * With a single name, its error is rethrown; with several, failures result in a UserError.
 */
export async function forEach(
  names: readonly string[],
  done: string,
  act: (name: string) => Promise<string | undefined> | Promise<void> | void,
): Promise<void> {
  const faults: unknown[] = []
  for (const name of names) {
    try {
      printStatus(`${(await act(name)) ?? done} ${name}`)
    } catch (error) {
      if (names.length === 1 || !(error instanceof Error)) throw error
      faults.push(error)
      printStatus(`failed for ${name}: ${await withNeededAcls(error.message)}`)
    }
  }
  if (faults.length === 0) return
  throw new UserError(`${faults.length} of ${names.length} failed`, exitCodeOf(faults[0]))
}
