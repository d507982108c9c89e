import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { finish } from '../../../base/slices.ts'
import { retainedBytes } from '../../../base/testing/retained-bytes.ts'
import { shortOrLong } from '../../../base/testing/test-run.ts'
import { NONE, OUT_OF_ORDER_SEQUENCE_NUMBER } from '../../../base/wire/errors.ts'
import { decodeSnapshot, encodeSnapshot } from './producer-snapshot.ts'
import { Producers } from './producer-state.ts'

const NOW_MS = 1_800_000_000_000

function write(
  producers: Producers,
  producerId: number,
  offset: number,
  nowMs: number,
  fields = {},
) {
  const baseSequence = (producers.get(producerId)?.lastSequence ?? -1) + 1
  const batch = {
    producerId,
    producerEpoch: 0,
    baseSequence,
    lastOffsetDelta: 0,
    maxTimestampMs: nowMs,
    isTransactional: false,
    ...fields,
  }
  producers.replay(batch, offset, offset, nowMs)
}

function commit(
  producers: Producers,
  producerId: number,
  offset: number,
  timestampMs: number,
  nowMs = timestampMs,
) {
  const marker = { producerId, producerEpoch: 0, coordinatorEpoch: 3, isAbort: false }
  producers.replayMarker({ ...marker, timestampMs }, offset, nowMs)
}

const sorted = (...all: Pick<Producers, 'values'>[]) =>
  all.flatMap((one) => [...one.values()]).sort((a, b) => a.producerId - b.producerId)

function restored(bytes: Buffer, nowMs: number): Producers {
  const producers = new Producers()
  assert.ok(finish(decodeSnapshot(bytes, producers, nowMs)))
  return producers
}

