/** Lets a command that reads committed records wait for the transactions that hide some. */
import { lookUpOffsets } from '../../libraries/client/admin/offset-lookup.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { printStatus } from '../output.ts'

const POLL_MS = 100
/** A stream application always has a transaction open, but only briefly. */
const QUIET_POLLS = 10

/** Returns the last stable offsets, once they have passed the records that exist now. */
export async function stableEnds(cluster: Cluster, topic: string, wanted?: readonly number[]) {
  const requests = remoteRequests(cluster)
  const partitions = wanted ?? [...(await requests.retried(() => requests.leaders(topic))).keys()]
  const lookup = { topic, partitions, at: 'latest' } as const
  const highWatermarks = await lookUpOffsets(requests, lookup)
  for (let polls = 0; ; polls++) {
    const ends = await lookUpOffsets(requests, { ...lookup, isReadCommitted: true })
    if (partitions.every((one) => ends.get(one)! >= highWatermarks.get(one)!)) return ends
    if (polls === QUIET_POLLS) {
      printStatus(`waiting for an open transaction in ${topic}; see \`odradek transaction list\``)
    }
    await cluster.pause(POLL_MS)
  }
}
