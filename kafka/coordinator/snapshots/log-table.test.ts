import assert from 'node:assert/strict'
import { SimClock } from '../../../base/sim/clock.ts'
import { SimKvStores } from '../../../base/sim/kv.ts'
import { SimLogger } from '../../../base/sim/logger.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import {
  BASE_OFFSET_AT,
  baseOffsetAt,
  LEADER_EPOCH_AT,
  lastOffsetAt,
  leaderEpochAt,
  writeInt32,
  writeInt64,
} from '../../../base/wire/batch/batch-layout.ts'
import { decodeBatches, encodeBatch } from '../../../base/wire/batch/records.ts'
import { groupRecords, keyOfThing } from '../group/records.ts'
import { loadLog } from '../load.ts'
import type { Mismatch, TableLog } from './log-table.ts'
import { encodeRow, RowSums, rowKey } from './row-layout.ts'
import { Tables } from './table-store.ts'

const STATE = '/state'
const ID = 'A'.repeat(22)

/** An in-memory replica whose batches a test can modify directly. */
class Replica implements TableLog {
  name = 'offsets-0'
  topicId = ID
  logStartOffset = 0
  compactions = 0
  epoch = 1
  keyOf = keyOfThing
  abortedRanges: TableLog['abortedRanges'] = () => []
  batches: Buffer[] = []
  onRead: () => void = () => {}

  get logEndOffset(): number {
    const last = this.batches.at(-1)
    return last === undefined ? 0 : lastOffsetAt(last, 0) + 1
  }

  get stableOffset(): number {
    return this.logEndOffset
  }

  append(...records: readonly (readonly [key: string, value: string | null])[]): void {
    const batch = encodeBatch(
      records.map(([key, value]) => {
        const bytes = value === null ? null : Buffer.from(value)
        return { timestampMs: 1, key: Buffer.from(key), value: bytes }
      }),
    )
    writeInt64(batch, BASE_OFFSET_AT, this.logEndOffset)
    writeInt32(batch, LEADER_EPOCH_AT, this.epoch)
    this.batches.push(batch)
  }

  epochAt(offset: number): number {
    const holder = this.batches.find((batch) => lastOffsetAt(batch, 0) >= offset)
    return holder === undefined ? -1 : leaderEpochAt(holder, 0)
  }

  bytesFrom(offset: number): number {
    return Buffer.concat(this.batches.filter((batch) => lastOffsetAt(batch, 0) >= offset)).length
  }

  /** Returns one batch per call. */
  async read(offset: number, _limitBytes = 0, upTo = this.logEndOffset): Promise<Buffer> {
    const isAsked = (batch: Buffer) => {
      return lastOffsetAt(batch, 0) >= offset && lastOffsetAt(batch, 0) < upTo
    }
    const found = this.batches.find(isAsked) ?? Buffer.alloc(0)
    this.onRead()
    return found
  }

  isEmptyFrom(offset: number): boolean {
    return this.bytesFrom(offset) === 0
  }
}

function setUp() {
  const scheduler = new Scheduler()
  const clock = new SimClock(scheduler)
  const stores = new SimKvStores(new SimRandom(1), scheduler)
  const logger = new SimLogger()
  const replica = new Replica()
  const logs: TableLog[] = [replica]
  const open = (minBytes = 0) => {
    const made = { directory: STATE, stores, clock, logger, minBytes }
    const tables = new Tables({ ...made, logs: () => logs })
    tables.start()
    return tables
  }
  /** Loads the log as a coordinator would. Returns the state and the number of records read. */
  const load = async (tables: Tables) => {
    const state = new Map<string, string>()
    const { logStartOffset, logEndOffset } = replica
    const log = {
      logStartOffset,
      logEndOffset,
      read: (offset: number) => replica.read(offset),
      isEmptyFrom: (offset: number) => replica.isEmptyFrom(offset),
      table: tables.of(replica),
    }
    const replay = (key: Buffer, value: Buffer | null) => {
      if (value === null) state.delete(String(key))
      else state.set(String(key), String(value))
    }
    const forget = () => state.clear()
    const options = { log, clock, isWanted: () => true, replay, forget }
    const records = await scheduler.complete(loadLog(options))
    return { records, state: Object.fromEntries([...state].sort()) }
  }
  return { scheduler, stores, logger, replica, logs, open, load }
}

/** Long enough for one periodic check and the update that it triggers. */
const POLL_MS = 1500

