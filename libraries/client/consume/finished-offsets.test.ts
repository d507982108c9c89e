/** Hands a partition from owner to owner, and compares what they handle with a set of records. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED, shortOrLong } from '../../../base/testing/test-run.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { Claim, type Ticket } from './claim.ts'
import { finishedIn, withFinished } from './finished-offsets.ts'
import { FirstCounts } from './first-counts.ts'

interface Stored {
  readonly offset: number
  readonly epoch: number
  isHandled: boolean
}

class Model {
  log: Stored[] = []
  topicId = 'first'
  epoch = 0
  commit = { offset: 0, metadata: '' }
  /** The records that a current library must not handle again. */
  settled = new Set<Stored>()
  readonly #random: SimRandom

  constructor(random: SimRandom) {
    this.#random = random
  }

  /** Leaves gaps, as markers and compaction do. */
  append(fromOffset = Math.max(this.commit.offset, (this.log.at(-1)?.offset ?? -1) + 1)) {
    for (let offset = fromOffset; offset < fromOffset + 20; offset += 1 + this.#random.below(2)) {
      this.log.push({ offset, epoch: this.epoch, isHandled: false })
    }
  }

  /** An older library neither reads nor writes the list, and a crash commits nothing. */
  own(kind: 'current' | 'older' | 'crashing') {
    const { offset, metadata } = this.commit
    const claim = new Claim('t', 0, () => {})
    const inherited = kind === 'older' ? undefined : finishedIn(metadata, this.topicId, offset)
    if (kind === 'older') this.settled.clear()
    claim.moveTo(offset, -1, inherited)
    for (const one of this.log.filter((one) => one.offset >= offset)) {
      const header = { baseOffset: one.offset, leaderEpoch: one.epoch }
      const source = encodeBatch([{ timestampMs: 0, key: null, value: null }], header)
      const fromOffset = claim.fetchOffset!
      claim.add({ topic: 't', partition: 0, source, start: 0, end: source.length, fromOffset })
      claim.fetchOffset = one.offset + 1
    }
    const handled = this.#work(claim)
    if (kind === 'crashing') return
    const { position, finished } = claim
    const list =
      kind === 'current' && finished && withFinished('', this.topicId, position!, finished)
    this.commit = { offset: position!, metadata: list || '' }
    if (kind === 'current') for (const one of handled) this.settled.add(one)
    const skipped = this.log.filter((one) => one.offset < position! && !one.isHandled)
    assert.deepEqual(skipped, [])
  }

  #work(claim: Claim): Stored[] {
    const waiting: Ticket[] = []
    const handled: Stored[] = []
    for (let left = this.#random.below(40); left > 0; left--) {
      const reader = this.#random.below(2) === 0 ? claim.next() : undefined
      if (reader !== undefined) waiting.push(claim.ticket(reader.offset))
      else if (waiting.length > 0) {
        const [ticket] = waiting.splice(this.#random.below(waiting.length), 1)
        const record = this.log.find(({ offset }) => offset === ticket!.offset)!
        assert.ok(!this.settled.has(record), `offset ${record.offset} is repeated`)
        claim.start(ticket!)
        if (this.#random.below(6) === 0) continue
        claim.end(ticket!, true)
        record.isHandled = true
        handled.push(record)
      }
    }
    return handled
  }

  /** The tool keeps the metadata, if it changes the offset at all. */
  reset() {
    const offset = Math.max(0, this.commit.offset - this.#random.below(6))
    this.commit = { offset, metadata: offset === this.commit.offset ? '' : this.commit.metadata }
    for (const one of this.log) one.isHandled = one.offset < offset
    this.settled.clear()
  }

  truncate() {
    const end = this.commit.offset + this.#random.below(8)
    this.log = this.log.filter(({ offset }) => offset < end)
    this.epoch++
    this.append()
    this.settled.clear()
  }

  /** The commit outlives its topic. */
  recreate() {
    this.topicId += '+'
    this.epoch = 0
    this.log = []
    this.append()
  }
}

describe('libraries/client/consume/finished-offsets', () => {
  it('skips no record, and repeats none after a commit by a current library', () => {
    for (let run = 0; run < shortOrLong(100, 5000); run++) {
      const random = new SimRandom(`${SEED} ${run}`)
      const model = new Model(random)
      for (let step = 0; step < 25; step++) {
        const events = ['append', 'append', 'append', 'reset', 'truncate', 'recreate'] as const
        if (random.below(4) === 0) model.epoch++
        if (random.below(2) === 0) model[random.pick(events)]()
        model.own(random.pick(['current', 'current', 'current', 'older', 'crashing'] as const))
      }
    }
  })

  it('keeps the partition count readable', () => {
    const finished = { ranges: [[8, 9] as const], epoch: 3 }
    for (const count of [1, 6, 100_000]) {
      const [writer, reader] = [new FirstCounts(), new FirstCounts()]
      writer.note('t', count)
      const metadata = withFinished(writer.metadataOf('t'), 'id', 7, finished)!
      reader.learn([{ topic: 't', partition: 0, offset: 7, epoch: -1, metadata }])
      assert.equal(reader.metadataOf('t'), writer.metadataOf('t'))
      assert.deepEqual(finishedIn(metadata, 'id', 7), finished)
    }
  })

  it('reads a list that was stored as an integer or as a fraction', () => {
    const digits = BigInt(`0x${Buffer.from('["id",7,3,1,1]').toString('hex')}`)
    for (const prefix of ['odradek.finished=', `odradek.first.partitions=6.${'0'.repeat(20)}`]) {
      assert.deepEqual(finishedIn(prefix + digits, 'id', 7), { ranges: [[8, 9]], epoch: 3 })
    }
  })

  it("lists a thousand scattered ranges within Kafka's limit, but not ten thousand", () => {
    const random = new SimRandom(SEED)
    const listOf = (length: number) => {
      const ranges = Array.from({ length }, (_, at) => {
        return [10 * at + 1 + random.below(4), 10 * at + 5 + random.below(5)] as const
      })
      return withFinished('', 'id', 0, { ranges, epoch: 0 })
    }
    assert.ok(listOf(1000)!.length <= 4096)
    assert.equal(listOf(10_000), undefined)
  })
})
