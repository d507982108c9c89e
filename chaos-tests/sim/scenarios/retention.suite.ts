/** Retention counts from a record's first append, whatever happens to the record afterwards. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { alterReplicaLogDirs } from '../../../base/wire/messages/34-alter-replica-log-dirs.ts'
import { BackedUp, topicOf } from './backed-up-cluster.ts'

const TOPIC = 'history'
const BACKFILL_AGE_MS = 8 * 86_400_000
const RETENTION_MS = 100_000
/** The time between two records, and between the last one and the event. */
const PAUSE_MS = 30_000
/** One checkpoint dates a record, and another one deletes it. */
const LATE_MS = 12_000
const SETTINGS = { 'log.retention.check.interval.ms': '1000', 'log.dirs': '/data,/more' }

const POLICIES = {
  plain: {},
  compacted: { 'cleanup.policy': 'compact,delete', 'min.cleanable.dirty.ratio': '0' },
  tiered: { 'remote.storage.enable': 'true', 'local.retention.ms': '1000' },
}

const leaderOf = (one: BackedUp) => one.replicas(TOPIC).find(({ isLeader }) => isLeader)!

async function restart(one: BackedUp): Promise<void> {
  one.all.kill(1, 2, 3)
  await one.all.start(1, 2, 3)
}

/** Each event ends with a restart, so that only the saved times remain. */
const EVENTS: Record<string, (one: BackedUp) => Promise<unknown>> = {
  'a restart': async () => {},
  'a reassignment': (one) => one.all.moved(TOPIC, [3]),
  async 'a restore'(one) {
    const { id } = await one.wait(one.admin.createBackup())
    await one.wait(one.admin.deleteTopics([TOPIC]))
    await one.runFor(500)
    await one.wait(one.admin.restoreBackup({ id }))
    await one.all.moved(TOPIC, [one.all.partition(TOPIC)!.replicas[1]!])
  },
  async 'a move to another directory'(one) {
    await one.all.moved(TOPIC, [1])
    const path = leaderOf(one).log.directory.startsWith('/more') ? '/data' : '/more'
    const dirs = [{ path, topics: [{ name: TOPIC, partitions: [0] }] }]
    await one.all.withClient(async (client) => {
      await client.metadata([TOPIC])
      await client.request(1, alterReplicaLogDirs, { dirs })
    })
    await one.all.until('the log has moved', () => leaderOf(one)?.log.directory.startsWith(path))
  },
  async 'a repair'(one) {
    const { log } = leaderOf(one)
    const { disk } = one.all.node(1).host
    for (const { name, sizeBytes } of log.reader.segmentFiles()) {
      if (sizeBytes > 0) disk.flip(`${log.directory}/${name}`, sizeBytes - 2)
    }
    log.integrity.suspectRange({ fromOffset: log.logStartOffset, toOffset: log.logEndOffset })
    await one.runFor(3000)
    await one.all.moved(TOPIC, [1])
  },
}

describe('chaos-tests/sim: retention', () => {
  const cases = Object.entries(POLICIES).flatMap((policy) =>
    Object.entries(EVENTS).map((event) => [...policy, ...event] as const),
  )
  for (const [policy, configs, event, happen] of cases) {
    for (const seed of seeds(1)) {
      it(`keeps a ${policy} backfill for retention.ms across ${event} (seed ${seed})`, () =>
        BackedUp.play(
          `retention ${seed}`,
          async (one) => {
            const { all } = one
            const random = new SimRandom(`${policy} ${event} ${seed}`)
            await all.make(TOPIC, [1, 2])
            const settings = { ...configs, 'retention.ms': `${RETENTION_MS}` }
            await one.wait(one.admin.alterConfigs({ topic: TOPIC }, settings))
            const timestampMs = all.node(1).host.world.clock.nowMs() - BACKFILL_AGE_MS
            const sentMs: number[] = []
            for (const value of ['a', 'b']) {
              sentMs.push(all.cluster.nowMs)
              await one.wait(one.client.send(topicOf(TOPIC), { key: value, value, timestampMs }))
              await one.runFor(PAUSE_MS - random.below(5000))
            }
            await happen(one)
            await one.runFor(6000)
            await restart(one)
            const valuesAt = async (atMs: number) => {
              assert.ok(all.cluster.nowMs < atMs, 'the event took too long')
              await one.runFor(atMs - all.cluster.nowMs)
              return (await one.values(TOPIC)).join('')
            }
            const found: string[] = []
            for (const atMs of sentMs) {
              found.push(await valuesAt(atMs + RETENTION_MS - 500))
              found.push(await valuesAt(atMs + RETENTION_MS + LATE_MS))
            }
            assert.deepEqual(found, ['ab', 'b', 'b', ''])
          },
          SETTINGS,
        ))
    }
  }
})
