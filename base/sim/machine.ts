/**
 * Simulated machines, their processes and the links between them. A process can be killed, a
 * machine can lose power, and a link can be partitioned in either direction.
 */
import { assert } from '../assert.ts'
import type { Life } from './clock.ts'
import type { SimRandom } from './random.ts'
import type { Scheduler } from './scheduler.ts'

/**
 * After 'kill', the operating system closes the process's sockets. After 'power', nothing is sent.
 */
export type ProcessEnd = 'kill' | 'power'

export class SimProcess implements Life {
  isAlive = true
  isFrozen = false
  readonly machine: Machine
  /** The callbacks deferred while the process is frozen. */
  #held: (() => void)[] = []
  readonly #atEnd = new Set<(how: ProcessEnd) => void>()

  constructor(machine: Machine) {
    this.machine = machine
  }

  /** Registers a callback for when the process dies, and returns a function that unregisters it. */
  atEnd(run: (how: ProcessEnd) => void): () => void {
    assert(this.isAlive, 'the process is alive')
    this.#atEnd.add(run)
    return () => this.#atEnd.delete(run)
  }

  /** Runs `act` now, defers it if the process is frozen, or drops it if the process has exited. */
  run(act: () => void): void {
    if (!this.isAlive) return
    if (this.isFrozen) this.#held.push(act)
    else act()
  }

  /** Simulates SIGSTOP: the machine and its clock keep running, and incoming events are queued. */
  freeze(): void {
    this.isFrozen = true
  }

  /** Simulates SIGCONT: the deferred callbacks run in order, each as a separate event. */
  thaw(scheduler: Scheduler): void {
    this.isFrozen = false
    const held = this.#held
    this.#held = []
    for (const act of held) scheduler.after(0, 'thaw', () => this.run(act))
  }

