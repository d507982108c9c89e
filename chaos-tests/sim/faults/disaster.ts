/**
 * The disks of most voters are gone at once. Somebody goes on with the newest metadata that are left, as
 * docs/operating.md says: with the commands' own parts, on nodes that are all down.
 */
import { LogProbe } from '../../../log/probe.ts'
import { readMetaProperties } from '../../../metadata/identity/meta-properties.ts'
import {
  findMetadataLog,
  readStored,
  type Stored,
} from '../../../metadata/identity/metadata-location.ts'
import { forceQuorum } from '../../../metadata/quorum/forced-quorum.ts'
import { type Entry, entriesOf, type History } from '../../checkers/history.ts'
import type { SimNode } from '../runner/cluster.ts'
import type { Topic } from '../runner/plan.ts'

/** In the history, when it is done. */
export const RECOVERED = 'recovered'
export const FORCED = 'force-leader'
/** What was asked for is done by then, or never. */
const REQUEST_MS = 2000
/** Of so many voters the command knows by itself who is lost. */
const KNOWN_VOTERS_MAX = 3

interface Found extends Stored {
  readonly node: SimNode
}

/** `lost`: nodes whose disks are gone. Returns the node whose metadata count from now on. */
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

/** In a process of its own. */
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

/** Where topics, or who coordinates what, matter more than records. */
const OF_METADATA: ReadonlySet<string> = new Set([
  'admin',
  'remade',
  'transacted',
  'committed-read',
])

/**
 * Without what somebody has given up in so many words: what was decided lately, when most voters were
 * lost; what was written to a topic before a replica was told to lead that may lack it.
 */
export function withoutLost(history: History, topics: readonly Topic[]): History {
  const faults = entriesOf(history, 'fault')
  const isRecovered = faults.some(({ name }) => name === RECOVERED)
  // Also when nobody heard of the answer; then it may have been done a little later.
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
