import { connect, string, topic } from 'odradek/client'

const words = topic('words', { value: string })
const shouts = topic('shouts', { value: string })
const client = await connect({ brokers: 'localhost:9092' })
await client.admin.createTopics([words, shouts], { ifNotExists: true })

const producer = client.transactional('shouter-1')
const consumer = await client.consumeBatches(words, { group: 'shouters' }, (batch) =>
  producer.transaction(async (tx) => {
    await tx.send(shouts, batch.records.map(({ value }) => ({ value: value?.toUpperCase() ?? null })))
    await tx.commitOffsets(batch)
  }),
)
await consumer.done
