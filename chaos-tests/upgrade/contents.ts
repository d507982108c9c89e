/** Stores one of each kind of thing that a release can store, and describes what a cluster has. */
import assert from 'node:assert/strict'
import { until } from '../../base/testing/until.ts'
import { type Client, connect, string, topic } from '../../libraries/client/client.ts'
import { queue, Reject } from '../../libraries/queue/queue.ts'

const ledger = topic('ledger', { key: string, value: string })
const quiet = { handleSignals: false, log: () => {} }

/** Returns the settings that a node needs in order to store everything of this format. */
export function settingsFor(format: number): Record<string, string> {
  if (format < 2) return {}
  return {
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
    ...(format >= 7 && { 'log.retention.hours': '720' }),
  }
}

/** A node that is tested for keeping its users must not have this setting. */
export function firstUserFor(format: number): Record<string, string> {
  return format < 2 ? {} : { 'sasl.first.users': 'SCRAM-SHA-512=[name=ann,password=secret]' }
}

export async function fill(brokers: string, format: number): Promise<void> {
  await using client = await connect({ brokers, ...quiet })
  const { admin } = client
  await admin.createTopics([ledger], { partitions: 1, configs: { 'retention.ms': -1 } })
  await client.send(ledger, { key: 'ann', value: 'plain', headers: { source: 'fixture' } })
  await admin.resetOffsets('auditors', { topic: ledger, to: 1 })
  if (format < 2) return
  const producer = client.transactional('clerk')
  await producer.transaction((tx) => tx.send(ledger, { value: 'committed' }))
  const aborted = producer.transaction(async (tx) => {
    await tx.send(ledger, { value: 'aborted' })
    throw new Reject('abort')
  })
  await aborted.catch((error) => (error instanceof Reject ? undefined : Promise.reject(error)))
  await client.send(ledger, { value: 'last' })
  await admin.createAcls([
    { principal: 'User:ann', operation: 'read', resource: 'topic', name: 'ledger' },
  ])
  await admin.alterQuotas({ user: 'ann' }, { producer_byte_rate: 1024 })
  if (format < 3) return
  let isRead = false
  const consumer = await client.consume(ledger, { group: 'new', protocol: 'consumer' }, (one) => {
    isRead ||= one.value === 'last'
  })
  await until('the group has read the topic', () => isRead)
  await consumer.close()
  await runJobs(brokers, ['finished'], ['waiting'])
}

/** Adds jobs and waits for them, then adds more that nobody takes. Returns the jobs that ran. */
export async function runJobs(brokers: string, now: string[], later: string[] = []) {
  const jobs = queue('jobs', string, { brokers, partitions: 1, ...quiet })
  const ran: string[] = []
  try {
    const worker = await jobs.work({}, (job) => void ran.push(job))
    for (const job of now) await jobs.add(job)
    await until('the jobs have run', () => now.every((job) => ran.includes(job)))
    await worker.close()
    for (const job of later) await jobs.add(job)
    return ran
  } finally {
    await jobs.close()
  }
}

/** Returns everything that `fill` has stored, apart from the jobs, as JSON values. */
export async function contentsOf(brokers: string, format: number): Promise<unknown> {
  await using client = await connect({ brokers, ...quiet })
  const { admin } = client
  const contents = {
    records: await recordsOf(client),
    retention: (await admin.describeConfigs({ topic: ledger.name }))['retention.ms'],
    offsets: await admin.listGroupOffsets('auditors'),
    ...(format >= 2 && {
      producerId: (await admin.describeTransaction('clerk')).producerId,
      acls: await admin.listAcls(),
      quotas: await admin.listQuotas(),
    }),
    ...(format >= 3 && { newOffsets: await admin.listGroupOffsets('new') }),
  }
  return JSON.parse(JSON.stringify(contents))
}

/** This is not part of the contents, because format 2 lists users only on a SASL listener. */
export async function expectFirstUser(brokers: string, format: number): Promise<void> {
  await using client = await connect({ brokers, ...quiet })
  const names = (await client.admin.listUsers()).map(({ name }) => name)
  assert.deepEqual(names, format < 2 ? [] : ['ann'])
}

async function recordsOf(client: Client): Promise<unknown[]> {
  const records = []
  for await (const record of client.read(ledger, { until: 'latest' })) {
    const { offset, timestampMs, key, value, headers } = record
    records.push({ offset, timestampMs, key, value, headers })
  }
  return records
}
