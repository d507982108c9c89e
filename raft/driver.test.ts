import assert from 'node:assert/strict'
import { StorageError } from '../base/errors.ts'
import { SILENT } from '../base/logger.ts'
import { SimClock } from '../base/sim/clock.ts'
import { SimRandom } from '../base/sim/random.ts'
import { Scheduler } from '../base/sim/scheduler.ts'
import { SEED } from '../base/testing/test-run.ts'
import { RaftDriver } from './driver.ts'
import { NotLeaderError, ProposalRefusedError, QuorumTimeoutError } from './errors.ts'
import type { Message } from './messages.ts'
import type { RaftTiming } from './options.ts'
import { type Snapshot, StorageFull } from './storage.ts'
import { memberOf } from './testing/group.ts'
import { MemoryStorage, TEXT_CODEC } from './testing/memory-storage.ts'

/** An in-memory storage whose operations take time and can fail. */
class SlowStorage extends MemoryStorage {
  readonly scheduler: Scheduler
  syncMs = 1
  failure: Error | undefined = undefined
  underWay = 0
  overlaps = 0

  constructor(scheduler: Scheduler) {
    super()
    this.scheduler = scheduler
  }

  async #pass<T>(result: () => T): Promise<T> {
    this.underWay++
    if (this.underWay > 1) this.overlaps++
    await new Promise<void>((resolve) => {
      this.scheduler.after(this.syncMs * 1000, 'disk', resolve)
    })
    this.underWay--
    if (this.failure !== undefined) throw this.failure
    return result()
  }

  override sync(): Promise<number> {
    const { endOffset } = this
    return this.#pass(() => {
      this.syncCount++
      this.durableEnd = Math.max(this.durableEnd, Math.min(endOffset, this.endOffset))
      return endOffset
    })
  }

  override truncateTo(endOffset: number): Promise<void> {
    return this.#pass(() => this.truncateNow(endOffset))
  }

  override install(snapshot: Snapshot): Promise<boolean> {
    return this.#pass(() => this.installNow(snapshot))
  }
}

interface Node {
  readonly driver: RaftDriver
  readonly storage: SlowStorage
  readonly applied: string[]
  readonly leaderships: string[]
  readonly leaders: string[]
}

class Nodes {
  readonly scheduler = new Scheduler()
  readonly nodes = new Map<number, Node>()
  /** The number of timers and turns that the drivers have requested. */
  wakeups = 0
  readonly fatal: unknown[] = []
  /** Returns true for messages that should be dropped. */
  isLost: (message: Message) => boolean = () => false
  /** The event loop time that applying one entry takes. */
  applyMs = 0
  /** The total time consumed through `applyMs`. */
  #spentMs = 0
  readonly #clock = new SimClock(this.scheduler)
  readonly #random = new SimRandom(SEED)

  constructor(ids: readonly number[], timing: Partial<RaftTiming> = {}) {
    for (const id of ids) this.add(id, ids, timing)
  }

  add(id: number, voters: readonly number[], timing: Partial<RaftTiming> = {}): Node {
    const storage = this.nodes.get(id)?.storage ?? new SlowStorage(this.scheduler)
    const applied: string[] = []
    const leaderships: string[] = []
    const leaders: string[] = []
    const clock = this.#clock
    const driver = new RaftDriver({
      member: memberOf(id),
      voters: voters.map(memberOf),
      clock: {
        nowMs: () => clock.nowMs(),
        monotonicMs: () => clock.monotonicMs() + this.#spentMs,
        after: (delayMs, run) => {
          this.wakeups++
          return clock.after(delayMs, run)
        },
        soon: (run) => {
          this.wakeups++
          clock.soon(run)
        },
      },
      random: this.#random.split(`${id}`),
      logger: SILENT,
      storage,
      transport: { send: (to, message) => this.#carry(to, message), flush() {} },
      machine: {
        apply: (entries) => {
          this.#spentMs += entries.length * this.applyMs
          for (const { kind, data } of entries) if (kind === 'normal') applied.push(data.toString())
        },
        restore: async (snapshot) => {
          applied.push(`snapshot ${snapshot.endOffset}`)
        },
      },
      codec: TEXT_CODEC,
      timing,
      onLeadership: (leads, term) => leaderships.push(`${leads ? 'leads' : 'led'} ${term}`),
      onLeader: (leaderId, term) => leaders.push(`${leaderId}@${term}`),
      onSuspect: () => {},
      onFatal: (error) => this.fatal.push(error),
    })
    const node = { driver, storage, applied, leaderships, leaders }
    this.nodes.set(id, node)
    return node
  }

  #carry(to: number, message: Message): void {
    if (this.isLost(message)) return
    this.scheduler.after(100, 'message', () => this.nodes.get(to)?.driver.receive(message))
  }

