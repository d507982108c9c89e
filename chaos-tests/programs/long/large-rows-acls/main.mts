// An application with only the required ACLs groups a row with 1.5 MB that its codec ignores.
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
const row = { age: 30, photo: 'x'.repeat(1_500_000) }
await client.send(people, { key: 'ann', value: row })
await odradek('acl allow read --user ANONYMOUS --topic people')
await odradek('acl allow read write delete create --user ANONYMOUS --topic large- --prefix')

const running = await app('large', (t) => ({
  ages: t.table('people', people).groupBy('by-age', ({ age }) => `${age}`, string).count('ages'),
})).start({ brokers, state: 'state', log: () => {} })
await until('the row is counted', async () => (await running.stores.ages.get('30')) !== undefined)
console.log(await running.stores.ages.get('30'))
await running.close()
await client.close()
