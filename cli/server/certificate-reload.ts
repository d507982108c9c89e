/**
 * Polls the certificate files and reloads them when they change, for both client and inter-node
 * connections. Also warns before this node's certificate expires.
 */

import { messageOf, UserError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import type { Expiring } from '../../proto/certificates.ts'

export interface CertificateReloaderDeps<T extends Pick<Expiring, 'expiryAt'>> {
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
const EXPIRY_WARNING_DAYS = 30

export class CertificateReloader<T extends Pick<Expiring, 'expiryAt'>> {
  readonly #deps: CertificateReloaderDeps<T>
  /** The file contents as of the last load. An empty map forces a reload. */
  #files = new Map<string, Buffer>()
  #lastError = ''
  #warnedAtMs = Number.NEGATIVE_INFINITY
  /** The certificates in use. */
  current: T

  /** Throws UserError for problems that the operator must fix. */
  constructor(deps: CertificateReloaderDeps<T>) {
    this.#deps = deps
    this.current = this.#load()
    this.#warnIfExpiring()
  }

  /** Starts polling. The timer does not keep the process alive. */
  start(): void {
    setInterval(() => this.poll(), POLL_MS).unref()
  }

  /** Reloads changed files. Unusable or partly written files are retried at the next poll. */
  poll(): void {
    const { logger, use } = this.#deps
    this.#warnIfExpiring()
    if (!this.#hasChanged()) return
    try {
      const found = this.#load()
      if (JSON.stringify(found) !== JSON.stringify(this.current)) {
        use(found)
        this.current = found
        const until = new Date(found.expiryAt(this.#deps.nowMs())).toISOString()
        logger.info('Reloaded the TLS certificates', { event: 'tls.certificates_reloaded', until })
      }
      this.#lastError = ''
    } catch (error) {
      this.#files.clear()
      if (!(error instanceof UserError) && !isTlsError(error)) throw error
      const reason = messageOf(error)
      if (reason === this.#lastError) return
      this.#lastError = reason
      logger.warn('Failed to load the new TLS certificates; keeping the current ones', {
        event: 'tls.certificate_reload_failed',
        reason,
      })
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

  #warnIfExpiring(): void {
    const nowMs = this.#deps.nowMs()
    const days = Math.floor((this.current.expiryAt(nowMs) - nowMs) / DAY_MS)
    if (days >= EXPIRY_WARNING_DAYS || nowMs - this.#warnedAtMs < DAY_MS) return
    this.#warnedAtMs = nowMs
    this.#deps.logger.warn("This node's TLS certificate or a CA expires soon; renew it", {
      event: 'tls.certificate_expiring',
      days,
    })
  }
}

const isTlsError = (error: unknown) =>
  error instanceof Error && 'code' in error && String(error.code).startsWith('ERR_')
