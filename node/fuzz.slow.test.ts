/**
 * Sends well-formed but senseless requests to a whole node, using existing names and IDs in any
 * order on several connections. Each request gets a response or closes its own connection, and the
 * node must still accept records at the end. Set FUZZ_MINUTES=10 for a long run.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SILENT } from '../base/logger.ts'
import { realClock } from '../base/real/clock.ts'
import { realWorld } from '../base/real/world.ts'
import { SimRandom } from '../base/sim/random.ts'
import { SEED } from '../base/testing/test-run.ts'
import { encodeBatch } from '../base/wire/batch/records.ts'
import { registry } from '../kafka/api/registry.ts'
import { Fuzzer } from '../kafka/api/testing/fuzz.ts'
import { nodeSettings } from '../kafka/config/testing/node-settings.ts'
import { Cluster } from '../libraries/client/cluster.ts'
import { BrokerConnection } from '../libraries/client/connection.ts'
import { ClientError } from '../libraries/client/errors.ts'
import { Producer } from '../libraries/client/producer.ts'
import { GrpcRpc } from '../proto/rpc.ts'
import { Node } from './node.ts'

const MINUTES = Number(process.env['FUZZ_MINUTES'] ?? '0')
const REQUESTS = 1500
const LANES = 4
/** Longer than anything that a request may wait for. */
const RESPONSE_TIMEOUT_MS = 30_000

/**
 * Requests that change state are more frequent. Those that would remove the only node from its
 * cluster are excluded.
 */
const APIS = registry.flatMap((api) => {
  if (/Unregister|RaftVoter/.test(api.name)) return []
  return new Array(/^(Produce|Fetch|JoinGroup|SyncGroup)$/.test(api.name) ? 6 : 1).fill(api)
})

const record = { timestampMs: 1_700_000_000_000, key: Buffer.from('k'), value: Buffer.from('v') }
const batches = [
  encodeBatch([record]),
  encodeBatch([record, { ...record, key: null }], { compression: 'gzip' }),
  ...[0, 1, 5].map((baseSequence) =>
    encodeBatch([record], { producerId: 0, producerEpoch: 0, baseSequence }),
  ),
]

/** Names and IDs that exist on the node, collected from its responses. */
function vocabulary() {
  const names = ['orders', 'clicks', 'compacted', '__consumer_offsets', 'nope', 'or.ders', '']
  const groups = ['g1', 'g2', 'g3', '']
  const indexes = [0, 0, 1, 2, -1, 9]
  const settings = ['cleanup.policy', 'retention.ms', 'max.message.bytes', 'log.retention.ms']
  const strings = ['compact', 'delete', 'compact,delete', '100000', '-1', 'x', '', null]
  const epochs = [-1, -1, 0, 0, 1, 2, 3]
  return {
    name: [...names, ...settings, ...new Array(12).fill('range'), 'roundrobin'],
    topic: names,
    topicName: names,
    topicNames: names,
    topicId: [] as unknown[],
    groupId: groups,
    groupsNames: groups,
    coordinatorKeys: [...groups],
    key: groups,
    keyType: [0, 0, 0, 1, 2],
    memberId: ['', '', 'nobody'] as unknown[],
    groupInstanceId: [null, null, 'i1', 'i2'],
    protocolType: ['consumer', 'consumer', 'consumer', 'connect', '', null],
    protocolName: ['range', 'range', 'roundrobin', null],
    generationId: epochs,
    generationIdOrMemberEpoch: epochs,
    memberEpoch: epochs,
    sessionTimeoutMs: [6000, 6000, 10_000, 10_000, 5],
    rebalanceTimeoutMs: [0, 50, 200],
    partition: indexes,
    index: indexes,
    partitionIndex: indexes,
    partitionIndexes: indexes,
    acks: [-1, 1, 1, 7],
    records: batches,
    maxWaitMs: [0, 1, 50],
    minBytes: [0, 1, 1000],
    maxBytes: [0, 1, 100_000],
    partitionMaxBytes: [0, 1, 100_000],
    fetchOffset: [0, 0, 1, 2, 5, -1, 1e9],
    offset: [0, 1, 2, -1, 50],
    committedOffset: [0, 1, 5, -1],
    timestamp: [-1, -2, -3, -4, -5, -6, 0, 1_700_000_000_000],
    isolationLevel: [0, 1],
    currentLeaderEpoch: epochs,
    leaderEpoch: epochs,
    lastFetchedEpoch: epochs,
    replicaId: [-1, -1, -1, -2, 1, 5],
    sessionId: [0] as unknown[],
    sessionEpoch: [0, 1, 2, 3, -1],
    transactionalId: [null, null, null, 'tx'],
    producerId: [-1, 0, 1] as unknown[],
    producerEpoch: [-1, 0, 1],
    numPartitions: [1, 3, -1],
    replicationFactor: [1, 1, -1, 2],
    count: [1, 2, 3, 4, 5],
    brokerIds: [1, 1, 2],
    replicas: [1, 1, 2],
    timeoutMs: [0, 100, 1000],
    resourceType: [2, 2, 4, 8, 16, 32, 0],
    resourceName: [...names, '1', '9', 'g1'],
    configOperation: [0, 0, 1, 2, 3, 4],
    value: strings,
  }
}

