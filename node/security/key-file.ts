/** The keys in `secrets.key.file`, reloaded when the file changes. */
import type { Clock } from '../../base/clock.ts'
import type { Disk } from '../../base/disk.ts'
import { UserError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { Vault } from '../../security/vault.ts'

const LOOK_AGAIN_MS = 10_000

export class KeyFile {
  readonly #parts: { readonly disk: Disk; readonly clock: Clock; readonly logger: Logger }
  readonly #path: string
  #vault: Vault
  #modifiedMs: number
  #lookedAtMs: number

  /** Throws UserError if the file is missing or invalid. */
  constructor(
    path: string,
    parts: { readonly disk: Disk; readonly clock: Clock; readonly logger: Logger },
  ) {
    this.#parts = parts
    this.#path = path
    if (!parts.disk.exists(path)) {
      throw new UserError(`secrets.key.file: there is no file ${path}: openssl rand -base64 32`)
    }
    this.#modifiedMs = parts.disk.modifiedMs(path)
    this.#vault = this.#read()
    this.#lookedAtMs = parts.clock.monotonicMs()
  }

  /** Keeps the previous keys if the file cannot be read. */
  current(): Vault {
    const { clock, disk, logger } = this.#parts
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#lookedAtMs < LOOK_AGAIN_MS) return this.#vault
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
    return new Vault(this.#parts.disk.readFile(this.#path).toString())
  }
}
