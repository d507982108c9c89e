// A user without Read pauses an ordered queue before its first worker. It must get no new partitions.
import { connect, string } from 'odradek/client'
import { queue } from 'odradek/queue'
import { odradek, startNode } from '../../terminal.mjs'

await startNode(
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found=true',
)
const client = await connect({ brokers: process.env['BROKERS']!, log: () => {} })
const { admin } = client
// The first ACL on a resource takes away all other permissions on it.
const allow = (what: string) => odradek(`acl allow ${what} --user ANONYMOUS`)
await allow('alter --cluster')
const options = { ordering: 'key', deadLetter: false } as const
await (await queue('model', string, client).work(options, () => {})).close()
const settings = Object.entries(await admin.describeConfigs({ group: 'model' }))
  .filter(([name, { isOverride }]) => isOverride && name !== 'share.topics')
  .map(([name, { value }]) => [name, value])

for (const name of ['new-group', 'configured-group']) {
  const group = `${name}-workers`
  await admin.createTopics([name], { partitions: 1, configs: { 'queue.enable': 'true' } })
  // The worker of this group finds no setting to change.
  if (name === 'configured-group') await admin.alterConfigs({ group }, Object.fromEntries(settings))
  await allow(`describe --topic ${name}`)
  const jobs = queue(name, string, client)
  await jobs.pause({ group })
  await jobs.resume({ group })
  await allow(`read --topic ${name}`)
  await jobs.work({ ...options, group }, () => {})
  await allow(`all --topic ${name}`)
  const result = await admin.createPartitions(name, 2).then(() => 'accepted', (error) => `error ${error.code}`)
  console.log(`${name}: ${result}`)
  await jobs.close()
}
await client.close()
