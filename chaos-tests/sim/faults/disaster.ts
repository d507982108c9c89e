/**
 * Simulates the loss of a majority of the voters' disks. With all nodes down, the operator recovers
 * from the newest surviving metadata as docs/operate/recover.md describes, using the same functions
 * as the CLI.
 */

import { readMetaProperties } from '../../../kafka/metadata/identity/meta-properties.ts'
import {
  findMetadataLog,
  readStored,
  type Stored,
} from '../../../kafka/metadata/identity/metadata-location.ts'
import { forceQuorum } from '../../../kafka/metadata/quorum/forced-quorum.ts'
import { LogProbe } from '../../../storage/log/probe.ts'
import { type Entry, entriesOf, type History } from '../../checkers/history.ts'
import type { SimNode } from '../runner/cluster.ts'
import type { Topic } from '../runner/topics.ts'

/** The name of the history entry that marks a completed recovery. */
export const RECOVERED = 'recovered'
export const FORCED = 'force-leader'
/** A leader election request either takes effect within this time or never takes effect. */
const REQUEST_MS = 2000
/** With up to this many voters, the recovery command works out which ones are lost. */
const KNOWN_VOTERS_MAX = 3

interface Found extends Stored {
  readonly node: SimNode
}

/** Recovers the quorum from the surviving nodes, and returns the one whose metadata is used. */
export async function recoverQuorum(
  left: readonly SimNode[],
  lost: readonly SimNode[],
): Promise<SimNode> {
  const found: Found[] = []
  for (const node of left) found.push({ node, ...(await onNode(node, readStored)) })
  const [newest] = found.toSorted((a, b) => b.term - a.term || b.endOffset - a.endOffset)
  const { node, voters } = newest!
  const isKnown = voters.size <= KNOWN_VOTERS_MAX && voters.has(node.id)
  await onNode(node, (options) => {
    const { directoryId } = readMetaProperties(options.disk, options.directory)!
    const { random } = node.host.world
    const lostIds = isKnown ? {} : { lostIds: lost.map(({ id }) => id) }
    return forceQuorum({ ...options, ...lostIds, nodeId: node.id, directoryId, random })
  })
  return node
}

/** Runs a recovery step in a separate process on the node's machine. */
async function onNode<T>(
  { id: nodeId, host, directories, metadataDirectory: wanted }: SimNode,
  run: (options: Parameters<typeof readStored>[0]) => Promise<T>,
): Promise<T> {
  const { disk, clock, logger } = host.boot()
  const deps = { disk, clock, logger, probe: new LogProbe(), maybe: () => false }
  const place = { nodeId, directories, wanted, topicIds: () => new Set<string>() }
  const directory = await findMetadataLog({ ...deps, ...place })
  const result = await run({ ...deps, directory })
  host.kill()
  return result
}

/** History entries that a metadata rollback can invalidate. */
const OF_METADATA: ReadonlySet<string> = new Set([
  'admin',
  'remade',
  'transacted',
  'committed-read',
])

/**
 * Removes the history entries that the checkers must ignore because the operator accepted data
 * loss. These are metadata and transaction results if the quorum was recovered, and writes made
 * before an unclean leader election.
 */
export function withoutLost(history: History, topics: readonly Topic[]): History {
  const faults = entriesOf(history, 'fault')
  const isRecovered = faults.some(({ name }) => name === RECOVERED)
  // Include elections that got no response, since they may have taken effect shortly afterwards.
  const forcedMs = faults.findLast(({ name }) => name.startsWith(FORCED))?.atMs
  const lostMs = (forcedMs ?? Number.NEGATIVE_INFINITY) + REQUEST_MS
  const expendable = topics.filter(({ mayLose }) => mayLose === true).map(({ name }) => name)
  const isExpendable = (scope: string) => expendable.some((name) => scope.startsWith(`${name}-`))
  return history.flatMap((entry): Entry[] => {
    if (OF_METADATA.has(entry.op)) return isRecovered ? [] : [entry]
    if (entry.op === 'watermark' || entry.op === 'behind') {
      const shownAtMs = (entry.op === 'behind' ? entry.shownAtMs : undefined) ?? entry.atMs
      return isExpendable(entry.scope) && shownAtMs <= lostMs ? [] : [entry]
    }
    if (entry.op !== 'send' || !expendable.includes(entry.topic) || entry.startMs > lostMs) {
      return [entry]
    }
    const { offset: _, ...unsure } = entry
    return [{ ...unsure, outcome: 'unknown' }]
  })
}
