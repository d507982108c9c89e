/**
 * Polls the certificate files and reloads them when they change, for both client and inter-node
 * connections. Also warns before this node's certificate expires.
 */
import { UserError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'

export interface RenewalDeps<T extends { readonly expiresAtMs: number }> {
  readonly logger: Logger
  /** Reads a file. */
  read(path: string): Buffer
  nowMs(): number
  /** Loads the configured certificates, using `read` for their files. Throws UserError. */
  load(read: (path: string) => Buffer): T
  /** Installs new certificates. Throws if they are unusable, and the old ones then stay in use. */
  use(found: T): void
}

const POLL_MS = 10_000
const DAY_MS = 86_400_000
export const EXPIRY_WARNING_DAYS = 30

export class Renewal<T extends { readonly expiresAtMs: number }> {
  readonly #deps: RenewalDeps<T>
  /** The file contents as of the last load. An empty map forces a reload. */
  #files = new Map<string, Buffer>()
  #complaint = ''
  #warnedAtMs = Number.NEGATIVE_INFINITY
  /** The certificates in use. */
  current: T

  /** Throws UserError for problems that the operator must fix. */
  constructor(deps: RenewalDeps<T>) {
    this.#deps = deps
    this.current = this.#load()
    this.#sayEnd()
  }

  /** Starts polling. The timer does not keep the process alive. */
  start(): void {
    setInterval(() => this.look(), POLL_MS).unref()
  }

  /** Reloads changed files. Unusable or partly written files are retried at the next poll. */
  look(): void {
    const { logger, use } = this.#deps
    this.#sayEnd()
    if (!this.#hasChanged()) return
    try {
      const found = this.#load()
      if (JSON.stringify(found) !== JSON.stringify(this.current)) {
        use(found)
        this.current = found
        const until = new Date(found.expiresAtMs).toISOString()
        logger.info('New certificates are in force.', { until })
      }
      this.#complaint = ''
    } catch (error) {
      this.#files.clear()
      if (!(error instanceof UserError) && !isOfTls(error)) throw error
      const reason = error instanceof Error ? error.message : String(error)
      if (reason === this.#complaint) return
      this.#complaint = reason
      logger.warn('New certificates can not be used: the old ones stay.', { reason })
    }
  }

  #load(): T {
    const files = new Map<string, Buffer>()
    const found = this.#deps.load((path) => {
      const bytes = this.#deps.read(path)
      files.set(path, bytes)
      return bytes
    })
    this.#files = files
    return found
  }

  /** Compares raw bytes, because parsing a keystore is slow and reading it is not. */
  #hasChanged(): boolean {
    if (this.#files.size === 0) return true
    for (const [path, bytes] of this.#files) {
      try {
        if (!this.#deps.read(path).equals(bytes)) return true
      } catch {
        return true
      }
    }
    return false
  }

  #sayEnd(): void {
    const nowMs = this.#deps.nowMs()
    const days = Math.floor((this.current.expiresAtMs - nowMs) / DAY_MS)
    if (days >= EXPIRY_WARNING_DAYS || nowMs - this.#warnedAtMs < DAY_MS) return
    this.#warnedAtMs = nowMs
    this.#deps.logger.warn('The certificate of this node ends soon: make a new one.', { days })
  }
}

const isOfTls = (error: unknown) =>
  error instanceof Error && 'code' in error && String(error.code).startsWith('ERR_')
