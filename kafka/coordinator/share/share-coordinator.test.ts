import assert from 'node:assert/strict'
import { SILENT } from '../../../base/logger.ts'
import { SimClock } from '../../../base/sim/clock.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { Turn } from '../../../base/turn.ts'
import { lastOffsetAt, recordCountAt } from '../../../base/wire/batch/batch-layout.ts'
import { NONE, NOT_ENOUGH_REPLICAS } from '../../../base/wire/errors.ts'
import { MemoryLog, MemoryPartition } from '../testing/memory-log.ts'
import { Timers } from '../timers.ts'
import { ShareProbe } from './leader/probe.ts'
import { DELETE, INITIALIZE, operation, type StateOperation } from './operations.ts'
import { OutcomeWatches } from './queue/outcome-watches.ts'
import { QueuePartition } from './queue/queue-partition.ts'
import type { QueueReplica } from './queue/step-log.ts'
import { ShareCoordinator } from './share-coordinator.ts'

const topicId = 'BHJLm_MOSfSN-ix-hyUAjw'
const PRUNE_MS = 500
const STATES = 300
const keyOf = (group: number) => ({ groupId: `g${group}`, topicId, partition: 0 })

/** Starts a coordinator of one shard, with one state for each of `STATES` groups. */
async function setUp() {
  const scheduler = new Scheduler()
  const clock = new SimClock(scheduler)
  const partition = new MemoryPartition()
  const topics = new Set([topicId])
  const coordinator = new ShareCoordinator({
    clock,
    turn: new Turn(clock),
    logger: SILENT,
    stateTopic: { partitionCount: () => 1 },
    options: { updatesPerSnapshot: 500, pruneIntervalMs: PRUNE_MS, writeTimeoutMs: 100 },
    hasTopic: (id) => topics.has(id),
  })
  const deleteBefore = (offset: number) => {
    while (lastOffsetAt(partition.batches[0]!, 0) < offset) partition.batches.shift()
  }
  const lead = async (epoch: number) => {
    const log = Object.assign(new MemoryLog(partition, epoch, clock), { deleteBefore })
    coordinator.onLeadership(0, log)
    await scheduler.runUntil(() => coordinator.phase(0) === 'active', 1000)
    return log
  }
  const log = await lead(0)
  const perform = async (one: StateOperation) => coordinator.perform(one)
  const create = (_: unknown, group: number) =>
    perform(operation(INITIALIZE, keyOf(group), { startOffset: group }))
  await scheduler.complete(Promise.all(Array.from({ length: STATES }, create)))
  const sizes = () => partition.batches.map((batch) => recordCountAt(batch, 0))
  const positions = () => scheduler.complete(coordinator.positions(0))
  return { scheduler, clock, coordinator, topics, log, lead, perform, sizes, positions }
}

describe('kafka/coordinator/share/share-coordinator', () => {
  it('prunes in portions, and loses no state wherever that is interrupted', async () => {
    for (let portions = 1; portions <= 5; portions++) {
      const { scheduler, log, lead, sizes, positions } = await setUp()
      const before = await positions()
      await scheduler.runUntil(() => log.appends > portions, 2 * PRUNE_MS)
      log.depose()
      await lead(1)
      assert.deepEqual(await positions(), before)
      await scheduler.runFor(2 * PRUNE_MS)
      assert.deepEqual(sizes(), [64, 64, 64, 64, 44])
      await lead(2)
      assert.deepEqual(await positions(), before)
    }
  })

  it('repeats a pruning whose write was rejected, and then leaves an idle log alone', async () => {
    const { scheduler, log, sizes } = await setUp()
    await scheduler.runUntil(() => log.appends > 1, 2 * PRUNE_MS)
    log.appendErrorCode = NOT_ENOUGH_REPLICAS
    await scheduler.runFor(2 * PRUNE_MS)
    assert.deepEqual(sizes(), [STATES, 64])
    log.appendErrorCode = NONE
    await scheduler.runFor(5 * PRUNE_MS)
    assert.deepEqual([sizes().length, log.appends], [5, 7])
  })

  it('deletes the states of a deleted topic in portions', async () => {
    const { scheduler, coordinator, topics, sizes, positions } = await setUp()
    topics.clear()
    coordinator.onTopicsDeleted()
    await scheduler.runFor(100)
    assert.deepEqual(sizes(), [STATES, 64, 64, 64, 64, 44])
    assert.deepEqual(await positions(), [])
  })

  it('is no longer asked about a deleted group that once read a queue', async () => {
    const { scheduler, clock, perform } = await setUp()
    const asked = new Set<string>()
    const readers = ['g1', 'g2']
    const offsets = { earliestOffset: 0, highWatermark: 0, logEndOffset: 0 }
    const reads = { checkReader: () => NONE }
    const queue = new QueuePartition({
      clock,
      timers: new Timers(clock),
      logger: SILENT,
      probe: new ShareProbe(),
      states: {
        perform(one) {
          asked.add(one.groupId)
          return perform(one)
        },
      },
      replica: {
        topic: 'jobs',
        topicId,
        index: 0,
        reads,
        writes: {},
        ...offsets,
      } as unknown as QueueReplica,
      watches: new OutcomeWatches(clock, new Timers(clock)),
      mayEndJobs: () => true,
      shares: () => new Map(),
      upkeepMs: 10,
      settings: () => ({
        isEnabled: true,
        keepsJobs: true,
        indexedJobsMax: 1,
        holdBytesMax: 1,
        groups: [],
      }),
      isRunning: async () => true,
      readers: () => readers.splice(0),
      onDoubt: assert.fail,
    })
    await scheduler.runFor(50)
    await scheduler.complete(perform(operation(DELETE, keyOf(1), { stateEpoch: 0 })))
    await scheduler.runFor(50)
    asked.clear()
    await scheduler.runFor(50)
    assert.deepEqual([...asked], ['jobs', 'g2'])
    queue.close()
  })
})
