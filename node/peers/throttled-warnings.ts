/** Logs why two nodes cannot communicate: once a minute instead of on every attempt. */
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'

const AGAIN_AFTER_MS = 60_000
const KEYS_MAX = 1000

export interface Warning {
  readonly event: string
  readonly message: string
  readonly reason: string
  readonly address?: string
}

export const REJECTED = {
  event: 'peer.rejected',
  message: 'A connection between nodes was rejected',
}
export const UNREACHABLE = { event: 'peer.unreachable', message: 'A node is unreachable' }
export const DUPLICATE_ID = {
  event: 'peer.duplicate_id',
  message: 'Two processes have the same node ID',
}

export class ThrottledWarnings {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #logged = new Map<number | string, { readonly reason: string; readonly atMs: number }>()

  constructor(deps: { readonly clock: Clock; readonly logger: Logger }) {
    this.#clock = deps.clock
    this.#logger = deps.logger
  }

  /** `key` identifies the node that the message is about. */
  warn(key: number | string, warning: Warning): void {
    const { event, message, reason, address } = warning
    const nowMs = this.#clock.monotonicMs()
    const before = this.#logged.get(key)
    if (before?.reason === reason && nowMs - before.atMs < AGAIN_AFTER_MS) return
    if (this.#logged.size >= KEYS_MAX) this.#logged.clear()
    this.#logged.set(key, { reason, atMs: nowMs })
    this.#logger.warn(message, { event, reason, ...(address && { address }) })
  }

  /** Call when the node is accepted, so that the next rejection is logged immediately. */
  forget(key: number | string): void {
    this.#logged.delete(key)
  }
}
