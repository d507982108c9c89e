/** The consumers of the drills, with KafkaJS. ../consumers.ts describes the commands. */
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { Kafka, logLevel } from 'kafkajs'

const kafka = new Kafka({ brokers: process.argv[2]!.split(','), logLevel: logLevel.ERROR })
const stops = new Map<string, () => Promise<void>>()

async function consume(name: string, isSlow: boolean): Promise<void> {
  let isWanted = true
  const consumer = kafka.consumer({
    groupId: name,
    retry: { retries: 5, restartOnFailure: async () => isWanted },
    ...(isSlow && { sessionTimeout: 6000, maxWaitTimeInMs: 1000 }),
  })
  stops.set(name, () => {
    isWanted = false
    return consumer.disconnect()
  })
  // A consumer that has crashed restarts after a delay, even if it was disconnected meanwhile.
  consumer.on(consumer.events.FETCH_START, () => void (isWanted || consumer.disconnect()))
  await consumer.subscribe({ topic: name, fromBeginning: true })
  await consumer.run({
    async eachMessage({ message }) {
      if (isSlow) await sleep(12_000)
      if (String(message.value) === 'poison') throw new Error('cannot process the record')
    },
  })
}

for await (const line of createInterface({ input: process.stdin })) {
  const [mode, name] = line.split(' ') as [string, string]
  void (mode === 'stop' ? stops.get(name)!() : consume(name, mode === 'slow'))
}
