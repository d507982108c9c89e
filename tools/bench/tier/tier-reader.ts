/** Reads the topic from its start to an offset, in a process of its own. Prints the seconds. */
import { TierReads } from './tier-reads.ts'

const [, , bootstrap = '', endOffset] = process.argv
const reads = new TierReads(bootstrap)
let offset = await reads.read(0)
const startedMs = performance.now()
while (offset < Number(endOffset)) offset = await reads.read(offset)
process.stdout.write(String((performance.now() - startedMs) / 1000))
await reads.cluster.close()
