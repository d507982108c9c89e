/** The year's driver for `odradek/client`. */
import { connect, string, topic } from '../../../../libraries/client/client.ts'
import { endOfInput, printRead, serveCalls, task } from './driver.ts'

const typed = (name: string) => topic(name, { key: string, value: string })
const client = await connect({ brokers: task.brokers, clientId: task.name })

if (task.isProducer) {
  await serveCalls((messages) =>
    Promise.all(messages.map(({ topic, key, value }) => client.send(typed(topic), { key, value }))),
  )
} else {
  const consumer = await client.consume(task.topics.map(typed), { group: task.name }, (record) =>
    printRead(record.topic, record.partition, record.offset),
  )
  await Promise.race([endOfInput(), consumer.done])
}
await client.close()
