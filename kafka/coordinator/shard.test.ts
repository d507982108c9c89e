import assert from 'node:assert/strict'
import { SILENT } from '../../base/logger.ts'
import { SimClock } from '../../base/sim/clock.ts'
import { Scheduler } from '../../base/sim/scheduler.ts'
import { Turn } from '../../base/turn.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import {
  COORDINATOR_LOAD_IN_PROGRESS,
  NOT_COORDINATOR,
  NOT_LEADER_OR_FOLLOWER,
} from '../../base/wire/errors.ts'
import { type Decision, UNCHANGED } from './decision.ts'
import { CoordinatorProbe } from './probe.ts'
import { Shard, type ShardPort, type StateMachine } from './shard.ts'
import { MemoryLog, MemoryPartition } from './testing/memory-log.ts'

/** A map of counters: each record sets one. */
class Counters implements StateMachine<[string, number]> {
  readonly values = new Map<string, number>()
  isActive = false
  deactivatedWith = 0
  readonly port: ShardPort<[string, number]>
  constructor(port: ShardPort<[string, number]>) {
    this.port = port
  }
  get sizeBytes(): number {
    return this.values.size * 1000
  }
  replay([name, value]: [string, number]): void {
    this.values.set(name, value)
  }
  activate(): void {
    this.isActive = true
  }
  deactivate(error: number): void {
    this.deactivatedWith = error
  }
  /** Returns the decision to increment a counter. The counter changes only on replay. */
  add(name: string): Decision<number, [string, number]> {
    const value = (this.values.get(name) ?? 0) + 1
    return { records: [[name, value]], response: value }
  }
}

const reject = (error: number) => -1000 - error

function setUp(logger = SILENT, heapShortage?: (bytes: number) => string | undefined) {
  const scheduler = new Scheduler()
  const clock = new SimClock(scheduler)
  const probe = new CoordinatorProbe()
  const partition = new MemoryPartition()
  const log = new MemoryLog(partition, 1, clock)
  const shard = new Shard<Counters, [string, number]>(0, {
    clock,
    turn: new Turn(clock),
    logger,
    probe,
    heapShortage,
    appendTimeoutMs: 5000,
    makeState: (port) => new Counters(port),
    codec: {
      encode: ([name, value]) => ({ key: Buffer.from(name), value: Buffer.from(String(value)) }),
      decode: (key, value) =>
        key.toString() === 'alien' ? undefined : [key.toString(), Number(value)],
    },
  })
  const load = async () => {
    shard.lead(log)
    await scheduler.runUntil(() => shard.phase === 'active', 10_000)
  }
  const add = (name: string) => Promise.resolve(shard.perform((state) => state.add(name), reject))
  const read = (name: string) =>
    Promise.resolve(shard.read((state) => state.values.get(name) ?? 0, reject))
  return { scheduler, clock, probe, partition, log, shard, load, add, read }
}

