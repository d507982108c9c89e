/**
 * A Raft group of bare cores for tests. The test controls the network, the disks, the clock and the
 * random numbers.
 */
import assert from 'node:assert/strict'
import type { Random } from '../../base/random.ts'
import { RaftCore } from '../core.ts'
import { type Entry, endOf, type Member, type Message, type SnapshotMessage } from '../messages.ts'
import { DEFAULT_TIMING, type RaftTiming } from '../options.ts'
import { isEmpty, type Ready } from '../ready.ts'
import { StorageFull, type Vote } from '../storage.ts'
import { Checker } from './checker.ts'
import { MemoryStorage, snapshotContent, TEXT_CODEC } from './memory-storage.ts'
import { describeMessage } from './text.ts'

/** Always returns the value that the test chose, capped by the bound. */
class ChosenRandom implements Random {
  value: number
  constructor(value: number) {
    this.value = value
  }
  uint32(): number {
    return this.value
  }
  below(bound: number): number {
    return Math.min(this.value, Math.ceil(bound) - 1)
  }
  unit(): number {
    return 0
  }
  bytes(length: number): Buffer {
    return Buffer.alloc(length)
  }
  split(): Random {
    return this
  }
}

export const directoryOf = (id: number, life = 0): string =>
  `dir-${id}${life > 0 ? `-${life}` : ''}`

export const memberOf = (id: number): Member => ({ nodeId: id, directoryId: directoryOf(id) })

class TestMember {
  readonly id: number
  readonly directoryId: string
  readonly core: RaftCore
  readonly storage: MemoryStorage
  readonly applied: string[] = []
  readonly reads: { context: number; offset: number }[] = []
  readonly suspects: number[] = []
  readonly losses: number[] = []
  /** Simulates a slow disk: nothing becomes durable until `store` is called. */
  isHeld = false
  heldVote: Vote | undefined = undefined
  readonly #group: Group

  constructor(group: Group, id: number, storage: MemoryStorage, options: MemberOptions) {
    this.#group = group
    this.id = id
    this.storage = storage
    this.directoryId = options.directoryId
    const start = storage.snapshot
    if (start !== undefined) this.applied.push(`snapshot ${start.endOffset}`)
    this.core = new RaftCore(
      {
        member: { nodeId: id, directoryId: options.directoryId },
        voters: options.voters,
        mustBeListed: options.mustBeListed,
        hadRecords: options.hadRecords,
        random: new ChosenRandom(options.patience),
        codec: TEXT_CODEC,
        storage,
        timing: { ...DEFAULT_TIMING, startTimeoutMs: 1000, ...options.timing },
      },
      group.nowMs,
    )
  }

  /** Returns the entries of the log, including unwritten ones. */
  entries(): Entry[] {
    const { log } = this.core.state
    const { startOffset, endOffset } = log
    return startOffset < endOffset ? log.slice(startOffset, endOffset, Number.MAX_SAFE_INTEGER) : []
  }

  /** Returns all entries, even if only some of them are cached in memory. */
  allEntries(): Entry[] {
    const { log } = this.core.state
    const found: Entry[] = []
    let at = log.startOffset
    while (at < log.endOffset) {
      const more = log.slice(at, log.endOffset, Number.MAX_SAFE_INTEGER)
      found.push(...more)
      at = endOf(more.at(-1)!)
    }
    return found
  }

  work(): void {
    for (;;) {
      const ready = this.core.ready()
      const entries = this.core.toApply(Number.MAX_SAFE_INTEGER)
      if (isEmpty(ready) && entries.length === 0) {
        if (this.isHeld || !this.#sync()) break
        continue
      }
      this.#handle(ready)
      for (const entry of entries) {
        this.#group.checker.applied(this.id, entry)
        if (entry.kind === 'normal') this.applied.push(entry.data.toString())
        this.core.applied(endOf(entry))
      }
    }
    this.#group.checker.check(this.id, this.core, this.allEntries())
  }

  #sync(): boolean {
    const { log } = this.core.state
    if (log.durableEnd >= log.writtenEnd) return false
    this.core.synced(this.storage.syncNow())
    return true
  }

  hold(): void {
    this.isHeld = true
  }

  setFull(isFull: boolean): void {
    this.storage.isFull = isFull
  }

  /** Completes the pending vote write and fsync. */
  store(): void {
    if (this.heldVote !== undefined) {
      const vote = this.heldVote
      this.heldVote = undefined
      this.#save(vote)
    }
    this.#sync()
    this.work()
  }