describe('producer state', () => {
  it('treats each of many producers as if it were the only one', async () => {
    const step = fc.record({
      kind: fc.constantFrom('write', 'write', 'begin', 'commit', 'expire', 'expireOne', 'copy'),
      first: fc.nat(700),
      count: fc.nat(400),
      stride: fc.constantFrom(1, 7, 699),
      timestampMs: fc.oneof(fc.constant(-1), fc.nat(30), fc.maxSafeInteger()),
    })
    const property = fc.property(fc.array(step, { minLength: 12, maxLength: 30 }), (steps) => {
      const producers = new Producers()
      // A log with one producer never packs it.
      const alone = Array.from({ length: 700 }, () => new Producers())
      const copies: [Pick<Producers, 'values'>, string][] = []
      let offset = 0
      steps.forEach(({ kind, first, count, stride, timestampMs }, nowMs) => {
        if (kind === 'copy') copies.push([producers.copy(), JSON.stringify(sorted(...alone))])
        if (kind === 'expire')
          for (const one of [producers, ...alone]) finish(one.expire(nowMs - 3))
        for (let i = 0; i < count; i++, offset++) {
          const index = (first + i * stride) % alone.length
          const id = index ** 5
          const fields = { maxTimestampMs: timestampMs, isTransactional: kind === 'begin' }
          for (const one of [producers, alone[index]!]) {
            if (kind === 'write' || kind === 'begin') write(one, id, offset, nowMs, fields)
            if (kind === 'commit') commit(one, id, offset, nowMs)
            if (kind === 'expireOne') one.expireOne(id, nowMs - 2)
          }
        }
      })
      assert.equal(producers.size, sorted(...alone).length)
      copies.push([producers, JSON.stringify(sorted(...alone))])
      for (const [copy, expected] of copies) assert.equal(JSON.stringify(sorted(copy)), expected)
      const restart = (one: Producers) => restored(finish(encodeSnapshot(one)), 50)
      assert.deepEqual(sorted(restart(producers)), sorted(...alone.map(restart)))
    })
    await fc.assert(property, { numRuns: shortOrLong(15, 500) })
  })

  it("accepts a producer's next batch if it was forgotten, and otherwise no gap", async () => {
    const step = fc.constantFrom('write', 'end', 'end', 'bump', 'forget', 'pack', 'restart')
    const property = fc.property(fc.array(step, { minLength: 10, maxLength: 30 }), (steps) => {
      let producers = new Producers()
      const next = { producerId: 1, producerEpoch: 0, baseSequence: 0, lastOffsetDelta: 0 }
      const batch = () => ({ ...next, maxTimestampMs: 0, isTransactional: true })
      let isKnown = false
      steps.forEach((kind, offset) => {
        if (kind === 'write') {
          producers.replay(batch(), offset, offset, 0)
          next.baseSequence++
          isKnown = true
        } else if (kind === 'bump') {
          Object.assign(next, { producerEpoch: next.producerEpoch + 1, baseSequence: 0 })
          isKnown = producers.has(1)
        } else if (kind === 'forget') {
          finish(producers.expire(1))
          isKnown &&= producers.has(1)
        } else if (kind === 'pack') {
          write(producers, 2 + offset, offset, 0)
          producers.pack()
        } else if (kind === 'restart') producers = restored(finish(encodeSnapshot(producers)), 0)
        const marker = { ...next, coordinatorEpoch: 0, isAbort: true, timestampMs: 0 }
        if (kind === 'end' || kind === 'bump') producers.replayMarker(marker, offset, 0)
        assert.equal(producers.check(batch(), true), NONE)
        if (!isKnown) return
        const gap = { ...batch(), baseSequence: next.baseSequence + 1 }
        assert.equal(producers.check(gap, true), OUT_OF_ORDER_SEQUENCE_NUMBER)
      })
    })
    await fc.assert(property, { numRuns: shortOrLong(500, 10_000) })
  })

  for (const batches of [1, 5]) {
    it(`keeps an idle producer with ${batches} cached batches in 100 bytes`, async () => {
      const producers = new Producers()
      const count = 90_000
      const bytes = await retainedBytes(() => {
        for (let i = 0; i < count * batches; i++) {
          // Three nodes hand out IDs from their own blocks.
          const n = Math.floor(i / batches)
          const id = n - (n % 3000) + (n % 3) * 1000 + Math.floor((n % 3000) / 3)
          write(producers, 5_000_000 + id, 50_000_000 + i, NOW_MS + i)
        }
      })
      assert.equal(producers.size, count)
      assert.ok(bytes / count <= 100, `${bytes / count} bytes`)
      assert.ok(bytes <= producers.sizeBytes)
    })
  }

  it('writes a snapshot of one moment while producers come and go', () => {
    const producers = new Producers()
    for (let id = 0; id < 3000; id++) write(producers, id, id, id)
    const expected = finish(encodeSnapshot(producers))
    const steps = encodeSnapshot(producers)
    let count = 0
    let next = steps.next()
    for (; next.done !== true; next = steps.next(), count++) {
      for (const id of [2000, 2999, 3000]) write(producers, id + count, 3000 + count, 5000)
      finish(producers.expire(200 * count))
    }
    assert.ok(count >= 3)
    assert.ok(next.value.equals(expected))
  })

  it('does not renew the lifetime of a producer whose transaction has ended', () => {
    const replayed = new Producers()
    const old = { isTransactional: true, maxTimestampMs: 5 }
    write(replayed, 1, 0, NOW_MS, old)
    commit(replayed, 1, 1, 1000, NOW_MS)
    write(replayed, 2, 2, NOW_MS, old)
    write(replayed, 3, 3, NOW_MS, { maxTimestampMs: 5 })
    for (const producers of [restored(finish(encodeSnapshot(replayed)), NOW_MS), replayed]) {
      assert.equal(finish(producers.expire(999)), 0)
      finish(producers.expire(1000))
      assert.deepEqual(
        sorted(producers).map(({ producerId }) => producerId),
        [2, 3],
      )
    }
  })

  it('does not make a follower keep expired producers for the sake of a slow one', () => {
    const producers = new Producers()
    for (let id = 0; id < 100; id++) write(producers, id, id, id)
    write(producers, 0, 100, 100)
    assert.equal(producers.liveFrom(101), 0)
    finish(producers.expire(80))
    assert.equal(producers.liveFrom(101), 80)
  })
})
