/**
 * Until a producer expires, a log yields its true sequence or none. Two replicas forget producers,
 * compact, delete segments, restart and copy, and then must accept every producer's next batch.
 */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { NONE } from '../../../base/wire/errors.ts'
import { Cleaner } from '../compaction/cleaner.ts'
import { ReadPlan } from '../read/reader.ts'
import { DIRECTORY, LogFixture } from '../write/testing/log-fixture.ts'
import { encodeMarker } from './transaction-index.ts'

const CONFIG = { isCompacted: true, segmentBytes: 400, deleteRetentionMs: 1e9 }
const STEPS = 80

interface Sender {
  readonly producerId: number
  readonly isTransactional: boolean
  producerEpoch: number
  baseSequence: number
  /** True while no replica has had a reason to lose this producer's sequence. */
  isKept: boolean
}

class History {
  readonly #random: SimRandom
  readonly #senders: Sender[]
  readonly #leader: LogFixture
  #follower: LogFixture

  constructor(random: SimRandom, leader: LogFixture, follower: LogFixture) {
    this.#random = random
    this.#leader = leader
    this.#follower = follower
    this.#senders = Array.from({ length: 6 }, (_, producerId) => ({
      producerId,
      isTransactional: random.chance(0.4),
      producerEpoch: 0,
      baseSequence: 0,
      isKept: false,
    }))
  }

  async step(): Promise<void> {
    const random = this.#random
    const replica = random.pick([this.#leader, this.#follower])
    const write = () => this.write(random.pick(this.#senders))
    const compact = () => this.compact(replica)
    await random.pick([
      ...Array(6).fill(write),
      ...Array(3).fill(compact),
      () => this.forget(replica),
      () => this.restart(replica),
      () => this.copy(),
      () => this.replaceFollower(),
      () => this.writeAndTruncate(random.pick(this.#senders)),
      () => this.deleteOldest(replica),
    ])()
    this.check(this.#leader)
    if (this.#isInSync) this.check(this.#follower)
  }

  get #isInSync(): boolean {
    return this.#follower.log.logEndOffset === this.#leader.log.logEndOffset
  }

  #batchOf(sender: Sender): Buffer {
    const key = Buffer.from(this.#random.pick(['a', 'b', `${this.#leader.log.logEndOffset}`]))
    const timestampMs = this.#leader.nowMs
    return encodeBatch([{ timestampMs, key, value: key }], { leaderEpoch: 1, ...sender })
  }

  async write(sender: Sender): Promise<void> {
    const leader = this.#leader
    await leader.world.runFor(1000)
    await leader.commit(this.#batchOf(sender))
    sender.baseSequence++
    sender.isKept = true
    const bumpsEpoch = this.#random.chance(0.25)
    if (bumpsEpoch) {
      sender.producerEpoch++
      sender.baseSequence = 0
    }
    if (!sender.isTransactional) {
      if (bumpsEpoch) await this.write(sender)
      return
    }
    const ending = { coordinatorEpoch: 0, isAbort: this.#random.chance(0.3) }
    const marker = encodeMarker({ ...sender, ...ending, timestampMs: leader.nowMs })
    assert.equal(leader.append(marker, { origin: 'coordinator' }).error, NONE)
    await leader.commit()
  }

  /** The log is compacted while its last batch is not committed, and then loses that batch. */
  async writeAndTruncate(sender: Sender): Promise<void> {
    const leader = this.#leader
    // Decision 47 states the limit for a producer of which the log knows no committed batch.
    if (leader.log.producers.get(sender.producerId)?.last === undefined) return
    await leader.checkpoint()
    const { logEndOffset } = leader.log
    await leader.commit(this.#batchOf(sender))
    await this.#clean(leader)
    await leader.done(leader.log.truncateTo(logEndOffset))
  }

  async forget({ log, nowMs, world }: LogFixture): Promise<void> {
    await world.complete(log.upkeep.expireProducers(nowMs - this.#random.between(0, 4000)))
    for (const one of this.#senders) one.isKept &&= log.producers.knowsSequence(one.producerId)
  }

  async compact(replica: LogFixture): Promise<void> {
    await replica.checkpoint()
    await this.#clean(replica)
  }

  async #clean(replica: LogFixture): Promise<void> {
    const checkpoint = { firstDirtyOffset: () => undefined, setFirstDirtyOffset() {} }
    const { clock } = replica.host.world
    const cleaner = new Cleaner({
      clock,
      random: new SimRandom(0),
      checkpoint,
      areAllInSync: () => this.#isInSync,
    })
    await replica.done(cleaner.clean(replica.log, replica.nowMs))
  }

  async deleteOldest(replica: LogFixture): Promise<void> {
    if (!this.#isInSync) return
    await replica.checkpoint()
    replica.log.advanceLogStart(replica.log.logEndOffset >> 2)
    await replica.done(replica.maintain())
    for (const one of this.#senders) one.isKept = false
  }

  async restart(replica: LogFixture): Promise<void> {
    const how = this.#random.pick(['stop', 'crash', 'old checkpoint', 'lost snapshots'])
    if (how === 'stop') await replica.done(replica.log.close())
    if (how === 'old checkpoint')
      replica.recoveryPoint = this.#random.between(0, replica.recoveryPoint ?? 0)
    for (const name of how === 'lost snapshots' ? replica.files(/snapshot$/) : []) {
      if (this.#random.chance(0.7)) await replica.done(replica.disk.remove(`${DIRECTORY}/${name}`))
    }
    await replica.restart(how === 'stop')
  }

  async replaceFollower(): Promise<void> {
    this.#follower = await LogFixture.of('', CONFIG, { beside: this.#leader.world })
    await this.copy()
  }

  async copy(): Promise<void> {
    const { reader, logEndOffset, logStartOffset } = this.#leader.log
    const { log } = this.#follower
    if (log.logEndOffset < logStartOffset)
      await this.#follower.done(log.truncateFullyAndStartAt(logStartOffset))
    const plan = new ReadPlan()
    const buffer = Buffer.alloc(65_536)
    for (let offset = log.logEndOffset; offset < logEndOffset; offset = plan.nextOffset) {
      reader.locate(offset, logEndOffset, plan)
      log.appendAsFollower(buffer, 0, reader.copy(plan, logEndOffset, buffer, 0, buffer.length))
    }
    await this.#follower.commit()
  }

  check({ log: { producers } }: LogFixture): void {
    for (const { producerId, producerEpoch, baseSequence, isKept } of this.#senders) {
      const isKnown = producers.knowsSequence(producerId)
      assert.ok(isKnown || !isKept || baseSequence === 0, `producer ${producerId} was lost`)
      if (!isKnown) continue
      const { epoch, lastSequence } = producers.get(producerId)!
      // After a new epoch, the next sequence is 0 whichever epoch the log knows.
      const expected = epoch === producerEpoch ? lastSequence + 1 : 0
      assert.equal(expected, baseSequence, `producer ${producerId} has a stale sequence`)
    }
  }
}

describe("a producer's sequence", () => {
  for (const seed of seeds(shortOrLong(20, 2000))) {
    it(`is true or unknown in history ${seed}`, async () => {
      const leader = await LogFixture.of('x', CONFIG)
      const follower = await LogFixture.of('', CONFIG, { beside: leader.world })
      const history = new History(new SimRandom(seed), leader, follower)
      for (let step = 0; step < STEPS; step++) await history.step()
    })
  }
})
