/** The user and password of a client properties file, which can change while the client runs. */
import { UserError } from '../../../base/errors.ts'
import { readConfigFile } from './config-file.ts'

export interface Password {
  readonly user: string
  readonly password: string
}

export class FilePassword {
  readonly #file: string
  /** The last password that was accepted, and the one before it. */
  #known: readonly Password[]

  constructor(file: string, { user, password }: Password) {
    this.#file = file
    this.#known = [{ user, password }]
  }

  /**
   * Runs `attempt` with the last accepted password. The file is read again only after a rejection,
   * so it can get a new password before the cluster does. The previous one is tried last, because
   * the nodes learn of a change at different times. Throws the last rejection.
   */
  async use<T>(
    attempt: (password: Password) => Promise<T>,
    isRejection: (error: unknown) => boolean,
  ): Promise<T> {
    const [last, previous] = this.#known
    const tried: Password[] = []
    let rejection: unknown
    for (const next of [() => last, () => this.#read(), () => previous]) {
      const one = next()
      if (one === undefined || tried.some((other) => isSame(one, other))) continue
      tried.push(one)
      try {
        const result = await attempt(one)
        if (one !== last) this.#known = [one, last!]
        return result
      } catch (error) {
        if (!isRejection(error)) throw error
        rejection = error
      }
    }
    throw rejection
  }

  #read(): Password | undefined {
    try {
      const { login } = readConfigFile(this.#file)
      if (login === undefined || login.mechanism === 'OAUTHBEARER') return undefined
      return { user: login.user, password: login.password }
    } catch (error) {
      // The rejection is the better error for a file that has been removed since the start.
      if (error instanceof UserError) return undefined
      throw error
    }
  }
}

const isSame = (one: Password, other: Password): boolean =>
  one.user === other.user && one.password === other.password
