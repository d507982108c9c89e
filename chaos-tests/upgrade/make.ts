/**
 * Creates the upgrade fixture for the current code, or for one of `RELEASES`. The release script
 * runs it.
 *
 *   node chaos-tests/upgrade/make.ts FILE [RELEASE]
 */

import { createTopics } from '../../base/wire/messages/19-create-topics.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { check } from '../../libraries/client/errors.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { GroupMember } from '../../libraries/client/group-member.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { VERSION } from '../../node/version.ts'
import { CURRENT_FORMAT, RELEASES, type Release } from '../../tools/rig/releases.ts'
import { prepareRelease } from '../../tools/rig/toolchains.ts'
import { contentsOf, fill, firstUserFor } from './contents.ts'
import { Tap } from './exchange.ts'
import { type Fixture, readFiles, writeFixture } from './fixture.ts'
import { fillLevelFive } from './level-five.ts'
import { fillLevelSeven } from './level-seven.ts'
import { fillLevelSix } from './level-six.ts'
import { clientOf, prepareNode } from './node.ts'
import { fillServices } from './services.ts'

const TIMEOUT_MS = 10_000
const PARTITIONS = 2
const RECORDS = 20
const COMMITTED = 7

async function makeTopics(cluster: Cluster): Promise<void> {
  const controller = await cluster.controller()
  const topic = (name: string, configs: { name: string; value: string }[]) => {
    return { name, numPartitions: PARTITIONS, replicationFactor: 1, assignments: [], configs }
  }
  const topics = [
    topic('orders', []),
    topic('users', [{ name: 'cleanup.policy', value: 'compact' }]),
  ]
  const request = { topics, timeoutMs: TIMEOUT_MS, validateOnly: false }
  const response = await controller.request(createTopics, request, TIMEOUT_MS)
  for (const { name, errorCode } of response.topics) check(errorCode, name)
}

/** Produces records with each codec, using a separate idempotent producer for each. */
async function produce(cluster: Cluster): Promise<void> {
  for (const compression of ['none', 'gzip', 'snappy', 'lz4'] as const) {
    const producer = new Producer(cluster, { compression })
    const records = Array.from({ length: RECORDS }, (_, at) => ({
      key: Buffer.from(`key-${at % 5}`),
      value: Buffer.from(`${compression} ${at} ${'.'.repeat(at)}`),
      headers: [{ key: 'codec', value: Buffer.from(compression) }],
      partition: at % PARTITIONS,
    }))
    await producer.send('orders', records)
    await producer.send('users', records)
  }
}

async function commit(cluster: Cluster): Promise<void> {
  const member = new GroupMember(cluster, { group: 'readers', topics: ['orders'] })
  await member.join()
  await member.commit([{ topic: 'orders', partition: 0, offset: COMMITTED }])
  await member.close()
}

/** Sends the read requests to be replayed: metadata, offsets, records and committed offsets. */
async function read(cluster: Cluster): Promise<void> {
  const consumer = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 100 })
  for (const topic of ['orders', 'users']) {
    for (let partition = 0; partition < PARTITIONS; partition++) {
      await consumer.offset(topic, partition, 'earliest')
      await consumer.offset(topic, partition, 'latest')
      await consumer.assign([{ topic, partition }])
      await consumer.poll()
    }
  }
  const member = new GroupMember(cluster, { group: 'readers', topics: ['orders'] })
  await member.committed(await member.join())
  await member.close()
}

async function make(release: Release | undefined): Promise<Fixture> {
  const format = release?.format ?? CURRENT_FORMAT
  const tap = new Tap()
  await tap.listen()
  const properties = {
    ...firstUserFor(format),
    'advertised.listeners': `PLAINTEXT://127.0.0.1:${tap.port}`,
    'log.retention.check.interval.ms': '200',
  }
  const program = release && (await prepareRelease(release.commit))
  const node = await prepareNode(format, properties, program)
  const { server } = node
  tap.targetPort = server.ports.kafka
  try {
    await server.start()
    await fill(server.bootstrap, format)
    if (format >= 4) await fillServices(node)
    if (format >= 5) await fillLevelFive(node, format)
    if (format >= 6) await fillLevelSix(node)
    if (format >= 7) await fillLevelSeven(node)
    const writer = clientOf(tap.port)
    await makeTopics(writer)
    tap.isKeeping = true
    await produce(writer)
    tap.isKeeping = false
    await commit(writer)
    await writer.close()
    tap.isKeeping = true
    const reader = clientOf(tap.port)
    await read(reader)
    await reader.close()
    tap.isKeeping = false
    const contents = await contentsOf(server.bootstrap, format)
    await server.kill()
    const killed = readFiles(server.dataDirectory)
    await server.start()
    await server.stop()
    const clean = readFiles(server.dataDirectory)
    const { exchanges } = tap
    const store = readFiles(node.store)
    return { release: release?.name ?? VERSION, format, clean, killed, store, exchanges, contents }
  } finally {
    await server.remove()
    await tap.close()
  }
}

const [file, name] = process.argv.slice(2)
const release = RELEASES.find((one) => one.name === name)
if (file === undefined || (name !== undefined && release === undefined)) {
  const names = RELEASES.map((one) => one.name).join('|')
  process.stderr.write(`usage: node chaos-tests/upgrade/make.ts FILE [${names}]\n`)
  process.exit(2)
}
writeFixture(await make(release), file)
