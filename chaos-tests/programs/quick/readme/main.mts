// The programs of the README.
import { records, start, startNode } from '../../terminal.mjs'

await startNode()
const jobs = start('jobs.mts')
console.log(await start('hello.mts').printed(/.+(?=\n)/))
start('count.mts')
console.log(await records('totals', 1))
console.log(await jobs.printed(/.+(?=\n)/))
console.log('failover test:', await start('failover.test.mts').ended())