  #save(vote: Vote): void {
    this.storage.vote = vote
    this.#group.checker.voteSaved(this.id, vote)
    this.core.voteSaved(vote)
  }

  #handle(ready: Ready): void {
    if (ready.vote !== undefined) {
      if (this.isHeld) this.heldVote = ready.vote
      else this.#save(ready.vote)
    }
    for (const message of ready.messages) this.#group.sent(message)
    if (ready.entries.length > 0) this.#append(ready.entries)
    this.reads.push(...ready.reads)
    this.suspects.push(...ready.suspects)
    this.losses.push(...ready.losses)
    if (ready.truncateTo !== undefined) {
      this.storage.truncateNow(ready.truncateTo)
      this.core.truncated(ready.truncateTo)
    }
    if (ready.incoming !== undefined) this.#receive(ready.incoming)
    if (ready.install !== undefined) {
      const isWhole = this.storage.installNow(ready.install)
      this.core.installed(ready.install, isWhole)
      if (isWhole) this.applied.push(`snapshot ${ready.install.endOffset}`)
    }
  }

  #append(entries: readonly Entry[]): void {
    try {
      this.storage.append(entries)
      this.core.written(entries)
    } catch (error) {
      if (!(error instanceof StorageFull)) throw error
      this.core.refused(error.endOffset)
    }
  }

  #receive(message: SnapshotMessage): void {
    const { snapshot, position, data } = message
    if (this.storage.receivedBytes(snapshot) === position) {
      if (this.storage.isFull) return
      this.storage.receive(snapshot, position, data)
    }
    this.core.received(message, this.storage.receivedBytes(snapshot))
  }

  /**
   * Takes a snapshot of all applied entries and drops them from the log, except for `keep` offsets.
   */
  snapshot(keep = 0): void {
    const { log } = this.core.state
    const end = log.applied
    const content = snapshotContent(this.allEntries().filter((entry) => endOf(entry) <= end))
    this.storage.takeSnapshot(end, log.membershipAt(end), content)
    const start = Math.max(log.startOffset, end - keep)
    this.core.dropBefore(start)
    this.storage.dropBefore(start)
  }
}

export interface MemberOptions {
  readonly directoryId: string
  readonly voters: readonly Member[]
  readonly mustBeListed: boolean
  readonly hadRecords: boolean
  /** The fixed value of the random jitter that is added to timeouts, in milliseconds. */
  readonly patience: number
  readonly timing: Partial<RaftTiming>
}

export interface GroupOptions {
  readonly voters: readonly number[]
  readonly learners?: readonly number[]
  readonly timing?: Partial<RaftTiming>
  /** The initial log of each member, as the terms of its entries. */
  readonly logs?: Readonly<Record<number, readonly number[]>>
  /** If true, the configured voters have no directory IDs, as at the first start of a cluster. */
  readonly isBootstrap?: boolean
  readonly hadRecords?: boolean
}

export class Group {
  readonly checker = new Checker()
  readonly members = new Map<number, TestMember>()
  /** The messages in flight, oldest first. */
  network: Message[] = []
  /** Every message that was ever sent. */
  readonly history: Message[] = []
  nowMs = 0
  /** Messages and changes of role, as text. */
  readonly trace: string[] = []
  readonly #options: GroupOptions
  readonly #cut = new Set<string>()
  readonly #storages = new Map<number, MemoryStorage>()
  readonly #lives = new Map<number, number>()
  readonly #seen = new Map<number, string>()
  /** The members that know that they have lost their log. */
  readonly #mute = new Set<number>()

  constructor(options: GroupOptions) {
    this.#options = options
    for (const id of [...options.voters, ...(options.learners ?? [])]) {
      const terms = options.logs?.[id]
      if (terms !== undefined) this.#storages.set(id, MemoryStorage.of(terms))
      this.start(id)
    }
  }

  get(id: number): TestMember {
    const member = this.members.get(id)
    assert.ok(member, `member ${id} runs`)
    return member
  }

