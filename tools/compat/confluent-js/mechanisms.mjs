// Produces to a secure node for a few seconds with @confluentinc/kafka-javascript. Arguments:
// PACKAGE MECHANISM JSON.
import { createRequire } from 'node:module'
import { setTimeout as sleep } from 'node:timers/promises'

const [directory, how, text] = process.argv.slice(2)
const { KafkaJS } = createRequire(import.meta.url)(directory)
const { librdkafka, user, token, ends, seconds } = JSON.parse(text)
const giveToken = async () => ({ tokenValue: token, lifetime: ends * 1000, principal: user })
const producer = new KafkaJS.Kafka().producer({
  ...librdkafka,
  ...(how === 'OAUTHBEARER' && { oauthbearer_token_refresh_cb: giveToken }),
})
await producer.connect()
for (let sent = 0; sent < seconds * 10; sent++) {
  await producer.send({ topic: 'mechanisms', messages: [{ value: 'hello' }] })
  await sleep(100)
}
await producer.disconnect()
