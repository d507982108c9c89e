/**
 * Streams the JSON of whole records. A small compressed batch can hold a huge record, so its JSON
 * stays in the decoder process, and the node holds one slice of it at a time.
 */
import type { Match } from '../decoder/jobs.ts'
import { HttpError } from '../server/errors.ts'
import { StreamedJson } from '../server/handlers.ts'
import { fetchBatches } from './fetching.ts'
import type { ScanContext } from './partition-scan.ts'

/** `match` must have been read in the form of `context`, which is `full` or `line`. */
export async function* jsonPieces(context: ScanContext, match: Match): AsyncGenerator<Buffer> {
  if (match.json !== undefined) return yield Buffer.from(match.json)
  const { cluster, view, decode } = context
  const { partition, offset, sizeBytes } = match
  const from = { topic: view.topic, partition, offset, maxBytes: 1, isReadCommitted: false }
  const id = cluster.topic(view.topic, 'read').id
  const range = { partition, fromOffset: offset, toOffset: offset + 1, isBackward: false }
  const work = { ...view, ...range, filter: '', matchesMax: 1 }
  for (let fromBytes = 0; fromBytes < sizeBytes;) {
    const slice = { key: JSON.stringify([id, work]), fromBytes }
    // The batch is needed only if the process no longer has the JSON.
    let result = await decode({ ...work, slice, fetched: [] })
    if (result.slice === undefined) {
      result = await decode({ ...work, slice, fetched: [await fetchBatches(cluster, from)] })
    }
    if (result.slice?.totalBytes !== sizeBytes) {
      throw new HttpError(409, 'RECORDS_CHANGED', 'The record changed while it was read; try again')
    }
    fromBytes += result.slice.bytes.length
    yield result.slice.bytes
  }
}

/** Returns a response that has the record's JSON between two texts. */
export function recordJson(context: ScanContext, match: Match, before = '', after = '') {
  const [head, tail] = [Buffer.from(before), Buffer.from(`${after}\n`)]
  async function* pieces(): AsyncGenerator<Buffer> {
    if (head.length > 0) yield head
    yield* jsonPieces(context, match)
    yield tail
  }
  return new StreamedJson(head.length + match.sizeBytes + tail.length, pieces())
}