type Words = ReturnType<typeof vocabulary>

const LEARNED = ['memberId', 'topicId', 'sessionId', 'producerId'] as const
const LEARNED_MAX = 40

function learn(words: Words, answer: unknown): void {
  if (Array.isArray(answer)) for (const element of answer.slice(0, 20)) learn(words, element)
  if (typeof answer !== 'object' || answer === null || Buffer.isBuffer(answer)) return
  for (const name of LEARNED) {
    const value = (answer as Record<string, unknown>)[name]
    const known: unknown[] = words[name]
    if (value === undefined || known.includes(value)) continue
    known.push(value)
    if (known.length > LEARNED_MAX) known.splice(3, 1)
  }
  for (const value of Object.values(answer)) learn(words, value)
}

describe('a node whose clients ask what they like', () => {
  let directory = ''
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'odradek-fuzz-'))
  })
  afterEach(() => rmSync(directory, { recursive: true, force: true }))

  it('responds to random requests and stays healthy', async () => {
    const rpc = new GrpcRpc({ clock: realClock })
    const world = realWorld({ logger: SILENT, rpc })
    let fault: unknown
    const node = await Node.start(world, nodeSettings({ 'log.dirs': directory }), (error) => {
      fault = error
    })
    const { port } = node.endpoints[0]!
    const cluster = new Cluster(world, {
      bootstrap: [`127.0.0.1:${port}`],
      clientId: 'sane',
      timeoutMs: RESPONSE_TIMEOUT_MS,
    })
    const words = vocabulary()
    const untilMs = realClock.monotonicMs() + MINUTES * 60_000
    const counts = { answered: 0, refused: 0 }
    const lane = async (number: number) => {
      const fuzzer = new Fuzzer(new SimRandom(`${SEED} ${number}`), APIS, words)
      let connection: BrokerConnection | undefined
      for (let i = 0; i < REQUESTS / LANES || realClock.monotonicMs() < untilMs; i++) {
        const { api, version, body } = fuzzer.message()
        connection = connection?.isOpen
          ? connection
          : await BrokerConnection.connect(world, {
              host: '127.0.0.1',
              port,
              clientId: `lane ${number}`,
              timeoutMs: RESPONSE_TIMEOUT_MS,
            })
        if ((body as { acks?: number }).acks === 0) {
          connection.send(api, body as never, version)
          continue
        }
        try {
          learn(words, await connection.request(api, body as never, RESPONSE_TIMEOUT_MS, version))
          counts.answered++
        } catch (error) {
          const what = `SEED=${SEED} ${api.name} v${version} ${JSON.stringify(body)}`
          assert.equal(fault, undefined, what)
          assert.ok(error instanceof ClientError && error.code !== 'timeout', `${what}: ${error}`)
          counts.refused++
        }
      }
      connection?.close()
    }
    try {
      await new Producer(cluster).send('orders', [{ value: Buffer.from('first'), partition: 0 }])
      await Promise.all(Array.from({ length: LANES }, (_, number) => lane(number)))
      await new Producer(cluster).send('last', [{ value: Buffer.from('last'), partition: 0 }])
      assert.equal(fault, undefined, `SEED=${SEED}`)
      assert.ok(counts.answered > 10 * counts.refused, `SEED=${SEED} ${JSON.stringify(counts)}`)
    } finally {
      await cluster.close()
      await node.stop()
    }
  }).timeout(120_000 + 2 * MINUTES * 60_000)
})
