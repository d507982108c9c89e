/** Logs why two nodes cannot communicate: once a minute instead of on every attempt. */
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'

const AGAIN_AFTER_MS = 60_000
const KEYS_MAX = 1000

export interface News {
  readonly message: string
  readonly reason: string
  readonly address?: string
}

export const REFUSED = 'a node was refused'
export const UNREACHABLE = 'a node can not be reached'
export const TWIN = 'a node runs twice'

export class RefusalLog {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #said = new Map<number | string, { readonly sentence: string; readonly atMs: number }>()

  constructor(deps: { readonly clock: Clock; readonly logger: Logger }) {
    this.#clock = deps.clock
    this.#logger = deps.logger
  }

  /** `key` identifies the node that the message is about. */
  say(key: number | string, news: News): void {
    const { message, reason: sentence, address } = news
    const nowMs = this.#clock.monotonicMs()
    const before = this.#said.get(key)
    if (before?.sentence === sentence && nowMs - before.atMs < AGAIN_AFTER_MS) return
    if (this.#said.size >= KEYS_MAX) this.#said.clear()
    this.#said.set(key, { sentence, atMs: nowMs })
    this.#logger.warn(message, { reason: sentence, ...(address && { address }) })
  }

  /** Call when the node is accepted, so that the next rejection is logged immediately. */
  forget(key: number | string): void {
    this.#said.delete(key)
  }
}
