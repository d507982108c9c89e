/**
 * Tracks broker liveness from heartbeats to the controller. The caller passes in monotonic time in
 * milliseconds; this module does no I/O and only determines which sessions have expired.
 *
 * Invariants:
 * - A heartbeat applies only to the broker epoch that it names, and only if the broker's main loop
 *   has advanced since the previous one. A hung process may still have heartbeats in flight.
 * - A known process exit applies only to the broker epoch that was current at the time.
 */
import { assert } from '../../../base/assert.ts'
import { STALLS_PER_SESSION, STRETCHED_SESSION_MS_MAX } from '../../../base/timings.ts'

/** The ID and epoch of a registered broker. */
export interface LivenessBroker {
  readonly id: number
  readonly epoch: number
}

interface Contact {
  readonly epoch: number
  /** True if this node has heard from the broker since becoming leader. */
  isHeard: boolean
  heardAtMs: number
  /** The end of the longest lease that an earlier controller may have granted. */
  leasedUntilMs?: number
  progress: number
  /** The metadata offset that the broker has applied, or -1 if unknown. */
  metadataOffset: number
}

interface Death {
  readonly epoch: number
  readonly knownAtMs: number
}

export class Liveness {
  readonly #configuredMs: number
  #sessionTimeoutMs: number
  readonly #contacts = new Map<number, Contact>()
  /** Processes known to have exited, by broker ID. */
  readonly #dead = new Map<number, Death>()

  constructor(options: { readonly sessionTimeoutMs: number }) {
    assert(options.sessionTimeoutMs > 0, 'the session timeout must be positive')
    this.#configuredMs = options.sessionTimeoutMs
    this.#sessionTimeoutMs = options.sessionTimeoutMs
  }

  /**
   * Lengthens all sessions while most nodes stall, because silence then does not single out a node.
   * Leases keep the configured length, so they still end before their sessions do.
   */
  allowFor(commonStallMs: number): void {
    const stretchedMs = Math.min(STALLS_PER_SESSION * commonStallMs, STRETCHED_SESSION_MS_MAX)
    this.#sessionTimeoutMs = Math.max(this.#configuredMs, stretchedMs)
  }

  /**
   * Called when this node becomes leader. Each broker gets a full session timeout, less the time
   * for which it is already known to have been `silent`. Known process exits are kept.
   */
  begin(
    brokers: Iterable<LivenessBroker & { readonly leaseMs?: number }>,
    nowMs: number,
    silent: ReadonlyMap<number, number> = new Map(),
  ): void {
    this.#contacts.clear()
    for (const broker of brokers) {
      const sinceMs = nowMs - (silent.get(broker.id) ?? 0)
      this.#open(broker, sinceMs).leasedUntilMs = sinceMs + (broker.leaseMs ?? 0)
    }
  }

  #open({ id, epoch }: LivenessBroker, heardAtMs: number): Contact {
    const contact = { epoch, isHeard: false, heardAtMs, progress: -1, metadataOffset: -1 }
    this.#contacts.set(id, contact)
    return contact
  }

  /** Starts a session. A new registration is treated like a heartbeat. */
  registered({ id, epoch }: LivenessBroker, nowMs: number): void {
    const before = this.#contacts.get(id)
    assert(before === undefined || epoch >= before.epoch, 'a broker epoch must not decrease')
    if (before?.epoch === epoch) return
    this.#open({ id, epoch }, nowMs).isHeard = true
    if (this.#dead.get(id)?.epoch !== epoch) this.#dead.delete(id)
  }

  unregistered(id: number): void {
    this.#contacts.delete(id)
    this.#dead.delete(id)
  }

  /** Records a heartbeat. Returns false if it is stale. `progress` is -1 if not reported. */
  heard(broker: LivenessBroker, progress: number, metadataOffset: number, nowMs: number): boolean {
    const { id, epoch } = broker
    const contact = this.#contacts.get(id) ?? this.#open(broker, nowMs)
    if (contact.epoch !== epoch) return false
    if (progress !== -1 && progress <= contact.progress) return false
    contact.isHeard = true
    contact.progress = progress
    contact.heardAtMs = Math.max(contact.heardAtMs, nowMs)
    contact.metadataOffset = Math.max(contact.metadataOffset, metadataOffset)
    this.#dead.delete(id)
    return true
  }

  /** Records that this registration's process has exited, even if this node is not the leader. */
  died({ id, epoch }: LivenessBroker, nowMs: number): void {
    if (this.#dead.get(id)?.epoch !== epoch) this.#dead.set(id, { epoch, knownAtMs: nowMs })
  }

  isKnownDead({ id, epoch }: LivenessBroker): boolean {
    return this.#dead.get(id)?.epoch === epoch
  }

  /**
   * Returns true if the first broker has sent a heartbeat since the broker `gone` was found dead or
   * stopped responding. If it has not, the two may have failed together.
   */
  hasOutlived({ id }: LivenessBroker, gone: LivenessBroker, nowMs: number): boolean {
    const heardAtMs = this.#contacts.get(id)?.heardAtMs ?? Number.NEGATIVE_INFINITY
    const death = this.#dead.get(gone.id)
    if (death?.epoch === gone.epoch) return heardAtMs > death.knownAtMs
    return nowMs - heardAtMs < this.#sessionTimeoutMs / 2
  }

  /** Returns true if the broker has been heard from since this node became leader. */
  wasHeard({ id, epoch }: LivenessBroker): boolean {
    const contact = this.#contacts.get(id)
    return contact?.epoch === epoch && contact.isHeard
  }

  /** Returns true if the broker has been heard from and is not known to have exited. */
  isKnownAlive(broker: LivenessBroker): boolean {
    return this.wasHeard(broker) && !this.isKnownDead(broker)
  }

  wasHeardSince(broker: LivenessBroker, sinceMs: number): boolean {
    return this.isKnownAlive(broker) && this.#contacts.get(broker.id)!.heardAtMs >= sinceMs
  }

  /** Returns true if the broker's session has not expired and it is not known to have exited. */
  isAlive({ id, epoch }: LivenessBroker, nowMs: number): boolean {
    if (this.isKnownDead({ id, epoch })) return false
    const contact = this.#contacts.get(id)
    if (contact?.epoch !== epoch) return false
    const { heardAtMs, leasedUntilMs = heardAtMs } = contact
    return nowMs < Math.max(heardAtMs + this.#sessionTimeoutMs, leasedUntilMs)
  }

  /** Returns the time since the last heartbeat, in session timeouts. */
  silentSessions({ id }: LivenessBroker, nowMs: number): number {
    const heardAtMs = this.#contacts.get(id)?.heardAtMs ?? Number.NEGATIVE_INFINITY
    return (nowMs - heardAtMs) / this.#sessionTimeoutMs
  }

  /** Extends all sessions after this node was paused, since heartbeats may still be unread. */
  extendSessions(pauseMs: number): void {
    assert(pauseMs >= 0, 'a pause must not be negative')
    for (const contact of this.#contacts.values()) contact.heardAtMs += pauseMs
  }

  /** Returns the metadata offset that the broker last reported, or -1 if unknown. */
  metadataOffset(id: number): number {
    return this.#contacts.get(id)?.metadataOffset ?? -1
  }
}
