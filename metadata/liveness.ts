/**
 * Which brokers are alive, by their heartbeats to the controller. Pure: time is passed in
 * (monotonic milliseconds), and nothing is decided here but which broker has been silent for too
 * long.
 *
 * Invariants: a heartbeat counts only for the registration that it names, and only when the
 * broker's main loop moved since the one before: a process whose loop hangs may still have bytes on
 * their way. What was learnt of a death holds for the registration that was in force then, not for
 * a later one.
 */
import { assert } from '../base/assert.ts'

/** A registered broker as the image has it. */
export interface LivenessBroker {
  readonly id: number
  readonly epoch: number
}

interface Contact {
  readonly epoch: number
  /** By this node, since it leads. */
  isHeard: boolean
  heardAtMs: number
  progress: number
  /** The metadata that it has applied; -1 not known. */
  metadataOffset: number
}

interface Death {
  readonly epoch: number
  readonly knownAtMs: number
}

export class Liveness {
  readonly #sessionTimeoutMs: number
  readonly #contacts = new Map<number, Contact>()
  /** Processes that are known to be dead, by broker. */
  readonly #dead = new Map<number, Death>()

  constructor(options: { readonly sessionTimeoutMs: number }) {
    assert(options.sessionTimeoutMs > 0, 'silence has a limit')
    this.#sessionTimeoutMs = options.sessionTimeoutMs
  }

  /**
   * This node begins to lead: each broker gets a whole session from now on, except `silent` ones,
   * with the time since their last heartbeat. Known deaths stay known.
   */
  begin(
    brokers: Iterable<LivenessBroker>,
    nowMs: number,
    silent: ReadonlyMap<number, number> = new Map(),
  ): void {
    this.#contacts.clear()
    for (const { id, epoch } of brokers) {
      const heardAtMs = nowMs - (silent.get(id) ?? 0)
      const contact = { epoch, isHeard: false, heardAtMs, progress: -1, metadataOffset: -1 }
      this.#contacts.set(id, contact)
    }
  }

  /** A registration is new: it counts as a sign of life. */
  registered({ id, epoch }: LivenessBroker, nowMs: number): void {
    const before = this.#contacts.get(id)
    assert(before === undefined || epoch >= before.epoch, 'broker epochs grow')
    if (before?.epoch === epoch) return
    const contact = { epoch, isHeard: true, heardAtMs: nowMs, progress: -1, metadataOffset: -1 }
    this.#contacts.set(id, contact)
    if (this.#dead.get(id)?.epoch !== epoch) this.#dead.delete(id)
  }

  unregistered(id: number): void {
    this.#contacts.delete(id)
    this.#dead.delete(id)
  }

  /** A heartbeat; false when it proves nothing. `progress` -1: the sender does not say. */
  heard(broker: LivenessBroker, progress: number, metadataOffset: number, nowMs: number): boolean {
    const { id, epoch } = broker
    let contact = this.#contacts.get(id)
    if (contact === undefined) {
      contact = { epoch, isHeard: true, heardAtMs: nowMs, progress: -1, metadataOffset: -1 }
      this.#contacts.set(id, contact)
    }
    if (contact.epoch !== epoch) return false
    if (progress !== -1 && progress <= contact.progress) return false
    contact.isHeard = true
    contact.progress = progress
    contact.heardAtMs = Math.max(contact.heardAtMs, nowMs)
    contact.metadataOffset = Math.max(contact.metadataOffset, metadataOffset)
    this.#dead.delete(id)
    return true
  }

  /** Proof that the process of this registration is gone. Kept also while another node leads. */
  died({ id, epoch }: LivenessBroker, nowMs: number): void {
    if (this.#dead.get(id)?.epoch !== epoch) this.#dead.set(id, { epoch, knownAtMs: nowMs })
  }

  isKnownDead({ id, epoch }: LivenessBroker): boolean {
    return this.#dead.get(id)?.epoch === epoch
  }

  /**
   * Has it spoken since `gone` was known to be dead, or fell silent? If not, both may have gone
   * together.
   */
  hasOutlived({ id }: LivenessBroker, gone: LivenessBroker, nowMs: number): boolean {
    const heardAtMs = this.#contacts.get(id)?.heardAtMs ?? Number.NEGATIVE_INFINITY
    const death = this.#dead.get(gone.id)
    if (death?.epoch === gone.epoch) return heardAtMs > death.knownAtMs
    return nowMs - heardAtMs < this.#sessionTimeoutMs / 2
  }

  /** Has it said anything since this node began to lead? */
  wasHeard({ id, epoch }: LivenessBroker): boolean {
    const contact = this.#contacts.get(id)
    return contact?.epoch === epoch && contact.isHeard
  }

  /** It was heard, and there is no proof of its end. */
  isKnownAlive(broker: LivenessBroker): boolean {
    return this.wasHeard(broker) && !this.isKnownDead(broker)
  }

  wasHeardSince(broker: LivenessBroker, sinceMs: number): boolean {
    return this.isKnownAlive(broker) && this.#contacts.get(broker.id)!.heardAtMs >= sinceMs
  }

  /** Has it said something within the session, and is not known to be dead? */
  isAlive({ id, epoch }: LivenessBroker, nowMs: number): boolean {
    if (this.isKnownDead({ id, epoch })) return false
    const contact = this.#contacts.get(id)
    return contact?.epoch === epoch && nowMs - contact.heardAtMs < this.#sessionTimeoutMs
  }

  /** This node itself stood still for so long: what was said meanwhile may not be read yet. */
  forgive(pauseMs: number): void {
    assert(pauseMs >= 0, 'time goes on')
    for (const contact of this.#contacts.values()) contact.heardAtMs += pauseMs
  }

  /** Those of `brokers` that are to be fenced. */
  expired(brokers: Iterable<LivenessBroker>, nowMs: number): number[] {
    const ids: number[] = []
    for (const broker of brokers) if (!this.isAlive(broker, nowMs)) ids.push(broker.id)
    return ids
  }

  /** When the first of `brokers` will be silent for too long, if it says nothing more. */
  nextExpiryMs(brokers: Iterable<LivenessBroker>): number | undefined {
    let next: number | undefined
    for (const { id } of brokers) {
      const contact = this.#contacts.get(id)
      if (contact === undefined) continue
      const at = contact.heardAtMs + this.#sessionTimeoutMs
      if (next === undefined || at < next) next = at
    }
    return next
  }

  /** The metadata that the broker said it has applied; -1 not known. */
  metadataOffset(id: number): number {
    return this.#contacts.get(id)?.metadataOffset ?? -1
  }

  /** Milliseconds since the last sign of life; undefined: never heard here. */
  silenceMs(id: number, nowMs: number): number | undefined {
    const contact = this.#contacts.get(id)
    return contact === undefined ? undefined : nowMs - contact.heardAtMs
  }
}
