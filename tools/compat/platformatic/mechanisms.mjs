// Produces to a secure node for a few seconds with @platformatic/kafka. Arguments: MECHANISM JSON.
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { Producer } from '@platformatic/kafka'

const how = process.argv[2]
const { bootstrap, authority, certificate, key, user, password, token, seconds } = JSON.parse(
  process.argv[3],
)
const own = how === 'SSL' && { cert: readFileSync(certificate), key: readFileSync(key) }
const login = how === 'OAUTHBEARER' ? { token } : { username: user, password }
const producer = new Producer({
  clientId: 'interop',
  bootstrapBrokers: [bootstrap],
  tls: { ca: readFileSync(authority), ...own },
  ...(how !== 'SSL' && { sasl: { mechanism: how, ...login } }),
})
for (let sent = 0; sent < seconds * 10; sent++) {
  await producer.send({ messages: [{ topic: 'mechanisms', value: Buffer.from('hello') }] })
  await sleep(100)
}
await producer.close()
