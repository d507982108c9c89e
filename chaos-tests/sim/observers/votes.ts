/**
 * Reads the term and the vote that a node's disk would have after a power loss now. It knows the
 * layout of `quorum-state` by itself, so that it is no witness in its own cause.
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
  /** -1: nobody in this term. */
  readonly votedId: number
}

/**
 * The id that a node took when it found its vote or its log damaged, and so gave up its vote; empty
 * on one that votes under the id of its directory.
 */
export function durableVoter(node: SimNode): string {
  const path = pathOf(node, VOTER)
  return path === undefined ? '' : node.host.disk.durableContent(path).toString('latin1').trim()
}

/** The metadata may lie in another directory than the settings say. */
function pathOf({ host: { disk }, directories }: SimNode, name: string): string | undefined {
  for (const directory of directories) {
    const path = `${directory}/${name}`
    if (disk.exists(path)) return path
  }
  return undefined
}

/** By the mark of the durable file: votes are asked for much more often than they change. */
const votes = new WeakMap<object, { readonly vote: DurableVote | undefined }>()

/** undefined: there is no file yet, or none of its slots can be read. */
export function durableVote(node: SimNode): DurableVote | undefined {
  const { disk } = node.host
  const path = pathOf(node, STATE)
  const mark = path === undefined ? undefined : disk.durableMark(path)
  if (path === undefined || mark === undefined) return undefined
  let known = votes.get(mark)
  if (known === undefined) {
    known = { vote: newestOf(disk.durableContent(path)) }
    votes.set(mark, known)
  }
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
