/** The year's driver for KafkaJS. */
import kafkajs from 'kafkajs'
import { endOfInput, printRead, serveCalls, task } from './driver.ts'

const kafka = new kafkajs.Kafka({ brokers: task.brokers, clientId: task.name })

if (task.isProducer) {
  const producer = kafka.producer({ idempotent: task.isIdempotent })
  await producer.connect()
  await serveCalls((all) => {
    const byTopic = Map.groupBy(all, ({ topic }) => topic)
    const topicMessages = [...byTopic].map(([topic, messages]) => ({ topic, messages }))
    return producer.sendBatch({ topicMessages })
  })
  await producer.disconnect()
} else {
  const consumer = kafka.consumer({ groupId: task.name })
  consumer.on(consumer.events.CRASH, ({ payload }) => {
    if (!payload.restart) process.exit(1)
  })
  await consumer.subscribe({ topics: task.topics })
  await consumer.run({
    eachMessage: async ({ topic, partition, message }) =>
      printRead(topic, partition, message.offset),
  })
  await endOfInput()
  await consumer.disconnect()
}
