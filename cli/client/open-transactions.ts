/** Tells a command that reads committed records whether an open transaction hides some. */
import { counted } from '../../base/units.ts'
import { lookUpOffsets } from '../../libraries/client/admin/offset-lookup.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'

/** Returns the last stable offsets of some partitions, or by default of all. */
export async function stableEnds(cluster: Cluster, topic: string, wanted?: readonly number[]) {
  const requests = remoteRequests(cluster)
  const partitions = wanted ?? [...(await requests.retried(() => requests.leaders(topic))).keys()]
  const lookup = { topic, partitions, at: 'latest' } as const
  // In this order, records that arrive between the two requests do not count as hidden.
  const highWatermarks = await lookUpOffsets(requests, lookup)
  const ends = await lookUpOffsets(requests, { ...lookup, isReadCommitted: true })
  const held = partitions.filter((one) => ends.get(one)! < highWatermarks.get(one)!)
  const warning =
    `warning: ${topic}: an open transaction hides the newest records of ` +
    `${counted(held.length, 'partition')}; see \`odradek transaction list\``
  return { ends, warnings: held.length > 0 ? [warning] : [] }
}
