import { connect, string, topic } from 'odradek/client'

const greetings = topic('greetings', { key: string, value: string })
const client = await connect({ brokers: 'localhost:9092' })

await client.send(greetings, { key: 'ann', value: 'hello' })
await client.consume(greetings, { group: 'readers' }, ({ key, value }) => console.log(`${key}: ${value}`))