describe('kafka/coordinator/snapshots/log-table', () => {
  it('asks only for the aborted transactions of the slice that it has read', async () => {
    const { scheduler, replica, open, load } = setUp()
    const producer = { producerId: 1, producerEpoch: 0, baseSequence: 0, isTransactional: true }
    for (let offset = 0; offset < 50; offset++) {
      const record = { timestampMs: 1, key: Buffer.from('a'), value: Buffer.from(`${offset}`) }
      const batch = encodeBatch([record], producer)
      writeInt64(batch, BASE_OFFSET_AT, offset)
      replica.batches.push(batch)
    }
    let askedOffsets = 0
    replica.abortedRanges = (fromOffset, toOffset) => {
      askedOffsets += toOffset - fromOffset
      const aborted = { producerId: 1, firstOffset: 40, lastOffset: 50, lastStableOffset: 51 }
      return aborted.firstOffset < toOffset ? [aborted] : []
    }
    const tables = open()
    await scheduler.runFor(POLL_MS)
    assert.equal(askedOffsets, 50)
    assert.deepEqual((await load(tables)).state, { a: '39' })
  })

  it('has the newest record of each key, and the log the rest', async () => {
    const { scheduler, replica, open, load } = setUp()
    const tables = open()
    for (let i = 0; i < 50; i++) replica.append(['a', `${i}`], ['b', `${i}`], ['c', null])
    await scheduler.runFor(POLL_MS)
    replica.append(['b', null], ['d', 'new'])
    assert.deepEqual(await load(tables), { records: 4, state: { a: '49', d: 'new' } })
    await scheduler.runFor(POLL_MS)
    assert.equal((await load(tables)).records, 4, 'it pauses for ten times the update time')
    await scheduler.runFor(3 * POLL_MS)
    assert.deepEqual(await load(tables), { records: 2, state: { a: '49', d: 'new' } })
    await scheduler.complete(tables.close())
    const next = open()
    assert.deepEqual(await load(next), { records: 2, state: { a: '49', d: 'new' } })
    assert.equal(next.probe.loads, 1)
    await scheduler.complete(next.close())
  })

  it('checksums a large update over many turns of the event loop', async () => {
    const { scheduler, replica, open, load } = setUp()
    const tables = open()
    replica.append(...Array.from({ length: 5000 }, (_, i) => [`key-${i}`, 'value'] as const))
    const { add } = RowSums.prototype
    let inTurn = 0
    let most = 0
    RowSums.prototype.add = function (...row) {
      if (inTurn++ === 0) {
        new SimClock(scheduler).soon(() => {
          inTurn = 0
        })
      }
      most = Math.max(most, inTurn)
      add.apply(this, row)
    }
    await scheduler.runFor(POLL_MS).finally(() => Object.assign(RowSums.prototype, { add }))
    assert.ok(most > 0 && most <= 1000, `${most} rows in one turn`)
    assert.equal(Object.keys((await load(tables)).state).length, 5000)
    assert.equal(tables.probe.loads, 1)
    await scheduler.complete(tables.close())
  })

  it('is not built for a small log, or if tables are disabled', async () => {
    const { scheduler, stores, replica, open, load } = setUp()
    for (const minBytes of [10_000, -1]) {
      const tables = open(minBytes)
      replica.append(['a', '1'])
      await scheduler.runFor(POLL_MS)
      assert.equal((await load(tables)).state['a'], '1')
      assert.deepEqual(stores.keys(STATE), [])
      await scheduler.complete(tables.close())
    }
  })

  it('is skipped, with one log line, on a platform without a key-value store', async () => {
    const { scheduler, stores, logger, replica, open, load } = setUp()
    stores.lack = 'level has no program for linux on riscv64'
    stores.fault = () => assert.fail('it is not opened')
    const tables = open()
    replica.append(['a', '1'])
    await scheduler.runFor(10 * POLL_MS)
    assert.deepEqual(await load(tables), { records: 1, state: { a: '1' } })
    assert.equal(logger.lines.length, 1)
    assert.equal(logger.lines[0]!.fields['event'], 'coordinator.snapshots_unavailable')
    await scheduler.complete(tables.close())
  })

  it('has one row for an offset that was committed in the old format and in the new', async () => {
    const { scheduler, replica, open, load } = setUp()
    const tables = open()
    const { key } = groupRecords.encode({
      type: 'offset-commit',
      group: 'g',
      topic: 't',
      partition: 0,
      value: null,
    })
    const old = Buffer.from(key)
    old.writeInt16BE(0, 0)
    replica.append([old.toString(), 'committed'], [key.toString(), null])
    await scheduler.runFor(POLL_MS)
    replica.append(['a', '1'])
    assert.deepEqual(await load(tables), { records: 1, state: { a: '1' } })
    await scheduler.complete(tables.close())
  })

  const mismatches: readonly [reason: string, title: string, act: (replica: Replica) => void][] = [
    [
      'topic',
      'if built for an earlier topic of that name',
      (replica) => {
        replica.topicId = 'B'.repeat(22)
      },
    ],
    [
      'start',
      'if deleted records reappeared after a crash',
      (replica) => {
        replica.logStartOffset = 0
      },
    ],
    [
      'start',
      'if the log now starts after its end',
      (replica) => {
        replica.append(['a', 'last'])
        replica.logStartOffset = replica.logEndOffset - 1
      },
    ],
    [
      'history',
      'if it extends past the end of the log',
      (replica) => {
        replica.batches.pop()
      },
    ],
    [
      'history',
      'if its last batch was replaced within the same epoch',
      (replica) => {
        replica.batches.pop()
        replica.append(['b', 'other'])
        replica.append(['c', '1'])
      },
    ],
    [
      'history',
      'if its last batch was replaced by another leader',
      (replica) => {
        replica.batches.pop()
        replica.epoch++
        replica.append(['b', 'kept'])
      },
    ],
    [
      'compacted',
      'when a tombstone after its end may have been compacted away',
      (replica) => {
        replica.append(['a', null])
        replica.append(['d', '1'])
        replica.batches.splice(1, 1) // the value that the tombstone deletes
        replica.batches.splice(-2, 1)
      },
    ],
    [
      'compacted',
      'when everything after its end was compacted away',
      (replica) => {
        replica.append(['a', null])
        const end = replica.logEndOffset
        replica.batches.splice(1, 1)
        replica.batches.pop()
        Object.defineProperty(replica, 'logEndOffset', { value: end })
      },
    ],
  ]
  for (const [reason, title, act] of mismatches) {
    it(`is discarded ${title}`, async () => {
      const { scheduler, replica, open, load, logger } = setUp()
      const tables = open()
      replica.append(['deleted', '1'])
      replica.logStartOffset = 1
      replica.append(['a', 'old'])
      replica.append(['b', 'kept'])
      await scheduler.runFor(POLL_MS)
      assert.deepEqual((await load(tables)).state, { a: 'old', b: 'kept' })
      assert.equal(tables.probe.loads, 1)
      act(replica)
      const { state } = await load(tables)
      assert.equal(tables.probe.loads, reason === 'compacted' ? 2 : 1)
      const expected: Record<string, string> = {}
      for (const batch of replica.batches) {
        if (baseOffsetAt(batch, 0) < replica.logStartOffset) continue
        for (const { key, value } of decodeBatches(batch)) {
          if (value === null) delete expected[String(key)]
          else expected[String(key)] = String(value)
        }
      }
      assert.deepEqual(state, expected)
      await scheduler.runFor(10)
      assert.equal(tables.probe.dropped.get(reason as Mismatch), 1)
      assert.ok(logger.lines.some(({ fields }) => fields['reason'] === reason))
      await scheduler.complete(tables.close())
    })
  }

  it('does not restore records that DeleteRecords removed', async () => {
    const { scheduler, replica, open, load } = setUp()
    const tables = open()
    replica.append(['a', '1'])
    replica.append(['b', '1'])
    await scheduler.runFor(POLL_MS)
    replica.logStartOffset = 1
    assert.deepEqual(await load(tables), { records: 1, state: { b: '1' } })
    assert.equal(tables.probe.loads, 1)
    await scheduler.complete(tables.close())
  })

  it('is discarded when a row is missing, or fails its checksum', async () => {
    const { scheduler, stores, replica, open, load } = setUp()
    const tables = open()
    replica.append(['a', '1'], ['b', '2'], ['c', '3'])
    for (let round = 0; round < 2; round++) {
      await scheduler.runFor(POLL_MS)
      const [, row] = stores.keys(STATE)
      if (round === 0) stores.damage(STATE, row!)
      else stores.remove(STATE, row!)
      assert.deepEqual(await load(tables), { records: 3, state: { a: '1', b: '2', c: '3' } })
      await scheduler.runFor(10)
      assert.equal(tables.probe.dropped.get('damaged'), round + 1)
    }
    await scheduler.runFor(POLL_MS)
    await load(tables)
    assert.equal(tables.probe.loads, 1, 'it was rebuilt')
    await scheduler.complete(tables.close())
  })

  it('is rebuilt when the very first value of the store is corrupt', async () => {
    const { scheduler, stores, replica, open, load } = setUp()
    const tables = open()
    replica.append(['a', '1'])
    await scheduler.runFor(POLL_MS)
    await scheduler.complete(tables.close())
    stores.damage(STATE, stores.keys(STATE)[0]!)
    const next = open()
    await scheduler.runFor(3 * POLL_MS)
    assert.deepEqual((await load(next)).state, { a: '1' })
    assert.equal(next.probe.loads, 1)
    assert.equal(next.probe.dropped.get('damaged'), 1)
    await scheduler.complete(next.close())
  })

  it('is rebuilt when it is so far behind that compaction has passed it', async () => {
    const { scheduler, replica, open, load } = setUp()
    const tables = open()
    replica.append(['a', 'old'])
    replica.append(['b', '1'])
    await scheduler.runFor(POLL_MS)
    replica.append(['a', null])
    replica.append(['c', '1'])
    replica.batches.splice(2, 1)
    replica.batches.splice(0, 1)
    await scheduler.runFor(2 * POLL_MS)
    assert.equal(tables.probe.dropped.get('compacted'), 1)
    assert.deepEqual((await load(tables)).state, { b: '1', c: '1' })
    await scheduler.complete(tables.close())
  })

  it('keeps no rows from an unfinished build', async () => {
    const { scheduler, stores, replica, open, load } = setUp()
    const kv = await scheduler.complete(stores.open(STATE))
    const value = encodeRow(0, Buffer.from('1'))
    await scheduler.complete(kv.batch([{ type: 'put', key: rowKey('offsets-0', value), value }]))
    await scheduler.complete(kv.close())
    const tables = open()
    replica.append(['a', '1'])
    assert.deepEqual(await load(tables), { records: 1, state: { a: '1' } })
    await scheduler.runFor(POLL_MS)
    assert.deepEqual(await load(tables), { records: 1, state: { a: '1' } })
    assert.equal(tables.probe.loads, 1)
    await scheduler.complete(tables.close())
  })

  it('is rebuilt when compaction changes the log during the build', async () => {
    const { scheduler, replica, open, load } = setUp()
    const tables = open()
    replica.append(['a', 'old'])
    replica.append(['b', '1'])
    replica.append(['a', null])
    replica.append(['c', '1'])
    replica.onRead = () => {
      // After the value is read, compact away both it and its tombstone.
      replica.onRead = () => {}
      replica.compactions++
      replica.batches.splice(2, 1)
      replica.batches.splice(0, 1)
    }
    await scheduler.runFor(2 * POLL_MS)
    assert.equal(tables.probe.dropped.get('compacted'), 1)
    assert.deepEqual((await load(tables)).state, { b: '1', c: '1' })
    assert.equal(tables.probe.loads, 1)
    await scheduler.complete(tables.close())
  })

  it('is rebuilt when the log diverges from what was read', async () => {
    const { scheduler, replica, open, load } = setUp()
    const tables = open()
    replica.append(['a', 'lost'])
    replica.append(['b', '1'])
    replica.onRead = () => {
      replica.onRead = () => {}
      replica.batches = []
      replica.epoch++
      replica.append(['c', '1'])
      replica.append(['d', '1'])
    }
    await scheduler.runFor(2 * POLL_MS)
    assert.equal(tables.probe.dropped.get('history'), 1)
    assert.deepEqual((await load(tables)).state, { c: '1', d: '1' })
    await scheduler.complete(tables.close())
  })

  it('is suspended when its store fails, and a stalled store does not block a load', async () => {
    const { scheduler, stores, replica, open, load } = setUp()
    const tables = open()
    replica.append(['a', '1'])
    await scheduler.runFor(POLL_MS)
    const answered = stores.tell
    stores.tell = () => {}
    const startedMs = scheduler.nowMs
    assert.deepEqual((await load(tables)).state, { a: '1' })
    assert.ok(scheduler.nowMs - startedMs < 21_000, 'it does not wait forever')
    stores.tell = answered
    stores.fault = () => 'ENOSPC'
    replica.append(['a', '2'])
    await scheduler.runFor(POLL_MS)
    stores.fault = () => undefined
    assert.deepEqual(stores.keys(STATE), [], 'its disk space is freed')
    assert.deepEqual((await load(tables)).state, { a: '2' })
    await scheduler.runFor(61_000)
    assert.ok(stores.keys(STATE).length > 0, 'it is tried again')
    await scheduler.complete(tables.close())
  })

  it('is deleted when its log is removed from this node', async () => {
    const { scheduler, stores, replica, logs, open } = setUp()
    const other = new Replica()
    other.name = 'offsets-1'
    logs.push(other)
    replica.append(['a', '1'])
    other.append(['a', '1'])
    const tables = open()
    await scheduler.runFor(POLL_MS)
    assert.equal(stores.keys(STATE).length, 4)
    logs.shift()
    await scheduler.runFor(POLL_MS)
    assert.equal(stores.keys(STATE).length, 2)
    await scheduler.complete(tables.close())
    logs.shift()
    const next = open()
    const third = new Replica()
    third.name = 'offsets-2'
    third.append(['a', '1'])
    logs.push(third)
    await scheduler.runFor(POLL_MS)
    assert.equal(stores.keys(STATE).length, 2, 'also when that was before a restart')
    await scheduler.complete(next.close())
    assert.deepEqual(stores.openDirectories(), [])
  })
})