  /** Starts a member from the contents of its storage. */
  start(id: number): TestMember {
    const storage = this.#storages.getOrInsertComputed(id, () => new MemoryStorage())
    const { voters, isBootstrap, timing } = this.#options
    const member = new TestMember(this, id, storage, {
      directoryId: directoryOf(id, this.#lives.get(id) ?? 0),
      voters: voters.map((nodeId) => {
        return { nodeId, directoryId: isBootstrap === true ? '' : directoryOf(nodeId) }
      }),
      mustBeListed: this.#mute.has(id),
      hadRecords: this.#options.hadRecords ?? false,
      patience: 100 * (id - 1),
      timing: timing ?? {},
    })
    this.members.set(id, member)
    this.#seen.set(id, this.#roleOf(member))
    return member
  }

  stop(id: number, isPowerLoss = true): void {
    this.members.delete(id)
    if (isPowerLoss) this.#storages.get(id)!.crash()
  }

  restart(id: number): TestMember {
    if (this.members.has(id)) this.stop(id)
    return this.start(id)
  }

  /**
   * Gives a member an empty disk and a new directory ID. With `isKnown`, it is aware of the loss.
   */
  wipe(id: number, isKnown = false): void {
    if (isKnown) this.#mute.add(id)
    this.members.delete(id)
    this.#storages.delete(id)
    this.#lives.set(id, (this.#lives.get(id) ?? 0) + 1)
  }

  sent(message: Message): void {
    this.network.push(message)
    this.history.push(message)
  }

  cut(one: number, other: number): void {
    this.#cut.add(`${one}>${other}`)
    this.#cut.add(`${other}>${one}`)
  }

  cutOneWay(from: number, to: number): void {
    this.#cut.add(`${from}>${to}`)
  }

  isolate(id: number): void {
    for (const other of this.members.keys()) if (other !== id) this.cut(id, other)
  }

  heal(): void {
    this.#cut.clear()
  }

  /** Runs an action on a member and processes the resulting effects. */
  act<T>(id: number, run: (member: TestMember) => T): T {
    const member = this.get(id)
    member.core.tick(this.nowMs)
    const result = run(member)
    member.work()
    this.#note(member)
    return result
  }

  step(message: Message): void {
    const { from, to } = message
    const text = `${from}->${to} ${describeMessage(message)}`
    if (this.#cut.has(`${from}>${to}`) || !this.members.has(to)) {
      this.trace.push(`${text} (lost)`)
      return
    }
    this.trace.push(text)
    this.act(to, ({ core }) => core.step(message))
  }

  #note(member: TestMember): void {
    const role = this.#roleOf(member)
    if (this.#seen.get(member.id) === role) return
    this.#seen.set(member.id, role)
    this.trace.push(`${member.id} is ${role}`)
  }

  #roleOf({ core, id }: TestMember): string {
    const { role, isPreCandidate, state } = core
    const { term, leaderId } = state
    if (role === 'candidate')
      return `${isPreCandidate ? 'pre-candidate' : 'candidate'}, term ${term}`
    if (role === 'leader') return `leader, term ${term}`
    const kind = state.isVoter ? 'follower' : 'learner'
    return `${kind}${leaderId >= 0 && leaderId !== id ? ` of ${leaderId}` : ''}, term ${term}`
  }

  /** Delivers messages in order until none is in flight. */
  deliver(limit = 10_000): void {
    for (let count = 0; this.network.length > 0; count++) {
      assert.ok(count < limit, 'message delivery terminates')
      this.step(this.network.shift()!)
    }
  }

  /** Advances the clock, ticking each member at its deadlines. Messages arrive without delay. */
  elapse(durationMs: number, isDelivering = true): void {
    const untilMs = this.nowMs + durationMs
    if (isDelivering) this.deliver()
    for (;;) {
      const due = [...this.members.values()]
        .filter(({ core }) => core.deadlineMs <= untilMs)
        .sort((one, other) => one.core.deadlineMs - other.core.deadlineMs)[0]
      if (due === undefined) break
      this.nowMs = Math.max(this.nowMs, due.core.deadlineMs)
      this.act(due.id, () => {})
      if (isDelivering) this.deliver()
    }
    this.nowMs = untilMs
    for (const id of this.members.keys()) this.act(id, () => {})
    if (isDelivering) this.deliver()
  }

  /** Delivers one message, and returns the messages that the recipient sends because of it. */
  responsesTo(message: Message): Message[] {
    const before = this.history.length
    this.step(message)
    return this.history.slice(before)
  }

  /** Drops messages that are in flight. */
  drop(isLost: (message: Message) => boolean = () => true): void {
    this.network = this.network.filter((message) => !isLost(message))
  }

  leader(): TestMember {
    const best = this.leaderOrNone()
    assert.ok(best, 'there is a leader')
    return best
  }

  /** Returns the leader with the highest term, if any. */
  leaderOrNone(): TestMember | undefined {
    let best: TestMember | undefined
    for (const member of this.members.values()) {
      if (member.core.leader === undefined) continue
      if (best === undefined || member.core.state.term > best.core.state.term) best = member
    }
    return best
  }

  /** Elects a member immediately by sending it a timeout-now message. */
  elect(id: number): TestMember {
    this.campaign(id)
    this.deliver()
    assert.equal(this.get(id).core.role, 'leader', `${id} leads`)
    return this.get(id)
  }

  /** Makes a member a candidate of the next term, and leaves its vote requests in flight. */
  campaign(id: number): void {
    const { term } = this.get(id).core.state
    const body = { from: id + 1, directoryId: 'test', to: id, term } as const
    this.act(id, ({ core }) => core.step({ ...body, type: 'timeout-now' }))
  }

  propose(id: number, text: string): string | undefined {
    return this.act(id, ({ core }) => core.propose(1, Buffer.from(text)))
  }
}
