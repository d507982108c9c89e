// The complete service of the streams guide, with its CSV files.
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { odradek, start, startNode, until } from '../../terminal.mjs'

await startNode()
await odradek('topic create catalog --partitions 4 --config cleanup.policy=compact')
await odradek('topic create sales --partitions 4 --config retention.ms=-1')
await odradek('produce catalog --input csv --key-field sku', 'sku,category\n007,tea\n008,cups\n')
await odradek('produce sales --input csv --key-field sku --timestamp-field at',
  'sku,cents,at\n007,450,2026-12-01 09:15\n008,900,2026-12-01 09:20\n007,300,2026-12-01 10:05\n')

const probe = createServer().listen(0, '127.0.0.1')
await once(probe, 'listening')
process.env.PORT = String((probe.address() as AddressInfo).port)
await once(probe.close(), 'close')

const service = start('analytics.mts')
const query = () => fetch(`http://127.0.0.1:${process.env.PORT}/?category=tea&from=2026-12-01`).then((response) => response.text(), () => '')
await until('both hours are counted', async () => (await query()).includes('T10:00'))
console.log(await query())
console.log('exit code:', await service.interrupt())
