/**
 * Stores and checks what format 5 adds: a mirror, a topic that was restored under another name, a
 * subject name strategy and a schedule with a job ID. Any node with a store also writes its claim.
 */
import assert from 'node:assert/strict'
import { bytes, connect, string, topic } from '../../libraries/client/client.ts'
import { prepareServer } from '../../tools/rig/processes.ts'
import type { FixtureNode } from './node.ts'
import { command, NEW_YEAR, queueOf, quiet } from './services.ts'

const moved = topic('moved', { value: string })
const STRATEGY = 'confluent.value.subject.name.strategy'
const BY_RECORD = 'io.confluent.kafka.serializers.subject.TopicRecordNameStrategy'

/** The mirror is promoted, so that a later node does not look for its source. */
async function fillMirror(node: FixtureNode): Promise<void> {
  const source = await prepareServer({ peer: 'odradek' })
  try {
    await source.start()
    await using client = await connect({ brokers: source.bootstrap, ...quiet })
    await client.admin.createTopics([moved], { partitions: 1, configs: { 'retention.ms': -1 } })
    for (const value of ['first', 'second']) await client.send(moved, { value })
    await command(node, 'mirror', 'create', source.bootstrap, '--yes')
    await command(node, 'mirror', 'promote', '--yes')
  } finally {
    await source.remove()
  }
}

/** Call this after `fillServices`, whose backup it restores. */
export async function fillLevelFive(node: FixtureNode, format: number): Promise<void> {
  await fillMirror(node)
  const restored = ['--topic', 'parcels', '--as', 'returns', '--config', `${STRATEGY}=${BY_RECORD}`]
  // The cluster has users, and also a listener without authentication.
  if (format >= 7) restored.push('--allow-open')
  await command(node, 'backup', 'restore', ...restored, '--yes')
  await using reports = queueOf(node, 'reports')
  await reports.schedule('yearly', { ...NEW_YEAR, id: 'report' }, 'write')
}

export async function expectLevelFive(node: FixtureNode): Promise<void> {
  await using client = await connect({ brokers: node.server.bootstrap, ...quiet })
  const offsetsOf = async (name: string) => {
    const offsets = []
    for await (const { offset } of client.read(topic(name, { value: bytes }), { until: 'latest' }))
      offsets.push(offset)
    return offsets
  }
  assert.deepEqual(
    [await offsetsOf(moved.name), await offsetsOf('returns')],
    [
      [0, 1],
      [0, 1],
    ],
  )
  assert.equal((await client.send(moved, { value: 'third' })).offset, 2)
  assert.equal(
    (await client.admin.describeConfigs({ topic: 'returns' }))[STRATEGY]?.value,
    BY_RECORD,
  )
  assert.match(await command(node, 'mirror', 'status'), /moved.*promoted/)
  await using reports = queueOf(node, 'reports')
  assert.deepEqual(
    (await reports.schedules()).map(({ name }) => name),
    ['yearly'],
  )
}