  get(id: number): Node {
    const node = this.nodes.get(id)
    assert.ok(node)
    return node
  }

  async start(): Promise<Node> {
    for (const { driver } of this.nodes.values()) driver.start()
    return this.leader()
  }

  async leader(): Promise<Node> {
    const find = () => this.nodes.values().find(({ driver }) => driver.status.isEstablished)
    await this.scheduler.runUntil(() => find() !== undefined, 10_000)
    return find()!
  }

  propose(node: Node, text: string): Promise<number> {
    return node.driver.propose(1, () => Buffer.from(text))
  }

  async stop(): Promise<void> {
    for (const { driver } of this.nodes.values()) await this.scheduler.complete(driver.stop())
  }
}

describe('raft/driver', () => {
  it('settles proposals in their order, after they are applied', async () => {
    const nodes = new Nodes([1, 2, 3])
    const leader = await nodes.start()
    const order: string[] = []
    const all = ['a', 'b', 'c'].map(async (text) => {
      const end = await nodes.propose(leader, text)
      assert.ok(leader.applied.includes(text))
      assert.ok(leader.driver.status.applied >= end)
      order.push(text)
    })
    await nodes.scheduler.complete(Promise.all(all))
    assert.deepEqual(order, ['a', 'b', 'c'])
    const { probe } = leader.driver
    assert.deepEqual([probe.proposals, probe.electionsWon, probe.elections], [3, 1, 1])
    assert.equal(
      probe.commitSeconds.counts.reduce((sum, count) => sum + count, 0),
      3,
    )
    assert.ok(probe.messagesSent > 10 && probe.appendedBytes > 3)
    await nodes.scheduler.runFor(50)
    for (const { applied } of nodes.nodes.values()) assert.deepEqual(applied, ['a', 'b', 'c'])
    await nodes.stop()
  })

  it('batches the proposals of one turn into one message and one fsync', async () => {
    const nodes = new Nodes([1, 2, 3])
    const leader = await nodes.start()
    await nodes.scheduler.runFor(100)
    const before = leader.storage.syncCount
    const texts = Array.from({ length: 50 }, (_, at) => `${at}`)
    await nodes.scheduler.complete(Promise.all(texts.map((text) => nodes.propose(leader, text))))
    assert.ok(leader.storage.syncCount - before <= 2)
    assert.deepEqual(leader.applied, texts)
    await nodes.stop()
  })

  it('spreads slow applies over several event loop turns', async () => {
    const nodes = new Nodes([1])
    const leader = await nodes.start()
    nodes.applyMs = 6
    const texts = Array.from({ length: 10 }, (_, at) => `${at}`.padEnd(40_000))
    const all = Promise.all(texts.map((text) => nodes.propose(leader, text)))
    const counts = new Set<number>()
    await nodes.scheduler.runUntil(() => {
      counts.add(leader.applied.length)
      return leader.applied.length === texts.length
    }, 1000)
    assert.deepEqual([...counts], [0, 2, 4, 6, 8, 10])
    await nodes.scheduler.complete(all)
    assert.deepEqual(leader.applied, texts)
    await nodes.stop()
  })

  it('runs one storage operation at a time', async () => {
    const nodes = new Nodes([1, 2, 3])
    const leader = await nodes.start()
    for (let round = 0; round < 20; round++) {
      void nodes.propose(leader, `${round}`)
      await nodes.scheduler.runFor(0.3)
    }
    await nodes.scheduler.runFor(200)
    for (const { storage } of nodes.nodes.values()) assert.equal(storage.overlaps, 0)
    await nodes.stop()
  })

  it('announces each leader once, and when it accepts proposals', async () => {
    const nodes = new Nodes([1, 2, 3])
    const leader = await nodes.start()
    await nodes.scheduler.runFor(300)
    const { term, leaderId } = leader.driver.status
    assert.deepEqual(leader.leaderships, [`leads ${term}`])
    for (const { leaders } of nodes.nodes.values())
      assert.equal(leaders.at(-1), `${leaderId}@${term}`)
    await nodes.scheduler.complete(leader.driver.transferLeadership(-1))
    const next = await nodes.leader()
    assert.notEqual(next, leader)
    assert.deepEqual(leader.leaderships, [`leads ${term}`, `led ${term}`])
    assert.equal(next.leaderships.length, 1)
    await nodes.stop()
  })

  it('rejects proposals when it is not the leader', async () => {
    const nodes = new Nodes([1, 2, 3])
    const leader = await nodes.start()
    for (const node of nodes.nodes.values()) {
      if (node !== leader) await assert.rejects(nodes.propose(node, 'x'), NotLeaderError)
    }
    await nodes.stop()
    await assert.rejects(nodes.propose(leader, 'x'), NotLeaderError)
  })

  it('rejects proposals that are too large or too many', async () => {
    const nodes = new Nodes([1, 2, 3], { entryBytesMax: 10, uncommittedMax: 2 })
    const leader = await nodes.start()
    await assert.rejects(nodes.propose(leader, 'x'.repeat(11)), ProposalRefusedError)
    const good = [nodes.propose(leader, 'a'), nodes.propose(leader, 'b')]
    await assert.rejects(nodes.propose(leader, 'c'), ProposalRefusedError)
    await nodes.scheduler.complete(Promise.all(good))
    await nodes.stop()
  })

  it('counts how elections end', async () => {
    const nodes = new Nodes([1, 2, 3])
    const leader = await nodes.start()
    const { leaderId } = leader.driver.status
    const other = [1, 2, 3].find((id) => id !== leaderId)!
    const { endings } = nodes.get(other).driver.probe
    assert.equal(leader.driver.probe.electionsWon, 1)
    // The member is isolated, so its pre-votes keep timing out.
    nodes.isLost = ({ from, to }) => from === other || to === other
    await nodes.scheduler.runFor(5000)
    assert.ok(endings.timeout > 0)
    assert.equal(endings.preVoteDenied + endings.lost, 0)
    // The others receive the pre-votes, and reject them because they have a leader.
    nodes.isLost = ({ to, type }) => to === other && type !== 'vote-response'
    await nodes.scheduler.runFor(5000)
    assert.ok(endings.preVoteDenied > 0)
    await nodes.stop()
  })

  it('rejects uncommitted proposals when it loses leadership', async () => {
    const nodes = new Nodes([1, 2, 3])
    const leader = await nodes.start()
    const { leaderId } = leader.driver.status
    nodes.isLost = ({ from, to }) => from === leaderId || to === leaderId
    const lost = nodes.propose(leader, 'lost')
    await assert.rejects(nodes.scheduler.complete(lost), NotLeaderError)
    const next = await nodes.leader()
    assert.notEqual(next, leader)
    await nodes.scheduler.complete(nodes.propose(next, 'kept'))
    nodes.isLost = () => false
    await nodes.scheduler.runFor(1000)
    assert.deepEqual(leader.applied, ['kept'], 'its log was cut')
    await nodes.stop()
  })

  it('queues messages while the log is truncated', async () => {
    const nodes = new Nodes([1, 2, 3])
    const leader = await nodes.start()
    const { leaderId } = leader.driver.status
    nodes.isLost = ({ from, to }) => from === leaderId || to === leaderId
    void nodes.propose(leader, 'lost').catch(() => undefined)
    await nodes.scheduler.runFor(1200)
    const next = await nodes.leader()
    leader.storage.syncMs = 50
    nodes.isLost = () => false
    const texts = Array.from({ length: 10 }, (_, at) => `${at}`)
    for (const text of texts) {
      await nodes.scheduler.complete(nodes.propose(next, text))
      await nodes.scheduler.runFor(20)
    }
    await nodes.scheduler.runFor(1500)
    assert.deepEqual(leader.applied, texts)
    await nodes.stop()
  })

  it('stops once after a storage failure and rejects all waits', async () => {
    const nodes = new Nodes([1])
    const leader = await nodes.start()
    leader.storage.failure = new StorageError('EIO', '/log', 'sync')
    const waits = [
      nodes.propose(leader, 'a'),
      leader.driver.whenApplied(100, 1000),
      leader.driver.changeVoters([memberOf(2)]).catch((error: unknown) => {
        throw error
      }),
    ]
    for (const one of await nodes.scheduler.complete(Promise.allSettled(waits))) {
      assert.equal(one.status, 'rejected')
    }
    assert.equal(nodes.fatal.length, 1)
    assert.equal(leader.leaderships.at(-1), 'led 1')
    assert.deepEqual(leader.applied, [])
    await nodes.stop()
  })

  it('confirms a read that can wait with the next heartbeat, not a new message', async () => {
    const nodes = new Nodes([1, 2, 3])
    const leader = await nodes.start()
    const messagesOf = async (isPatient: boolean) => {
      const before = leader.driver.probe.messagesSent
      let answers = 0
      for (let i = 0; i < 20; i++) {
        nodes.scheduler.after(i * 5000, 'reader', async () => {
          await leader.driver.readIndex(500, isPatient)
          answers++
        })
      }
      await nodes.scheduler.runUntil(() => answers === 20, 500)
      return leader.driver.probe.messagesSent - before
    }
    assert.ok((await messagesOf(true)) <= 4)
    assert.ok((await messagesOf(false)) >= 40)
    await nodes.stop()
  })

  it('times out pending waits', async () => {
    const nodes = new Nodes([1, 2, 3])
    const leader = await nodes.start()
    await assert.rejects(
      nodes.scheduler.complete(leader.driver.whenApplied(99, 20)),
      QuorumTimeoutError,
    )
    nodes.isLost = () => true
    await assert.rejects(nodes.scheduler.complete(leader.driver.readIndex(20)), QuorumTimeoutError)
    await nodes.stop()
  })

  it('whenApplied resolves once the offset is applied', async () => {
    const nodes = new Nodes([1, 2, 3])
    const leader = await nodes.start()
    const { endOffset } = leader.driver.status
    const others = [...nodes.nodes.values()].map(({ driver }) =>
      driver.whenApplied(endOffset + 1, 500),
    )
    await nodes.scheduler.complete(nodes.propose(leader, 'a'))
    await nodes.scheduler.complete(Promise.all(others))
    await nodes.stop()
  })

  it('changes voters, and reports completion or the reason for failure', async () => {
    const nodes = new Nodes([1, 2, 3])
    const leader = await nodes.start()
    nodes.add(4, [1, 2, 3]).driver.start()
    await nodes.scheduler.runFor(800)
    await assert.rejects(leader.driver.changeVoters([]), ProposalRefusedError)
    await nodes.scheduler.complete(leader.driver.changeVoters([1, 2, 3, 4].map(memberOf)))
    assert.equal(leader.driver.status.membership.voters.length, 4)
    assert.equal(leader.driver.replicas().filter(({ isVoter }) => isVoter).length, 3)
    await assert.rejects(nodes.get(4).driver.changeVoters([memberOf(1)]), NotLeaderError)
    await nodes.stop()
  })

  it('rejects an impossible transfer and times out an incomplete one', async () => {
    const nodes = new Nodes([1, 2, 3])
    const leader = await nodes.start()
    await nodes.scheduler.runFor(300)
    await assert.rejects(leader.driver.transferLeadership(9), ProposalRefusedError)
    const { leaderId } = leader.driver.status
    const to = [1, 2, 3].find((id) => id !== leaderId)!
    nodes.isLost = (message) => message.type === 'timeout-now'
    await assert.rejects(nodes.scheduler.complete(leader.driver.transferLeadership(to)))
    assert.ok(leader.driver.status.isEstablished, 'it goes on leading')
    await nodes.scheduler.complete(nodes.propose(leader, 'a'))
    await nodes.stop()
  })

  it('a member without a log gets a snapshot', async () => {
    const nodes = new Nodes([1, 2, 3], { snapshotPartBytes: 10 })
    const leader = await nodes.start()
    const id = leader === nodes.get(3) ? 2 : 3
    nodes.isLost = ({ from, to }) => from === id || to === id
    for (let count = 0; count < 10; count++) {
      await nodes.scheduler.complete(nodes.propose(leader, `entry ${count}`))
    }
    const { applied } = leader.driver.status
    leader.storage.takeSnapshot(
      applied,
      leader.driver.membershipAt(applied),
      Buffer.from('all'.repeat(9)),
    )
    leader.driver.dropBefore(applied)
    assert.equal(leader.driver.status.startOffset, applied)
    nodes.isLost = () => false
    await nodes.scheduler.runFor(2000)
    assert.equal(nodes.get(id).applied[0], `snapshot ${applied}`)
    assert.equal(leader.driver.probe.snapshotsTaken, 1)
    assert.equal(leader.driver.probe.snapshotsSent, 1)
    assert.equal(leader.driver.probe.snapshotSizeBytes, 'all'.length * 9)
    assert.equal(nodes.get(id).driver.probe.snapshotSizeBytes, 'all'.length * 9)
    assert.equal(nodes.get(id).driver.probe.snapshotsInstalled, 1)
    await nodes.scheduler.complete(nodes.propose(await nodes.leader(), 'last'))
    await nodes.scheduler.runFor(100)
    assert.equal(nodes.get(id).applied.at(-1), 'last')
    await nodes.stop()
  })

  it('an idle leader sends only heartbeats and reports its metrics', async () => {
    const nodes = new Nodes([1, 2, 3])
    const leader = await nodes.start()
    await nodes.scheduler.runFor(300)
    const types = new Set<string>()
    let count = 0
    nodes.isLost = ({ type }) => {
      types.add(type)
      count++
      return false
    }
    await nodes.scheduler.runFor(1500)
    assert.deepEqual([...types].sort(), ['heartbeat', 'heartbeat-response'])
    assert.ok(count >= 36 && count <= 44, `${count} messages in 1.5 s`)
    for (const replica of leader.driver.replicas()) {
      assert.equal(replica.logEndOffset, leader.driver.status.endOffset)
      assert.ok(replica.lastHeardMs > 0 && replica.lastCaughtUpMs > 0)
    }
    const { roundTrips, syncSeconds } = leader.driver.probe
    assert.equal(roundTrips.size, 2)
    for (const { counts, sum } of roundTrips.values()) {
      const answers = counts.reduce((all, one) => all + one, 0)
      // A message takes 0.1 ms in each direction.
      assert.ok(answers >= 10 && Math.abs(sum / answers - 0.0002) < 1e-6, `${sum} s of ${answers}`)
    }
    const other = [1, 2, 3].find((id) => id !== leader.driver.status.leaderId)!
    assert.equal(nodes.get(other).driver.probe.roundTrips.size, 0)
    assert.equal(
      syncSeconds.counts.reduce((all, one) => all + one, 0),
      leader.storage.syncCount,
    )
    assert.ok(Math.abs(syncSeconds.sum - 0.001 * leader.storage.syncCount) < 1e-6)
    await nodes.stop()
  })

  it('sends nothing during or after a stop', async () => {
    const nodes = new Nodes([1, 2, 3])
    const leader = await nodes.start()
    const waiting = nodes.propose(leader, 'a').then(
      () => 'done',
      (error: unknown) => error,
    )
    await nodes.stop()
    assert.ok((await waiting) instanceof NotLeaderError)
    let sent = 0
    nodes.isLost = () => ++sent > 0
    await nodes.scheduler.runFor(5000)
    assert.equal(sent, 0)
    await nodes.stop()
  })

  it('drops messages that overflow the mailbox and recovers by retrying', async () => {
    const nodes = new Nodes([1, 2])
    const leader = await nodes.start()
    const { leaderId, term } = leader.driver.status
    const other = nodes.get(3 - leaderId)
    const data = Buffer.alloc(1024 * 1024)
    const body = { from: leaderId, directoryId: memberOf(leaderId).directoryId, term } as const
    for (let count = 0; count < 40; count++) {
      const entry = { baseOffset: 1000 + count, count: 1, term, kind: 'normal' as const, data }
      other.driver.receive({
        ...body,
        to: 3 - leaderId,
        type: 'append',
        prevEnd: 1000 + count,
        prevTerm: term,
        commit: 0,
        entries: [entry],
      })
    }
    assert.ok(other.driver.probe.messagesDropped >= 8 && other.driver.probe.messagesDropped < 20)
    await nodes.scheduler.complete(nodes.propose(leader, 'a'))
    await nodes.stop()
  })

  it('ignores every event once it has stopped', async () => {
    const nodes = new Nodes([1, 2, 3])
    const { leaderId } = (await nodes.start()).driver.status
    await nodes.scheduler.runFor(200)
    for (const { driver, leaders, storage } of nodes.nodes.values()) {
      driver.peerIsUp()
      void driver.stop()
      const observe = () => [
        driver.status,
        leaders.length,
        storage.startOffset,
        driver.probe.messagesSent,
      ]
      const before = observe()
      await nodes.scheduler.runFor(5000)
      const { wakeups } = nodes
      driver.start()
      driver.peerIsUp(leaderId)
      driver.peerIsDead(leaderId)
      driver.dropBefore(1)
      await driver.stop()
      await assert.rejects(driver.readIndex(100), NotLeaderError)
      await assert.rejects(driver.whenApplied(0, 100), NotLeaderError)
      await assert.rejects(
        driver.propose(1, () => Buffer.from('a')),
        NotLeaderError,
      )
      await assert.rejects(driver.changeVoters([memberOf(1)]), NotLeaderError)
      assert.deepEqual(observe(), before)
      assert.equal(nodes.wakeups, wakeups)
    }
  })

  it('ignores the result of an fsync that ends after a stop', async () => {
    for (const failure of [undefined, new StorageError('EIO', 'log', 'sync')]) {
      const nodes = new Nodes([1])
      const leader = await nodes.start()
      const { commit } = leader.driver.status
      const rejected = assert.rejects(nodes.propose(leader, 'a'), NotLeaderError)
      await nodes.scheduler.runUntil(() => leader.storage.underWay > 0, 10)
      leader.storage.failure = failure
      await nodes.stop()
      await rejected
      assert.deepEqual([leader.driver.status.commit, nodes.fatal], [commit, []])
    }
  })

  it('resolves a proposal or a wait only once its own offset is applied', async () => {
    const nodes = new Nodes([1])
    const leader = await nodes.start()
    const { driver } = leader
    await driver.whenApplied(driver.status.applied, 0)
    const checks: Promise<void>[] = []
    for (const text of 'abcde') {
      const check = () => assert.ok(leader.applied.includes(text), text)
      checks.push(nodes.propose(leader, text).then(check))
      checks.push(driver.whenApplied(driver.status.endOffset, 100).then(check))
      await nodes.scheduler.runFor(0.6)
    }
    await nodes.scheduler.complete(Promise.all(checks))
    await nodes.stop()
  })

  it('handles a burst of proposals in one turn, without a new timer', async () => {
    const nodes = new Nodes([1])
    const leader = await nodes.start()
    const { wakeups } = nodes
    await nodes.scheduler.complete(Promise.all([...'abc'].map((one) => nodes.propose(leader, one))))
    assert.equal(nodes.wakeups - wakeups, 1)
    await nodes.stop()
  })

  it('survives repeated messages, and measures each round trip once', async () => {
    const nodes = new Nodes([1, 2, 3])
    const history: Message[] = []
    nodes.isLost = (message) => history.push(message) < 0
    const leader = await nodes.start()
    const follower = nodes.nodes.values().find((node) => node !== leader)!
    await nodes.scheduler.complete(follower.driver.readIndex(1000))
    await nodes.scheduler.runFor(10)
    const measured = () =>
      [...leader.driver.probe.roundTrips.values()].map(({ counts }) => [...counts])
    const before = measured()
    for (const message of history.filter(({ type }) => type !== 'read'))
      nodes.get(message.to).driver.receive(message)
    await nodes.scheduler.complete(nodes.propose(leader, 'a'))
    assert.deepEqual([nodes.fatal, measured(), follower.driver.replicas()], [[], before, []])
    await nodes.stop()
  })

  it('drops only whole entries from the start of the log', async () => {
    const nodes = new Nodes([1])
    const { driver, storage } = await nodes.start()
    await nodes.scheduler.complete(driver.propose(3, () => Buffer.from('abc')))
    storage.takeSnapshot(4, driver.membershipAt(4), Buffer.from('state'))
    const drops: number[] = []
    const drop = storage.dropBefore.bind(storage)
    storage.dropBefore = (offset) => {
      drops.push(offset)
      drop(offset)
    }
    for (const offset of [2, 3, 0, 4, 2]) driver.dropBefore(offset)
    assert.deepEqual([drops, driver.status.startOffset], [[1, 4], 4])
    await nodes.stop()
  })

  for (const operation of ['append', 'receive'] as const) {
    it(`does not take an I/O error in ${operation} for a full disk`, async () => {
      const nodes = new Nodes([1])
      const { driver, storage } = await nodes.start()
      storage.takeSnapshot(1, driver.membershipAt(1), Buffer.from('state'))
      if (operation === 'receive') driver.dropBefore(1)
      const learner = nodes.add(2, [1])
      const failure = new StorageError('EIO', 'log', 'write')
      learner.storage[operation] = () => {
        throw failure
      }
      learner.driver.start()
      await nodes.scheduler.runFor(500)
      assert.deepEqual(nodes.fatal, [failure])
      await nodes.stop()
    })
  }

  it('rejects exactly the proposals that a full disk has not written', async () => {
    for (const count of [0, 1]) {
      const nodes = new Nodes([1])
      const leader = await nodes.start()
      const { storage } = leader
      const append = storage.append.bind(storage)
      storage.append = (entries) => {
        append(entries.slice(0, count))
        throw new StorageFull(storage.endOffset)
      }
      const results = await nodes.scheduler.complete(
        Promise.allSettled([...'ab'].map((text) => nodes.propose(leader, text))),
      )
      assert.deepEqual(
        results.map(({ status }) => status === 'fulfilled'),
        [count === 1, false],
      )
      assert.deepEqual([leader.applied.length, nodes.fatal], [count, []])
      await nodes.stop()
    }
  })

  it('announces a lost quorum, and then waits for a slow truncation', async () => {
    const nodes = new Nodes([1, 2, 3])
    const old = await nodes.start()
    const { driver, storage } = old
    const { leaderId, term } = driver.status
    nodes.isLost = ({ from, to }) => from === leaderId || to === leaderId
    await nodes.scheduler.complete(assert.rejects(nodes.propose(old, 'a'), NotLeaderError))
    assert.deepEqual(old.leaderships, [`leads ${term}`, `led ${term}`])
    await nodes.leader()
    storage.takeSnapshot(1, driver.membershipAt(1), Buffer.from('state'))
    storage.syncMs = 2500
    nodes.isLost = () => false
    await nodes.scheduler.runUntil(() => storage.underWay > 0, 1000)
    const { status } = driver
    for (let i = 0; i < 20; i++) {
      await nodes.scheduler.runFor(100)
      driver.peerIsUp()
      driver.dropBefore(1)
    }
    assert.deepEqual([driver.status, nodes.fatal], [status, []])
    await nodes.stop()
  })

  it('confirms a change of voters only once it is committed, even without itself', async () => {
    const nodes = new Nodes([1, 2, 3])
    const { driver } = await nodes.start()
    const { leaderId, endOffset } = driver.status
    await nodes.scheduler.complete(
      driver.changeVoters([1, 2, 3].filter((id) => id !== leaderId).map(memberOf)),
    )
    assert.equal(driver.status.commit, endOffset + 2)
    await nodes.stop()
  })

  it('gives up a transfer to a silent voter, and keeps leading', async () => {
    const nodes = new Nodes([1, 2, 3])
    const leader = await nodes.start()
    nodes.isLost = ({ type }) => type === 'timeout-now'
    await nodes.scheduler.complete(
      assert.rejects(leader.driver.transferLeadership(-1), QuorumTimeoutError),
      2000,
    )
    nodes.isLost = () => false
    await nodes.scheduler.complete(leader.driver.transferLeadership(-1))
    assert.deepEqual(nodes.fatal, [])
    await nodes.stop()
  })
})
