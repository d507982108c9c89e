/** Resets groups of Java and librdkafka consumers as the console does, and lets them read on. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { until } from '../../base/testing/until.ts'
import { type ApiCluster, startApiCluster } from '../../http/testing/api-cluster.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { QUICK_START } from '../rig/java-program.ts'
import { JAVA } from '../rig/jdk.ts'
import { orSkip, prepareKafkaLibs, preparePython, run } from '../rig/toolchains.ts'

interface Reading {
  readonly broker: string
  readonly topic: string
  readonly protocol: string
  readonly count: number
}

/** Starts at the end of a partition without an offset, and commits only what it has read. */
const PYTHON = `
import sys
from confluent_kafka import Consumer
broker, topic, protocol, count = sys.argv[1:]
consumer = Consumer({'bootstrap.servers': broker, 'group.id': topic, 'group.protocol': protocol})
consumer.subscribe([topic])
for record in consumer.consume(int(count), 60): print(record.value().decode())
consumer.close()
`

const CLIENTS = {
  async Java(test: Mocha.Context, { broker, topic, protocol, count }: Reading) {
    const jars = join(await orSkip(test, prepareKafkaLibs()), '*')
    return run(JAVA, [
      ...[...QUICK_START, '-cp', jars, 'org.apache.kafka.tools.consumer.ConsoleConsumer'],
      ...['--bootstrap-server', broker, '--topic', topic, '--group', topic],
      ...['--command-property', `group.protocol=${protocol}`],
      ...['--max-messages', String(count), '--timeout-ms', '60000'],
    ])
  },
  async librdkafka(test: Mocha.Context, { broker, topic, protocol, count }: Reading) {
    const python = await orSkip(test, preparePython())
    return run(python, ['-c', PYTHON, broker, topic, protocol, String(count)])
  },
}

describe('tools/compat: an offset reset over HTTP', function () {
  this.timeout(900_000)
  let cluster: ApiCluster
  before(async () => {
    cluster = await startApiCluster(1)
  })
  after(() => cluster.stop())

  for (const [client, consume] of Object.entries(CLIENTS)) {
    for (const protocol of ['classic', 'consumer']) {
      it(`moves all partitions of a ${client} group (${protocol} protocol)`, async function () {
        const { api, node } = cluster.nodes[0]!
        const topic = `${client}-${protocol}`
        const group = topic
        await api.call('createTopic', { topic, partitionCount: 3 })
        const startMs = Date.now() - 60_000
        const records = Array.from({ length: 30 }, (_, at) => {
          return { partition: at % 3, timestampMs: startMs + at, value: Buffer.from(`${at}`) }
        })
        await new Producer(cluster.client()).send(topic, records)
        const read = async (count: number) => {
          const broker = `127.0.0.1:${node.endpoints[0]!.port}`
          const { stdout, stderr } = await consume(this, { broker, topic, protocol, count })
          const values = (stdout.match(/^\d+$/gm) ?? []).map(Number).sort((a, b) => a - b)
          assert.equal(values.length, count, stderr)
          return values
        }
        await api.call('resetOffsets', { group, topic, partitions: [0], to: 'earliest' })
        await read(10)
        await until(
          'it has left',
          async () => (await api.call('group', { group })).memberCount === 0,
        )
        const reset = { group, to: 'timestamp', value: String(startMs + 9) } as const
        const { plan } = await api.call('resetOffsets', { ...reset, dryRun: true })
        await api.call('resetOffsets', { ...reset, plan })
        assert.deepEqual(
          await read(21),
          Array.from({ length: 21 }, (_, at) => 9 + at),
        )
      })
    }
  }
})
