/**
 * Compares a simulated node whose tier has one object with one whose tier has a million. The
 * manifest is real, and the objects of records that it lists are not written.
 */
import assert from 'node:assert/strict'
import { localStoreSettings } from '../../kafka/config/object-store.ts'
import { encodeRecord } from '../../kafka/metadata/image/records.ts'
import { snapshotRecords } from '../../kafka/metadata/image/snapshot-records.ts'
import { alterConfigs } from '../../libraries/client/admin/configs.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { historyOf, newName, tierDirectory } from '../../storage/tier/format.ts'
import { StoredLog } from '../../storage/tier/stored-log.ts'
import { Operated } from '../sim/scenarios/operated-cluster.ts'

const TOPIC = 'history'
const STARTS = 9

async function costOfObjects(count: number) {
  const cost = { metadataBytes: 0, startCpuMs: 0 }
  const scenario = async (all: Operated) => {
    await all.make(TOPIC, [1])
    const configs = { 'remote.storage.enable': 'true', 'retention.ms': '-1' }
    await all.withClient((one) => alterConfigs(remoteRequests(one), { topic: TOPIC }, configs))
    await all.until('there is a pointer', () => all.partition(TOPIC)?.tier !== undefined)
    await all.ask(fill(all, count))
    for (const record of snapshotRecords(all.image!)) {
      cost.metadataBytes += encodeRecord(record).length
    }
    const timesMs: number[] = []
    while (timesMs.length < STARTS) {
      all.kill(1)
      const before = process.cpuUsage()
      await all.start(1)
      const { user, system } = process.cpuUsage(before)
      timesMs.push((user + system) / 1000)
    }
    cost.startCpuMs = Math.min(...timesMs)
  }
  const settingsOf = () => localStoreSettings('store')
  await Operated.play('objects', scenario, { nodes: 1, voterIds: [1], settingsOf })
  return cost
}

async function fill(all: Operated, count: number): Promise<void> {
  const { tier, partitions } = all.node(1).running!
  const { bucket, clusterId } = tier!
  const { term } = tier!.ledOf(partitions.find(TOPIC, 0)!)!
  const { version } = term.pointer()!
  const writer = { leaderEpoch: term.leaderEpoch, version, history: historyOf('') }
  const added = Array.from({ length: count }, (_, offset) => {
    const extent = { startOffset: offset, endOffset: offset + 1, sizeBytes: 1, maxTimestampMs: 0 }
    return { span: { ...extent, name: newName(offset, writer, bucket.random) }, epochs: [] }
  })
  const stored = new StoredLog(bucket, tierDirectory(clusterId, term.topicId, 0), '')
  const range = await stored.rewrite({ writer, earliestOffset: 0, added })
  await term.propose({ earliestOffset: 0, replacement: { version, range } })
}

describe('chaos-tests/aged: a tier with a million objects', () => {
  it('costs as much metadata and start time as a tier with one', async () => {
    await costOfObjects(1) // This warms up the JIT compiler.
    const [many, one] = [await costOfObjects(1_000_000), await costOfObjects(1)]
    const shown = JSON.stringify({ many, one })
    process.stdout.write(`${shown}\n`)
    assert.ok(many.metadataBytes < 1.1 * one.metadataBytes, shown)
    assert.ok(many.startCpuMs < 3 * one.startCpuMs, shown)
  })
})
