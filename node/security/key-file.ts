/** The keys in `secrets.key.file`, reloaded when the file changes. */

import type { Clock } from '../../base/clock.ts'
import type { Disk } from '../../base/disk.ts'
import { messageOf, UserError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { KEY_COMMAND, Vault } from '../../base/security/vault.ts'
import { decodeText } from '../../base/text.ts'

const POLL_AGAIN_MS = 10_000

export class KeyFile {
  readonly #deps: { readonly disk: Disk; readonly clock: Clock; readonly logger: Logger }
  readonly #path: string
  #vault: Vault
  #modifiedMs: number
  #polledAtMs: number

  /** Throws UserError if the file is missing or invalid. */
  constructor(
    path: string,
    deps: { readonly disk: Disk; readonly clock: Clock; readonly logger: Logger },
  ) {
    this.#deps = deps
    this.#path = path
    if (!deps.disk.exists(path)) {
      throw new UserError(
        `secrets.key.file: ${path} does not exist. Generate a key with: ${KEY_COMMAND}`,
      )
    }
    this.#modifiedMs = deps.disk.modifiedMs(path)
    this.#vault = this.#read()
    this.#polledAtMs = deps.clock.monotonicMs()
  }

  /** Keeps the previous keys if the file cannot be read. */
  current(): Vault {
    const { clock, disk, logger } = this.#deps
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#polledAtMs < POLL_AGAIN_MS) return this.#vault
    this.#polledAtMs = nowMs
    try {
      const modifiedMs = disk.modifiedMs(this.#path)
      if (modifiedMs === this.#modifiedMs) return this.#vault
      this.#vault = this.#read()
      this.#modifiedMs = modifiedMs
      logger.info('Reloaded the key file', { event: 'secrets.keys_reloaded', file: this.#path })
    } catch (error) {
      const reason = messageOf(error)
      const message = 'Failed to reload the key file; keeping the previous keys'
      logger.error(message, { event: 'secrets.key_reload_failed', file: this.#path, reason })
    }
    return this.#vault
  }

  #read(): Vault {
    return new Vault(decodeText(this.#deps.disk.readFile(this.#path), this.#path))
  }
}
