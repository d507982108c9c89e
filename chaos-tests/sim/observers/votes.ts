/**
 * Reads the term and vote that would survive a power loss on a node's disk. It parses
 * `quorum-state` itself, so that the check does not depend on the code under test.
 */
import { crc32c } from '../../../base/crc32c.ts'
import type { SimNode } from '../runner/cluster.ts'

const STATE = 'quorum-state'
const VOTER = 'quorum-directory-id'
const SLOT_BYTES = 4096
const CONTENT_BYTES = 56
const SEQUENCE_AT = 12
const TERM_AT = 20
const VOTED_ID_AT = 28

export interface DurableVote {
  readonly term: number
  /** -1 if the node has not voted in this term. */
  readonly votedId: number
}

/**
 * Returns the new voter ID that a node adopted after finding its vote or log corrupt, or an empty
 * string if it still votes under its directory ID.
 */
export function durableVoter(node: SimNode): string {
  const path = pathOf(node, VOTER)
  return path === undefined ? '' : node.host.disk.durableContent(path).toString('latin1').trim()
}

/**
 * Returns the path of a metadata file. Searches all of the node's directories, because the file may
 * not be in the directory that the settings name.
 */
function pathOf({ host: { disk }, directories }: SimNode, name: string): string | undefined {
  for (const directory of directories) {
    const path = `${directory}/${name}`
    if (disk.exists(path)) return path
  }
  return undefined
}

/** Caches the parsed vote for each durable version of the file, which rarely changes. */
const votes = new WeakMap<object, { readonly vote: DurableVote | undefined }>()

/** Returns undefined if the file does not exist yet or has no valid slot. */
export function durableVote(node: SimNode): DurableVote | undefined {
  const { disk } = node.host
  const path = pathOf(node, STATE)
  const mark = path === undefined ? undefined : disk.durableMark(path)
  if (path === undefined || mark === undefined) return undefined
  const known = votes.getOrInsertComputed(mark, () => ({
    vote: newestOf(disk.durableContent(path)),
  }))
  return known.vote
}

function newestOf(content: Buffer): DurableVote | undefined {
  let sequence = -1n
  let newest: DurableVote | undefined
  for (const at of [0, SLOT_BYTES]) {
    const slot = content.subarray(at, at + SLOT_BYTES)
    if (slot.length < CONTENT_BYTES) continue
    if (slot.readUInt32BE(0) !== crc32c(slot, 4, CONTENT_BYTES)) continue
    if (slot.readBigUInt64BE(SEQUENCE_AT) <= sequence) continue
    sequence = slot.readBigUInt64BE(SEQUENCE_AT)
    const term = Number(slot.readBigUInt64BE(TERM_AT))
    newest = { term, votedId: slot.readInt32BE(VOTED_ID_AT) }
  }
  return newest
}
