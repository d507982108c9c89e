// Applications that may not alter their existing internal topics group a row with 1.5 MB that their codec ignores.
import { randomBytes } from 'node:crypto'
import { connect } from 'odradek/client'
import { app, string, topic } from 'odradek/streams'
import { odradek, startNode, until } from '../../terminal.mjs'

await startNode(
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found=true',
)
const brokers = process.env['BROKERS']!
const client = await connect({ brokers })
await client.admin.createTopics(['people'], { partitions: 1, configs: { 'max.message.bytes': '2000000' } })
const value = {
  name: 'age',
  encode: (row: { age: number }) => Buffer.from(JSON.stringify(row)),
  decode: (bytes: Buffer) => ({ age: JSON.parse(String(bytes)).age as number }),
}
const people = topic('people', { key: string, value })
const row = { age: 30, photo: randomBytes(1_125_000).toString('base64') }
await client.send(people, { key: 'ann', value: row })
await odradek('acl allow read write --user ANONYMOUS --topic people')

for (const [name, more] of [['hidden', ''], ['shown', ' describe-configs']] as const) {
  await client.admin.createTopics([`${name}-by-age-repartition`], { partitions: 1 })
  await client.admin.createTopics([`${name}-people-changelog`], { partitions: 1, configs: { 'cleanup.policy': 'compact' } })
  await odradek(`acl allow read write delete create${more} --user ANONYMOUS --topic ${name}- --prefix`)
  const running = await app(name, (t) => ({
    ages: t.table('people', people).groupBy('by-age', ({ age }) => `${age}`, string).count('ages'),
  })).start({ brokers, state: 'state', log: () => {} })
  const { ages } = running.allStores
  await until('the row is counted', async () => (await ages.get('30')) === 1)
  await client.send(people, { key: 'ann', value: { ...row, age: 31 } })
  await until('the row has moved', async () => (await ages.get('31')) === 1)
  console.log(name, await ages.get('30'), await ages.get('31'))
  await running.close()
  await client.send(people, { key: 'ann', value: row })
}
await client.close()
