/**
 * Plays random histories with skewed keys against a share-partition whose keys take turns. Writes
 * are slow, repeated or lost with their leader, reads stall, and records are cancelled. A model
 * checks each delivery.
 */

import assert from 'node:assert/strict'
import { SimRandom } from '../../../../base/sim/random.ts'
import { seeds } from '../../../../base/testing/test-run.ts'
import { keyIdOf } from '../../../../base/wire/queue/key-id.ts'
import { WRITE } from '../operations.ts'
import { Progress } from '../queue/progress.ts'
import type { Acknowledgement } from './acknowledgements.ts'
import { KeyCounts } from './key-counts.ts'
import type { StoredState } from './share-partition.ts'
import { Queue } from './testing/queue-fixture.ts'

const STEPS = 400
const BACKOFF_MS = 40
const KEYS = [...'aaaaaaaabbbbccde--']

const idOf = (key: string) => keyIdOf(key === '-' ? null : Buffer.from(key))

class Model {
  readonly #random: SimRandom
  readonly #queue: Queue
  /** The accepted records by how far their end has got. */
  readonly #stored = new Set<number>()
  #unwritten: number[] = []
  #write: { changes: StoredState; ended: number[] } | undefined
  #lastWrite: StoredState | undefined
  readonly #held = new Set<number>()
  readonly #started = new Set<number>()
  /** Whether the leader has room for only a few keys. */
  readonly #isSmall: boolean
  readonly #startsMs = new Map<string, number[]>()