describe('a coordinator shard', () => {
  it('asks for a retry of a read while its lease has only just expired', async () => {
    const { log, load, read } = setUp()
    await load()
    log.holdsLease = false
    assert.equal(await read('a'), reject(COORDINATOR_LOAD_IN_PROGRESS))
    log.appendError = () => NOT_LEADER_OR_FOLLOWER
    assert.equal(await read('a'), reject(NOT_COORDINATOR))
  })

  it('sweeps in slices, and stops when its term ends', async () => {
    const { scheduler, clock, shard, load } = setUp()
    await load()
    let [visited, finished] = [0, 0]
    function* changes(): Generator<[string, number][]> {
      for (let i = 0; i < 100; i++) {
        clock.busyMs++
        yield [[`${i}`, ++visited]]
      }
    }
    shard.sweep(changes(), () => finished++)
    assert.equal(visited, 1)
    await scheduler.runFor(100)
    assert.deepEqual([shard.state!.values.size, finished], [100, 1])
    shard.sweep(changes(), () => finished++)
    shard.resign()
    await load()
    await scheduler.runFor(100)
    assert.deepEqual([visited, finished], [101, 1])
  })

  it('returns NOT_COORDINATOR until it leads, and LOAD_IN_PROGRESS while it loads', async () => {
    const { scheduler, shard, log, add } = setUp()
    assert.equal(await add('a'), reject(16))
    shard.lead(log)
    assert.equal(await add('a'), reject(14))
    await scheduler.runUntil(() => shard.phase === 'active', 1000)
    assert.equal(await scheduler.complete(add('a')), 1)
    shard.resign()
    assert.equal(await add('a'), reject(16))
  })

  it('stops loading a state that does not fit, and loads all of it once it does', async () => {
    let heapBytes = 100_000
    let peakBytes = 0
    const { scheduler, shard, log, load, add, probe } = setUp(SILENT, (bytes) => {
      peakBytes = Math.max(peakBytes, shard.sizeBytes)
      return shard.sizeBytes + bytes > heapBytes ? 'too small' : undefined
    })
    await load()
    await scheduler.complete(Promise.all(Array.from({ length: 500 }, (_, i) => add(`c${i}`))))
    shard.resign()
    shard.lead(log)
    await scheduler.runFor(60_000)
    assert.deepEqual([shard.phase, shard.sizeBytes, probe.loadsFailed], ['failed', 0, 1])
    assert.ok(peakBytes < 150_000)
    heapBytes = 600_000
    await scheduler.runFor(10_000)
    assert.deepEqual([shard.state?.values.size, shard.unloadedBytes], [500, 0])
  })

  it('batches the writes of one event loop iteration, and responds once replicated', async () => {
    const { scheduler, log, load, add, shard } = setUp()
    await load()
    log.replicationMs = 20
    const responses: number[] = []
    const startedMs = scheduler.nowMs
    for (let i = 0; i < 1000; i++) void add(`c${i % 10}`).then((value) => responses.push(value))
    assert.equal(shard.state!.values.get('c0'), 100, 'replayed immediately')
    await scheduler.runUntil(() => responses.length === 1000, 1000)
    assert.equal(log.appends, 1)
    assert.equal(scheduler.nowMs - startedMs, 20)
  })

  it('lets records that no request waits for linger briefly to share a batch', async () => {
    const { scheduler, log, load, add, read, shard } = setUp()
    await load()
    const change = (name: string) => {
      const records: [string, number][] = [[name, 5]]
      shard.apply({ records, response: undefined, isPatient: true })
      assert.equal(shard.state!.values.get(name), 5, 'replayed immediately')
    }
    change('a')
    await scheduler.runFor(50)
    assert.equal(log.appends, 0)
    assert.equal(await scheduler.complete(add('a')), 6)
    assert.equal(log.appends, 1)
    change('b')
    assert.equal(await scheduler.complete(read('b')), 5)
    assert.equal(log.appends, 2, 'a read waits for them')
    change('c')
    await scheduler.runFor(100)
    assert.equal(log.appends, 3)
  })

  it('keeps batches within the limit of the log', async () => {
    const { scheduler, log, load, add, partition } = setUp()
    await load()
    log.maxBatchBytes = 1000
    const all = Promise.all(Array.from({ length: 200 }, () => add('counter')))
    assert.deepEqual(
      await scheduler.complete(all),
      Array.from({ length: 200 }, (_, i) => i + 1),
    )
    assert.ok(log.appends > 5 && log.appends < 20, `${log.appends}`)
    for (const batch of partition.batches) assert.ok(batch.length <= 1000)
  })

  it('rejects an oversized record, and an oversized decision that must not be split', async () => {
    const { scheduler, log, load, shard, add } = setUp()
    await load()
    log.maxBatchBytes = 500
    assert.equal(await add('x'.repeat(600)), reject(-1))
    const many = Array.from({ length: 50 }, (_, i): [string, number] => [`n${i}`, i])
    const decide = () => ({ records: many, response: 7, isAtomic: true })
    assert.equal(await shard.perform(decide, reject), reject(-1))
    assert.equal(shard.state!.values.size, 0)
    const split = Promise.resolve(shard.perform(() => ({ records: many, response: 7 }), reject))
    assert.equal(await scheduler.complete(split), 7)
    assert.ok(log.appends > 1)
  })

  it('has the same state after a restart', async () => {
    const { scheduler, log, load, add, shard, read, partition, clock } = setUp()
    await load()
    for (let i = 0; i < 300; i++) await scheduler.complete(add(`c${i % 7}`))
    const before = new Map(shard.state!.values)
    shard.resign()
    const next = new MemoryLog(partition, 2, clock)
    assert.ok(log.leaderEpoch < next.leaderEpoch)
    shard.lead(next)
    await scheduler.runUntil(() => shard.phase === 'active', 1000)
    assert.deepEqual(shard.state!.values, before)
    assert.equal(await scheduler.complete(read('c0')), before.get('c0'))
  })

  it('skips unknown records', async () => {
    const { partition, load, shard } = setUp()
    const alien = { timestampMs: 0, key: Buffer.from('alien'), value: null }
    const keyless = { timestampMs: 0, key: null, value: Buffer.from('x') }
    const known = { timestampMs: 0, key: Buffer.from('a'), value: Buffer.from('5') }
    partition.batches.push(encodeBatch([alien, keyless, known]))
    partition.highWatermark = 3
    await load()
    assert.deepEqual([...shard.state!.values], [['a', 5]])
  })

  it('is not active before all that it has loaded is replicated', async () => {
    const { scheduler, log, shard, partition } = setUp()
    const record = { timestampMs: 0, key: Buffer.from('a'), value: Buffer.from('5') }
    partition.batches.push(encodeBatch([record]))
    log.hold()
    shard.lead(log)
    await scheduler.runFor(10_000)
    assert.equal(shard.phase, 'loading')
    log.release()
    await scheduler.runUntil(() => shard.phase === 'active', 1000)
  })

  it('makes reads wait for the writes that they see', async () => {
    const { scheduler, log, load, add, read } = setUp()
    await load()
    log.hold()
    const written = add('a')
    const seen = read('a')
    let isSeen = false
    void seen.then(() => {
      isSeen = true
    })
    await scheduler.runFor(1000)
    assert.equal(isSeen, false)
    log.release()
    assert.equal(await scheduler.complete(seen), 1)
    assert.equal(await scheduler.complete(written), 1)
  })

  it('returns COORDINATOR_NOT_AVAILABLE on a replication timeout, but keeps state', async () => {
    const { scheduler, log, load, add, read, shard } = setUp()
    await load()
    log.hold()
    const startedMs = scheduler.nowMs
    assert.equal(await scheduler.complete(add('a')), reject(15))
    assert.ok(scheduler.nowMs - startedMs >= 5000)
    assert.equal(await read('a'), reject(15), 'reads do not wait forever either')
    log.release()
    await scheduler.runFor(10)
    assert.equal(await scheduler.complete(read('a')), 1)
    assert.equal(shard.phase, 'active')
  })

  it('changes nothing when the log rejects the write in advance', async () => {
    const { load, add, log, shard, probe } = setUp()
    await load()
    log.appendErrorCode = 19
    assert.equal(await add('a'), reject(15))
    log.appendErrorCode = 56
    assert.equal(await add('a'), reject(16))
    log.appendErrorCode = 0
    assert.equal(shard.state!.values.size, 0)
    assert.equal(shard.phase, 'active')
    assert.equal(probe.appendsFailed, 2)
  })

  it('reloads when the append of replayed records fails', async () => {
    const { scheduler, load, add, log, shard, read } = setUp()
    await load()
    assert.equal(await scheduler.complete(add('a')), 1)
    const old = shard.state!
    log.nextAppendError = 56
    const lost = [add('a'), add('a')]
    assert.equal(old.values.get('a'), 3)
    assert.deepEqual(await scheduler.complete(Promise.all(lost)), [reject(16), reject(16)])
    assert.equal(old.deactivatedWith, 16)
    assert.equal(await add('a'), reject(14))
    await scheduler.runUntil(() => shard.phase === 'active', 1000)
    assert.equal(await scheduler.complete(read('a')), 1)
  })

  it('reloads when records are lost before they are replicated', async () => {
    const { scheduler, load, add, log, shard, read } = setUp()
    await load()
    await scheduler.complete(add('a'))
    log.hold()
    const lost = add('a')
    await scheduler.runFor(10)
    log.lose(56)
    assert.equal(await scheduler.complete(lost), reject(16))
    log.release()
    await scheduler.runUntil(() => shard.phase === 'active', 1000)
    assert.equal(await scheduler.complete(read('a')), 1)
  })

  it('backs off between reloads', async () => {
    const { scheduler, load, add, log, shard } = setUp()
    await load()
    const waitsMs: number[] = []
    for (let i = 0; i < 8; i++) {
      log.nextAppendError = 56
      const startedMs = scheduler.nowMs
      await scheduler.complete(add('a'))
      await scheduler.runUntil(() => shard.phase === 'active', 10_000)
      waitsMs.push(Math.floor((scheduler.nowMs - startedMs) / 100) * 100)
    }
    assert.deepEqual(waitsMs, [100, 200, 400, 800, 1600, 3200, 5000, 5000])
  })

  it('unloads when it loses leadership', async () => {
    const { scheduler, load, add, log, shard } = setUp()
    await load()
    log.hold()
    const lost = add('a')
    await scheduler.runFor(1)
    log.depose()
    assert.equal(await scheduler.complete(lost), reject(16))
    assert.equal(shard.phase, 'unloaded')
    shard.resign()
    await scheduler.runFor(10_000)
    assert.equal(shard.phase, 'unloaded')
  })

  it('ignores an older epoch, and the same one twice', async () => {
    const { load, shard, partition, clock } = setUp()
    await load()
    const state = shard.state
    shard.lead(new MemoryLog(partition, 0, clock))
    shard.lead(new MemoryLog(partition, 1, clock))
    assert.equal(shard.state, state)
  })

  it('counts no failure when the leader changes during a load', async () => {
    const { scheduler, log, shard, probe, partition } = setUp()
    const record = { timestampMs: 0, key: Buffer.from('a'), value: Buffer.from('5') }
    partition.batches.push(encodeBatch([record]))
    log.whenReplicated = (_offset, callback) => callback(NOT_LEADER_OR_FOLLOWER)
    shard.lead(log)
    await scheduler.runUntil(() => shard.phase === 'failed', 1000)
    assert.deepEqual([shard.phase, probe.loadsFailed], ['failed', 0])
  })

  it('reports no lost records when the leader changes during a write', async () => {
    const warnings: string[] = []
    const warn = (message: string) => warnings.push(message)
    const { scheduler, log, load, add } = setUp(Object.create(SILENT, { warn: { value: warn } }))
    await load()
    log.whenReplicated = (_offset, callback) => callback(NOT_LEADER_OR_FOLLOWER)
    assert.equal(await scheduler.complete(add('a')), reject(16))
    assert.deepEqual(warnings, [])
  })

  it('logs an error and retries when its log cannot be read', async () => {
    const { scheduler, log, shard, probe, partition } = setUp()
    const record = { timestampMs: 0, key: Buffer.from('a'), value: Buffer.from('5') }
    partition.batches.push(encodeBatch([record]))
    partition.highWatermark = 1
    const read = log.read.bind(log)
    let fails = 2
    log.read = (offset, limit) =>
      fails-- > 0 ? Promise.reject(new Error('EIO')) : read(offset, limit)
    shard.lead(log)
    await scheduler.runUntil(() => shard.phase === 'failed', 1000)
    assert.equal(shard.errorCode, 16)
    await scheduler.runUntil(() => shard.phase === 'active', 1000)
    assert.equal(probe.loadsFailed, 2)
    assert.equal(shard.state!.values.get('a'), 5)
  })

  it('applies a decision without replay only once its records are persisted', async () => {
    const { scheduler, load, shard, log } = setUp()
    await load()
    const settled: number[] = []
    const change = () => ({
      records: [['soft', 1] as [string, number]],
      response: undefined,
      isReplayed: false,
      settled: (error: number) => {
        settled.push(error)
        return UNCHANGED
      },
    })
    shard.change(change, () => assert.fail('active'))
    await scheduler.runFor(0)
    assert.deepEqual(settled, [])
    await scheduler.runFor(10)
    assert.deepEqual(settled, [0])
    assert.equal(shard.state!.values.has('soft'), false)
    const { state } = shard
    log.nextAppendError = 56
    shard.change(change, () => assert.fail('active'))
    await scheduler.runFor(10)
    assert.deepEqual(settled, [0, 16])
    assert.equal(shard.state, state, 'nothing was replayed, so nothing is lost')
  })

  it('defers operations that arrive while it loads', async () => {
    const { scheduler, load, shard, log, read } = setUp()
    shard.lead(log)
    shard.defer((state) => ({ ...state.add('later'), response: undefined }))
    await load()
    assert.equal(await scheduler.complete(read('later')), 1)
  })
})
