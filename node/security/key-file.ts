/** The keys in `secrets.key.file`, reloaded when the file changes. */
import type { Clock } from '../../base/clock.ts'
import type { Disk } from '../../base/disk.ts'
import { UserError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { Vault } from '../../security/vault.ts'

const POLL_AGAIN_MS = 10_000

export class KeyFile {
  readonly #deps: { readonly disk: Disk; readonly clock: Clock; readonly logger: Logger }
  readonly #path: string
  #vault: Vault
  #modifiedMs: number
  #lookedAtMs: number

  /** Throws UserError if the file is missing or invalid. */
  constructor(
    path: string,
    deps: { readonly disk: Disk; readonly clock: Clock; readonly logger: Logger },
  ) {
    this.#deps = deps
    this.#path = path
    if (!deps.disk.exists(path)) {
      throw new UserError(`secrets.key.file: there is no file ${path}: openssl rand -base64 32`)
    }
    this.#modifiedMs = deps.disk.modifiedMs(path)
    this.#vault = this.#read()
    this.#lookedAtMs = deps.clock.monotonicMs()
  }

  /** Keeps the previous keys if the file cannot be read. */
  current(): Vault {
    const { clock, disk, logger } = this.#deps
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#lookedAtMs < POLL_AGAIN_MS) return this.#vault
    this.#lookedAtMs = nowMs
    try {
      const modifiedMs = disk.modifiedMs(this.#path)
      if (modifiedMs === this.#modifiedMs) return this.#vault
      this.#vault = this.#read()
      this.#modifiedMs = modifiedMs
      logger.info('The keys for secrets are read again.', { file: this.#path })
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error)
      const message = 'The key file of secrets is of no use: the keys from before stay.'
      logger.error(message, { file: this.#path, reason })
    }
    return this.#vault
  }

  #read(): Vault {
    return new Vault(this.#deps.disk.readFile(this.#path).toString())
  }
}
