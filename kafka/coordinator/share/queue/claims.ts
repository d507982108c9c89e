/**
 * Keeps two jobs with one ID from being added to different partitions at the same time. Jobs for
 * the same partition share a claim, because that partition's leader decides between them.
 */
import { CLAIM, type JobOperation } from '../../../../base/wire/messages/1000-queue-jobs.ts'

interface Claim {
  readonly home: number
  readonly tokens: number[]
  readonly untilMs: number
}

/** The claim of a client that has died ends after this time. */
const CLAIM_MS = 15_000
const CLAIMS_MAX = 100_000
const TOKENS_MAX = 1000

export class Claims {
  /** In the order in which they expire. */
  readonly #byId = new Map<string, Claim>()

  /** Applies CLAIM or UNCLAIM. Returns false if the client must try again later. */
  apply({ kind, id, token, home }: JobOperation, nowMs: number): boolean {
    const known = this.#byId.get(id)
    const tokens = known?.tokens.filter((one) => one !== token) ?? []
    if (kind !== CLAIM) {
      if (tokens.length === 0) this.#byId.delete(id)
      else this.#byId.set(id, { ...known!, tokens })
      return true
    }
    const isHeld = tokens.length > 0 && known!.untilMs > nowMs
    if (isHeld && (known!.home !== home || tokens.length >= TOKENS_MAX)) return false
    this.#byId.delete(id)
    if (this.#byId.size >= CLAIMS_MAX) return false
    this.#byId.set(id, {
      home,
      tokens: [...(isHeld ? tokens : []), token],
      untilMs: nowMs + CLAIM_MS,
    })
    return true
  }

  expire(nowMs: number): void {
    for (const [id, { untilMs }] of this.#byId) {
      if (untilMs > nowMs) return
      this.#byId.delete(id)
    }
  }
}
