// The programs of the guide to stream processing.
import { odradek, records, start, startNode, until } from '../../terminal.mjs'

await startNode()
await odradek('topic create payments')
await odradek('produce orders -i json', JSON.stringify({ key: 'eve', value: '{"user":"eve","amount":7}', timestamp: 1000 }))
await odradek('produce orders -k ann {"user":"ann","amount":1200}')
await odradek('produce payments -k ann {"method":"card"}')
const spend = start('spend.mts')
start('shop.mts')
start('reminders.mts')
console.log('driver test:', await start('counter.mts').ended())
console.log(await records('vips', 1))
console.log(await records('unpaid', 1))
// `watch` reports only later changes, so each attempt has a new user.
let user = 0
await until('a change is reported', async () => {
  await odradek(`produce orders -k bob {"user":"bob${user++}","amount":8}`)
  return spend.stdout.includes('bob')
})
console.log((await spend.printed(/^bob.+(?=\n)/m)).replace(/\d+ \d+0000 /, ' MINUTE '))
