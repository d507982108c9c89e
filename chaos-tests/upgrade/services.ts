/**
 * Stores and checks what format 4 adds: a schema, a tiered topic, a backup and a queue's timers. No
 * check depends on the date, so the fixture outlives the delay of its job.
 */
import assert from 'node:assert/strict'
import { until } from '../../base/testing/until.ts'
import { type Client, connect, string, topic } from '../../libraries/client/client.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { queue } from '../../libraries/queue/queue.ts'
import { avro, type NamedSchema, schemaRegistry } from '../../libraries/schemas/schemas.ts'
import { runCommand } from '../../tools/rig/command.ts'
import { clientOf, type FixtureNode } from './node.ts'

type ServiceNode = Pick<FixtureNode, 'server' | 'registryUrl'>

interface Parcel {
  readonly grams: number
}

const PARCEL = { type: 'record', name: 'Parcel', fields: [{ name: 'grams', type: 'int' }] }
const PARCELS: readonly Parcel[] = [{ grams: 120 }, { grams: 4500 }]
export const NEW_YEAR = { cron: '0 8 1 1 *', timeZone: 'Europe/Prague' }
/** The timestamp with which ListOffsets asks for the first offset on the node's disk. */
const EARLIEST_LOCAL = -4
/** On an overloaded machine, nodes get fenced and a partition may have no leader for a while. */
const LEADER_LIMIT_MS = 90_000
export const quiet = { handleSignals: false, log: () => {} }

async function parcelsOf({ registryUrl }: ServiceNode, options: NamedSchema = { version: 1 }) {
  const registry = schemaRegistry({ url: registryUrl })
  const register = 'schema' in options
  const value = await avro<Parcel>(registry, { subject: 'parcels-value', register, ...options })
  return topic('parcels', { value })
}

export const queueOf = (node: ServiceNode, name: string) =>
  queue(name, string, { brokers: node.server.bootstrap, partitions: 1, ...quiet })

async function firstLocalOffset({ server }: ServiceNode): Promise<number> {
  const cluster = clientOf(server.ports.kafka)
  const consumer = new Fetcher(cluster, { startAt: 'earliest', retryTimeoutMs: LEADER_LIMIT_MS })
  return await consumer.offset('parcels', 0, EARLIEST_LOCAL).finally(() => cluster.close())
}

export async function command({ server }: ServiceNode, ...words: string[]): Promise<string> {
  const { code, output } = await runCommand([...words, '-b', server.bootstrap])
  assert.equal(code, 0, output)
  return output
}

async function expectParcels(node: ServiceNode, client: Client): Promise<void> {
  const values = []
  for await (const { value } of client.read(await parcelsOf(node), { until: 'latest' }))
    values.push(value)
  assert.deepEqual(values, PARCELS)
}

/** The node must check retention often, or the records stay on its disk for minutes. */
export async function fillServices(node: ServiceNode): Promise<void> {
  await using client = await connect({ brokers: node.server.bootstrap, ...quiet })
  const parcels = await parcelsOf(node, { schema: PARCEL })
  const configs = { 'remote.storage.enable': true, 'retention.ms': -1, 'local.retention.ms': 1 }
  await client.admin.createTopics([parcels], { partitions: 1, configs })
  for (const value of PARCELS) await client.send(parcels, { value })
  await until('only the tier has the records', async () => {
    return (await firstLocalOffset(node)) === PARCELS.length
  })
  await using reminders = queueOf(node, 'reminders')
  await reminders.add('renew', { id: 'ann', delay: '366d' })
  await reminders.schedule('greeting', NEW_YEAR, 'greet')
  await reminders.pause()
  await command(node, 'backup', 'create')
}

export async function expectServices(node: ServiceNode): Promise<void> {
  await using client = await connect({ brokers: node.server.bootstrap, ...quiet })
  assert.equal(await firstLocalOffset(node), PARCELS.length)
  await expectParcels(node, client)
  await using reminders = queueOf(node, 'reminders')
  assert.equal((await reminders.add('again', { id: 'ann' })).isDuplicate, true)
  const schedules = (await reminders.schedules()).map(({ next: _, ...rest }) => rest)
  assert.deepEqual(schedules, [{ name: 'greeting', ...NEW_YEAR }])
  assert.equal(await reminders.isPaused(), true)
  await command(node, 'backup', 'verify')
}

/** Tiers a record and takes a backup, whichever releases the leader and the controller run. */
export async function expectUploads(node: ServiceNode, name: string): Promise<void> {
  await using client = await connect({ brokers: node.server.bootstrap, ...quiet })
  const tiered = topic(name, { value: string })
  const configs = { 'remote.storage.enable': true, 'local.retention.ms': 1 }
  await client.admin.createTopics([tiered], { partitions: 3, configs })
  await client.send(
    tiered,
    [0, 1, 2].map((partition) => ({ partition, value: name })),
  )
  await command(node, 'backup', 'create')
  const { output } = await runCommand(['cluster', 'health', '-b', node.server.bootstrap])
  assert.doesNotMatch(output, /object-store|damaged/)
}

/** Deletes the tiered topic, and restores it from the backup. */
export async function expectRestore(node: ServiceNode): Promise<void> {
  await using client = await connect({ brokers: node.server.bootstrap, ...quiet })
  await client.admin.deleteTopics(['parcels'])
  // The cluster has users, and also a listener without authentication.
  await command(node, 'backup', 'restore', '--topic', 'parcels', '--yes', '--allow-open')
  await expectParcels(node, client)
}
