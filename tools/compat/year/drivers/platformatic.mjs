// The year's driver for @platformatic/kafka, which is installed in the directory PLATFORMATIC.
import { createRequire } from 'node:module'
import { endOfInput, printRead, serveCalls, task } from './driver.ts'

const require = createRequire(`${process.env.PLATFORMATIC}/`)
const { Consumer, Producer, stringSerializers } = require('@platformatic/kafka')
const common = { bootstrapBrokers: task.brokers, clientId: task.name }

if (task.isProducer) {
  const idempotent = task.isIdempotent
  const producer = new Producer({ ...common, serializers: stringSerializers, idempotent })
  await serveCalls((messages) => producer.send({ messages }))
  await producer.close()
} else {
  const consumer = new Consumer({ ...common, groupId: task.name })
  // The default mode ignores the group's offsets.
  const stream = await consumer.consume({ topics: task.topics, mode: 'committed' })
  stream.on('data', ({ topic, partition, offset }) => printRead(topic, partition, offset))
  await endOfInput()
  await stream.close()
  await consumer.close()
}