  end(how: ProcessEnd): void {
    if (!this.isAlive) return
    this.isAlive = false
    this.#held = []
    for (const run of [...this.#atEnd]) run(how)
    this.#atEnd.clear()
  }
}

export class Machine {
  readonly name: string
  isPowered = true
  constructor(name: string) {
    this.name = name
  }
}

const LOOPBACK_US = 20

/** What each kind of firewall rule does to open connections, and to attempts to connect. */
export const FIREWALL_RULES = {
  drop: { open: 'stalled', attempt: 'stalled' },
  'tcp reset': { open: 'reset', attempt: 'refused' },
  'port unreachable': { open: 'stalled', attempt: 'refused' },
  'host unreachable': { open: 'stalled', attempt: 'unavailable' },
  'drop new': { open: 'kept', attempt: 'stalled' },
} as const

export type FirewallRule = keyof typeof FIREWALL_RULES
export type Blocking = (typeof FIREWALL_RULES)[FirewallRule]

export class Links {
  /** The one-way latency in microseconds. */
  latencyUs: (random: SimRandom, from: string, to: string) => number = typicalLatencyUs
  /** The probability of losing a message between nodes, which breaks its stream. */
  lossProbability = 0
  /** The bandwidth of each direction of each connection or stream, or 0 for unlimited. */
  bytesPerSecond = 0
  readonly random: SimRandom
  readonly #cut = new Set<string>()
  readonly #blocked = new Map<string, Blocking>()
  readonly #roundTripsUs = new Map<string, number>()
  readonly #onSilence: (() => void)[] = []

  constructor(random: SimRandom) {
    this.random = random
  }

  /** Blocks all traffic from `from` to `to`. */
  cutOneWay(from: string, to: string): void {
    this.#cut.add(key(from, to))
    this.silence()
  }

  cut(a: string, b: string): void {
    this.#cut.add(key(b, a))
    this.cutOneWay(a, b)
  }

  heal(a: string, b: string): void {
    this.#cut.delete(key(a, b))
    this.#cut.delete(key(b, a))
  }

  healAll(): void {
    this.#cut.clear()
    this.#blocked.clear()
  }

  /** Blocks the RPC connections that `from` opens to `to`, but not those that `to` opens. */
  block(from: string, to: string, rule: FirewallRule): void {
    this.#blocked.set(key(from, to), FIREWALL_RULES[rule])
    this.silence()
  }

  unblock(from: string, to: string): void {
    this.#blocked.delete(key(from, to))
  }

  blocking(from: string, to: string): Blocking | undefined {
    return this.#blocked.size > 0 ? this.#blocked.get(key(from, to)) : undefined
  }

  isCut(from: string, to: string): boolean {
    return this.#cut.size > 0 && this.#cut.has(key(from, to))
  }

  /** Sets the distance between two machines, which adds to `latencyUs` and is never healed. */
  setRoundTrip(a: string, b: string, roundTripMs: number): void {
    for (const one of [key(a, b), key(b, a)]) this.#roundTripsUs.set(one, roundTripMs * 1000)
  }

  roundTripUs(from: string, to: string): number {
    return this.#roundTripsUs.size > 0 ? (this.#roundTripsUs.get(key(from, to)) ?? 0) : 0
  }

  drawDelayUs(from: string, to: string): number {
    if (from === to) return LOOPBACK_US
    return this.latencyUs(this.random, from, to) + this.roundTripUs(from, to) / 2
  }

  /** Decides at random whether a message is lost. */
  drawLoss(): boolean {
    return this.lossProbability > 0 && this.random.chance(this.lossProbability)
  }

  /** Registers a callback for when a link is partitioned or a machine stops responding. */
  onSilence(tell: () => void): void {
    this.#onSilence.push(tell)
  }

  /** Reports that a link or a machine has stopped responding. */
  silence(): void {
    for (const tell of this.#onSilence) tell()
  }
}

const STALL_CHECK_US = 100_000

export interface WireOptions {
  readonly label: string
  /** How long the wire may stall before the sender gives up. */
  readonly giveUpUs: number
  onGiveUp(): void
  /** Whether a firewall holds back the packets of this connection. */
  isBlocked?(): boolean
  /** The flow-control window, which is the most that the wire carries in one round trip. */
  readonly windowBytes?: number
}

/**
 * One direction of a link between two machines. Items arrive in order after a delay, and only a
 * suffix can be lost. The wire stalls while the link is partitioned or the receiver is powered off.
 */
export class Wire {
  readonly #scheduler: Scheduler
  readonly #links: Links
  readonly #from: Machine
  readonly #to: Machine
  readonly #options: WireOptions
  #items: { readonly atUs: number; readonly arrive: () => void }[] = []
  #lastAtUs = 0
  #stalledSinceUs = -1
  #isScheduled = false

  constructor(
    deps: { readonly scheduler: Scheduler; readonly links: Links },
    ends: { readonly from: Machine; readonly to: Machine },
    options: WireOptions,
  ) {
    this.#scheduler = deps.scheduler
    this.#links = deps.links
    this.#from = ends.from
    this.#to = ends.to
    this.#options = options
  }

  get isStalled(): boolean {
    if (this.#options.isBlocked?.() === true) return true
    return !this.#to.isPowered || this.#links.isCut(this.#from.name, this.#to.name)
  }

  send(arrive: () => void, sizeBytes = 0): void {
    const { bytesPerSecond } = this.#links
    const delayUs = this.#links.drawDelayUs(this.#from.name, this.#to.name)
    this.#lastAtUs = Math.max(this.#lastAtUs, this.#scheduler.nowUs + delayUs)
    if (bytesPerSecond > 0) this.#lastAtUs += Math.ceil((sizeBytes * 1_000_000) / bytesPerSecond)
    const { windowBytes = Number.POSITIVE_INFINITY } = this.#options
    const roundTripUs = this.#links.roundTripUs(this.#from.name, this.#to.name)
    this.#lastAtUs += Math.floor((sizeBytes / windowBytes) * roundTripUs)
    this.#items.push({ atUs: this.#lastAtUs, arrive })
    this.#schedule(this.#lastAtUs)
  }

  /** Drops the items in flight, except for the first `keep`. */
  drop(keep = 0): void {
    this.#items.length = Math.min(this.#items.length, keep)
  }

  get underWay(): number {
    return this.#items.length
  }

  #schedule(atUs: number): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#scheduler.at(atUs, this.#options.label, () => this.#arrivals())
  }

  #arrivals(): void {
    this.#isScheduled = false
    if (this.#items.length === 0) return
    const { nowUs } = this.#scheduler
    if (this.isStalled) {
      if (this.#stalledSinceUs < 0) this.#stalledSinceUs = nowUs
      if (nowUs - this.#stalledSinceUs < this.#options.giveUpUs) {
        this.#schedule(nowUs + STALL_CHECK_US)
        return
      }
      this.drop()
      this.#options.onGiveUp()
      return
    }
    this.#stalledSinceUs = -1
    const item = this.#items[0]!
    if (item.atUs <= nowUs) {
      this.#items.shift()
      item.arrive()
    }
    const next = this.#items[0]
    if (next !== undefined) this.#schedule(next.atUs)
  }
}

function key(from: string, to: string): string {
  return `${from}>${to}`
}

/** Usually a few hundred microseconds, and occasionally a few milliseconds. */
function typicalLatencyUs(random: SimRandom): number {
  const tail = random.chance(0.01) ? 5000 : 150
  return 80 + Math.floor(-Math.log(1 - random.unit()) * tail)
}
