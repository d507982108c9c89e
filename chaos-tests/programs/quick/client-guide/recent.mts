import { connect, string, topic } from 'odradek/client'

const visits = topic('visits', { key: string, value: string })
const client = await connect({ brokers: 'localhost:9092' })
await client.send(visits, [{ key: 'ann', value: '/home' }, { key: 'bob', value: '/shop' }])

const from = new Date(Date.now() - 3_600_000)
for await (const { key, value } of client.read(visits, { from, until: 'latest' })) console.log(key, value)
await client.close()
