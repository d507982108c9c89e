/**
 * A franz-go consumer reads a backlog from one node, under many settings. The node has restarted
 * since the records were written, so it must assume that they are on the disk.
 */
import { randomBytes } from 'node:crypto'
import { bytes, type Client, connect, topic } from '../../../libraries/client/client.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import { makeReplicatedTopic } from '../cluster/failover.ts'
import { load } from '../cluster/keyed.ts'
import { alternating, type Benchmark, casesOf } from '../harness/benchmark.ts'

const RECORDS = 100_000
const VALUE = randomBytes(1000)
const KIB = 1024
/** A quota allows a burst of ten seconds, which a run must outlast. */
const QUOTA_SECONDS = 12

interface Backlog {
  readonly partitions: number
  readonly batchRecords: number
  readonly configs?: Readonly<Record<string, string>>
  /** Every fifth transaction is aborted. */
  readonly isTransactional?: boolean
}

const BACKLOGS: Readonly<Record<string, Backlog>> = {
  one: { partitions: 1, batchRecords: 16 },
  wide: { partitions: 50, batchRecords: 16 },
  wider: { partitions: 200, batchRecords: 4 },
  segments: { partitions: 2, batchRecords: 100, configs: { 'segment.bytes': `${KIB * KIB}` } },
  aborts: { partitions: 6, batchRecords: 50, isTransactional: true },
}

const LARGE = { partitionBytes: 16 * KIB * KIB }
const SMALL = { partitionBytes: 32 * KIB }
const CASES = {
  defaults: { topic: 'one' },
  'min 2 MB': { topic: 'one', minBytes: 2_000_000 },
  '32 KB': { topic: 'one', ...SMALL },
  '16 MB': { topic: 'one', ...LARGE },
  '50 x 32 KB': { topic: 'wide', ...SMALL },
  '50 in 64 KB': { topic: 'wide', maxBytes: 64 * KIB },
  '200 x 32 KB': { topic: 'wider', ...SMALL },
  'small segments': { topic: 'segments', ...LARGE },
  'small segments, min 2 MB': { topic: 'segments', minBytes: 2_000_000 },
  committed: { topic: 'aborts', isCommitted: true },
  'committed, 32 KB': { topic: 'aborts', isCommitted: true, ...SMALL },
  'byte quota': { topic: 'wide', clientId: 'bytes', seconds: QUOTA_SECONDS },
  'byte quota, small segments': {
    topic: 'segments',
    clientId: 'bytes',
    seconds: QUOTA_SECONDS,
    ...LARGE,
  },
  'request quota': { topic: 'one', clientId: 'requests', seconds: QUOTA_SECONDS },
}

async function fill(client: Client, name: string, backlog: Backlog): Promise<void> {
  const { partitions, batchRecords, isTransactional } = backlog
  const target = topic(name, { value: bytes })
  const records = Array.from({ length: partitions * batchRecords }, (_, at) => ({
    value: VALUE,
    partition: at % partitions,
  }))
  const producer = client.transactional(name)
  const aborted = new Error('aborted')
  for (let round = 0; round * records.length < 1.3 * RECORDS; round++) {
    if (!isTransactional) await client.send(target, records)
    else {
      const ended = producer.transaction(async (transaction) => {
        await transaction.send(target, records)
        if (round % 5 === 0) throw aborted
      })
      await ended.catch((error) => (error === aborted ? undefined : Promise.reject(error)))
    }
  }
}

async function prepareBacklogs(group: ServerGroup): Promise<void> {
  const client = await connect({ brokers: group.bootstrap, handleSignals: false })
  try {
    for (const [name, backlog] of Object.entries(BACKLOGS)) {
      await makeReplicatedTopic(group, name, { configs: {}, ...backlog, brokerIds: [1] })
      await fill(client, name, backlog)
    }
    await client.admin.alterQuotas({ clientId: 'bytes' }, { consumer_byte_rate: 2_000_000 })
    await client.admin.alterQuotas({ clientId: 'requests' }, { request_percentage: 2 })
  } finally {
    await client.close()
  }
  await group.stop()
  await group.start()
}

export const CONSUMER_RATES: Benchmark = alternating({
  name: 'consumer-rates',
  prepare: async ({ target, seconds }) => {
    const group = await ServerGroup.start({ ...target.options, count: 1 })
    await prepareBacklogs(group).catch(async (error) => {
      await group.remove()
      throw error
    })
    const job = { partitions: 0, records: RECORDS, seconds, warmSeconds: 0 }
    const measure = (overrides: object) =>
      casesOf(Object.entries(CASES), async (settings) => {
        const results = await load(group, { ...job, ...settings, ...overrides })
        return { 'records/s': results['records/s']!, 'CPU s/GB': results['CPU s/GB']! }
      })
    return {
      resume: () => measure({ seconds, clientId: 'warm-up' }),
      measure: () => measure({}),
      close: () => group.remove(),
    }
  },
})
