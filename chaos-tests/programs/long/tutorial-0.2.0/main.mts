// The tutorial: a shop whose application restarts, and which loses a node.
import { startCluster } from 'odradek/testing'
import { odradek, start, until } from '../../terminal.mjs'

await using cluster = await startCluster({ nodes: 3 })
process.env.BROKERS = cluster.bootstrap
const checkout = start('checkout.mts')
console.log(await checkout.printed(/^.*order 10 is [^\n]+(?=\n)/s))
const stopped = start('revenue.mts')
await stopped.printed(/^revenue from/m)
await stopped.interrupt()
const revenue = start('revenue.mts')
const receipts = start('receipts.mts')
console.log(await receipts.printed(/^mailed order 10 .+(?=\n)/m))
await revenue.printed(/^revenue from/m)
await cluster.nodes[1].kill()
await checkout.printed(new RegExp(`^order ${checkout.stdout.split('\n').length + 20} `, 'm'))
await checkout.interrupt()

const orders = (await odradek('consume orders --from-beginning --exit -o json')).split('\n').map((line) => {
  const { timestamp, value } = JSON.parse(line)
  return { ...JSON.parse(value), minute: Math.floor(timestamp / 60_000) }
})
console.log('each order is stored once:', orders.sort((a, b) => a.id - b.id).every(({ id }, at) => id === at + 1))
const { minute } = orders.at(-1)
const sum = orders.filter((order) => order.minute === minute).reduce((all, { amount }) => all + amount, 0)
await revenue.printed(new RegExp(`${new Date(minute * 60_000).toISOString()}: ${sum}$`, 'm'))
await until('every order is mailed', () => orders.every(({ id }) => receipts.stdout.includes(`mailed order ${id} `)))
