/** Measures heartbeat round-trip times and counts the snapshots sent. */
import { assert } from '../base/assert.ts'
import { Histogram, SECONDS_BUCKETS } from '../base/metrics.ts'
import type { Message } from './messages.ts'
import type { RaftProbe } from './probe.ts'

/** The number of unacknowledged heartbeats tracked per node. Older ones are not measured. */
const PENDING_MAX = 64

interface Sent {
  readonly round: number
  readonly atMs: number
}

export class RoundTrips {
  readonly #probe: RaftProbe
  /** The unacknowledged heartbeats of each node, oldest first. */
  readonly #sent = new Map<number, Sent[]>()

  constructor(probe: RaftProbe) {
    this.#probe = probe
  }

  sent(message: Message, nowMs: number): void {
    if (message.type === 'heartbeat') {
      const sent = this.#sent.get(message.to) ?? []
      if (sent.length === 0) this.#sent.set(message.to, sent)
      sent.push({ round: message.round, atMs: nowMs })
      if (sent.length > PENDING_MAX) sent.shift()
    } else if (message.type === 'snapshot') {
      const { position, data, snapshot } = message
      if (position + data.length === snapshot.sizeBytes) this.#probe.snapshotsSent++
    }
  }

  received(message: Message, nowMs: number): void {
    if (message.type !== 'heartbeat-response') return
    const sent = this.#sent.get(message.from) ?? []
    const at = sent.findIndex(({ round }) => round === message.round)
    if (at < 0) return
    const { atMs } = sent[at]!
    assert(nowMs >= atMs, 'a response arrives after its request')
    sent.splice(0, at + 1)
    let seconds = this.#probe.roundTrips.get(message.from)
    if (seconds === undefined) {
      seconds = new Histogram(SECONDS_BUCKETS)
      this.#probe.roundTrips.set(message.from, seconds)
    }
    seconds.observe((nowMs - atMs) / 1000)
  }
}