  constructor(seed: number) {
    const random = new SimRandom(`turns ${seed}`)
    this.#random = random
    this.#queue = new Queue([], 1 + random.below(9), {
      isKeyed: true,
      deliveryLimit: 10_000,
      retryBackoffMs: BACKOFF_MS * random.below(2),
      retryBackoffMaxMs: BACKOFF_MS,
      keyConcurrency: random.below(4),
      keyRateIntervalMs: [100, 1500][random.below(2)]!,
    })
    this.#queue.keepsLocks = random.below(2) === 0
    const isRated = random.below(2) === 0
    if (isRated) this.#queue.configure({ keyRateLimit: 1 + random.below(12) })
    this.#isSmall = isRated && random.below(3) > 0
    const open = 2 + random.below(20)
    if (this.#isSmall) this.#queue.limit({ keys: 3 + random.below(6), open, starts: 10_000 })
  }

  #isCancelled(offset: number): boolean {
    const key = this.#queue.keys[offset]!
    return this.#queue.cancellations.covers(offset, idOf(key))
  }

  /** Cancels one record, or all of its key so far. */
  #cancel(): void {
    const { keys, cancellations, partition } = this.#queue
    if (keys.length === 0) return
    const offset = this.#random.below(keys.length)
    const keyId = idOf(keys[offset]!)
    if (this.#random.below(4) > 0) cancellations.jobs.set(offset, keyId)
    else cancellations.keys.set(keyId, keys.length)
    partition.onCancelled([keyId])
  }

  play(cancels: boolean): void {
    const queue = this.#queue
    const draw = (count: number) => this.#random.below(count)
    for (let step = 0; step < STEPS; step++) {
      const kind = draw(100)
      if (cancels && draw(10) === 0) this.#cancel()
      if (kind < 12) this.#add(1 + draw(20))
      else if (kind < 40) this.#take(1 + draw(8), draw(3) === 0 ? draw(4) : undefined)
      else if (kind < 62) this.#end(draw(5) === 0 ? 'release' : 'accept', 2)
      else if (kind < 85) this.#advanceWrite()
      else if (kind < 93) queue.pass(draw(60))
      else if (kind < 96) this.#failOver()
      else if (kind < 99) this.#checkTurns()
      else if (this.#lastWrite !== undefined) queue.perform(WRITE, this.#lastWrite)
    }
    for (let round = 0; round < 5000 && this.#unfinished().length > 0; round++) {
      this.#end('accept', 1)
      this.#settle()
      if (queue.settings.keyRateLimit > 0) queue.pass(queue.settings.keyRateIntervalMs)
      this.#take(50)
    }
    // A cancelled record goes when it is first in line.
    for (let round = 0; cancels && round < 20; round++) {
      this.#end('accept', 1)
      this.#settle()
      queue.pass(queue.settings.keyRateIntervalMs)
      assert.deepEqual(this.#take(50), [])
    }
    this.#settle()
    assert.deepEqual(this.#unfinished(), [], 'skipped')
    const { startOffset, batches, keyStates } = queue.stored
    const positions = keyStates[0]?.keys.filter(({ position }) => position >= 0) ?? []
    assert.deepEqual([startOffset, batches, positions], [queue.keys.length, [], []])
  }

  #add(count: number): void {
    const { keys, removed } = this.#queue
    const burst = this.#random.below(3) === 0 ? 'a' : undefined
    for (let i = 0; i < count; i++) {
      const kind = this.#random.below(20)
      if (kind === 0) removed.add(keys.length)
      const rare = `k${this.#isSmall ? this.#random.below(30) : keys.length}`
      keys.push(
        kind < (this.#isSmall ? 15 : 3) ? rare : (burst ?? KEYS[this.#random.below(KEYS.length)]!),
      )
    }
  }

  /** The records that are not cancelled, and whose end is not stored. */
  #unfinished(key?: string): number[] {
    const { keys, removed } = this.#queue
    return [...keys.keys()].filter(
      (at) =>
        keys[at] === (key ?? keys[at]) &&
        !removed.has(at) &&
        !this.#stored.has(at) &&
        !this.#isCancelled(at),
    )
  }

  #take(count: number, reads = Number.POSITIVE_INFINITY): number[] {
    const queue = this.#queue
    const { keyConcurrency, keyRateLimit, keyRateIntervalMs } = queue.settings
    queue.reads = reads
    const taken = queue.take('a', count, true)
    queue.reads = Number.POSITIVE_INFINITY
    for (const offset of taken) {
      const key = queue.keys[offset]!
      const earlier = this.#unfinished(key).filter((one) => one < offset)
      assert.ok(!this.#stored.has(offset), `${offset} is delivered after its end`)
      assert.ok(!this.#isCancelled(offset), `${offset} is delivered after its cancellation`)
      assert.ok(!this.#held.has(offset), `${offset} is delivered twice`)
      assert.ok(
        earlier.every((one) => this.#started.has(one)),
        `${offset} overtakes`,
      )
      this.#held.add(offset)
      this.#started.add(offset)
      if (key === '-') continue
      assert.ok(earlier.length < (keyConcurrency || Infinity), `${offset} exceeds the concurrency`)
      const startsMs = (this.#startsMs.get(key) ?? []).filter(
        (ms) => ms > queue.timeMs - keyRateIntervalMs,
      )
      assert.ok(startsMs.length < (keyRateLimit || Infinity), `${offset} exceeds the rate`)
      this.#startsMs.set(key, [...startsMs, queue.timeMs])
    }
    return taken
  }

  /** Acknowledges each held record with a chance of one in `odds`. */
  #end(type: Acknowledgement['type'], odds: number): void {
    for (const offset of [...this.#held]) {
      if (this.#random.below(odds) > 0) continue
      const all = [{ firstOffset: offset, lastOffset: offset, type }]
      assert.equal(this.#queue.partition.acknowledge('a', all), undefined)
      this.#held.delete(offset)
      if (type === 'accept') this.#unwritten.push(offset)
    }
  }

  #advanceWrite(): void {
    const queue = this.#queue
    if (this.#write === undefined) {
      this.#write = { changes: queue.partition.takeChanges(), ended: this.#unwritten.splice(0) }
      return
    }
    const { changes, ended } = this.#write
    queue.store(changes)
    if (this.#random.below(4) === 0) this.#lastWrite = changes
    for (const offset of ended) this.#stored.add(offset)
    this.#write = undefined
    // Job IDs and retention depend on what the stored state says about each record.
    const progress = new Progress([queue.stored])
    for (const [offset, key] of queue.keys.entries()) {
      if (queue.removed.has(offset) || this.#isCancelled(offset)) continue
      const isFinished = progress.isFinished(offset, idOf(key))
      if (isFinished !== this.#stored.has(offset)) assert.fail(`the stored state of ${offset}`)
    }
  }

  #failOver(): void {
    if (this.#write !== undefined && this.#random.below(2) === 0) this.#advanceWrite()
    this.#write = undefined
    this.#lastWrite = undefined
    this.#unwritten = []
    this.#held.clear()
    for (const { firstOffset, lastOffset, holder } of this.#queue.load().inFlight.ranges) {
      for (let at = firstOffset; at <= lastOffset && holder !== ''; at++) this.#held.add(at)
    }
  }

  /** Lets the scans, the backoffs and the writes end. */
  #settle(): void {
    this.#queue.scan()
    this.#queue.pass(BACKOFF_MS)
    if (this.#write !== undefined) this.#advanceWrite()
    this.#advanceWrite()
    this.#advanceWrite()
  }

  /** Checks the counts, that no slot stays idle, and that no key waits for long. */
  #checkTurns(): void {
    const queue = this.#queue
    this.#settle()
    // The scan may stop early, but never because of keys whose records are all finished.
    if (this.#isSmall) {
      queue.scan()
      const { startOffset, endOffset } = queue.partition.inFlight
      assert.ok(startOffset < endOffset || endOffset === queue.keys.length, 'the scan stalls')
      return
    }
    const counts = new KeyCounts(keyIdOf(Buffer.from('a')))
    const leftOut = {
      keyIds: new Set([idOf('a')]),
      isLeftOut: (at: number) => this.#isCancelled(at),
    }
    assert.ok(queue.partition.countKeys(counts, leftOut))
    const { waiting = 0, running = 0, retrying = 0 } = counts.longest(1)[0] ?? {}
    assert.equal(waiting + running + retrying, this.#unfinished('a').length)
    const progress = new Progress([queue.stored])
    const lag = progress.countUnfinished(0, queue.keys.length) + progress.waitingCount
    const holes = queue.stored.keyStates.length > 0 ? 0 : queue.removed.size
    const excess = lag - this.#unfinished().length
    const cancelled = [...queue.keys.keys()].filter((at) => this.#isCancelled(at)).length
    assert.ok(excess >= 0 && excess <= holes + cancelled, `the lag is off by ${excess}`)
    const { keyConcurrency, keyRateLimit } = queue.settings
    if (keyRateLimit > 0 || cancelled > 0) return
    const mayRun = (key: string) =>
      this.#unfinished(key)
        .slice(0, (key !== '-' && keyConcurrency) || undefined)
        .some((offset) => !this.#held.has(offset))
    const ready = new Set([...new Set(queue.keys)].filter(mayRun))
    // Records that have had their turn go first, and then the two lines alternate.
    const turnsMax = queue.partition.inFlight.count(0) + 2 * ready.size + 2
    for (let turn = 0; ready.size > 0; turn++) {
      const [offset] = this.#take(1)
      assert.ok(offset !== undefined || queue.partition.hasChanges, 'a slot stays idle')
      assert.ok(turn < turnsMax + holes, `keys ${[...ready]} get no turn`)
      ready.delete(queue.keys[offset ?? -1]!)
    }
  }
}

describe('coordinator/share/key-turns (model)', () => {
  it('keeps order, limits and fairness through failovers and cancellations', () => {
    for (const seed of seeds(40)) {
      try {
        new Model(seed).play(false)
        new Model(seed).play(true)
      } catch (cause) {
        throw new Error(`seed ${seed}: ${(cause as Error).message}`, { cause })
      }
    }
  })
})
