// An administrator creates the topic, and the workers of a named group are away beyond its retention.
import { connect, string, topic } from 'odradek/client'
import { queue } from 'odradek/queue'
import { odradek, startNode, until } from '../../terminal.mjs'

await startNode(
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found=true',
  'log.retention.check.interval.ms=200',
)
const client = await connect({ brokers: process.env['BROKERS']!, log: () => {} })
const { admin } = client
// The first ACL on a resource takes away all other permissions on it.
const allow = (what: string) => odradek(`acl allow ${what} --user ANONYMOUS`)
await allow('alter --cluster')

for (const name of ['worker-first', 'writer-first']) {
  const [group, clock] = [`${name}-workers`, topic(`${name}-clock`, { key: string, value: string })]
  await admin.createTopics([name, clock], { partitions: 1 })
  await allow(`read write --topic ${name}`)
  const jobs = queue(name, string, client)
  const done = new Set<string>()
  const work = () => jobs.work({ group, deadLetter: false }, (job) => void done.add(job))
  if (name === 'writer-first') await jobs.add('first')
  const worker = await work()
  if (name === 'worker-first') await jobs.add('first')
  await jobs.drained({ group })
  await worker.close()
  done.clear()
  for (let at = 0; at < 20; at++) await jobs.add(`job ${at}`)

  await allow(`all --topic ${name}`)
  for (const topic of [name, clock.name]) await admin.alterConfigs({ topic }, { 'retention.ms': '500' })
  for (const value of ['once', 'twice']) {
    await client.send(clock, { key: 'tick', value })
    await until('retention has run', async () => {
      for await (const _ of client.read(clock, { until: 'latest' })) return false
      return true
    })
  }
  await work()
  await jobs.drained({ group })
  console.log(`${name}: ${done.size} of 20 jobs ran`)
  await jobs.close()
}
await client.close()
