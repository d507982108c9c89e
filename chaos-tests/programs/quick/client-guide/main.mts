// The programs of the guides to the client and the queue.
import { odradek, records, start, startNode } from '../../terminal.mjs'

await startNode()
const billing = start('billing.mts')
const mails = start('mails.mts')
await odradek('produce words', 'hello\nžluť\n')
start('shout.mts')
console.log((await start('recent.mts').output()).split('\n').sort().join('\n'))
console.log(await records('invoices', 1))
console.log('billing after Ctrl-C:', await billing.interrupt())
console.log(await records('shouts', 2))
console.log(await mails.printed(/.+(?=\n)/))
