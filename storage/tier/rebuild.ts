/**
 * Finds the objects of a tier whose manifest, or one of whose pages, is missing or corrupt. The
 * pointer has the tier's end, and each object's index has its offsets.
 */
import { isObjectError } from '../../base/object-store.ts'
import { allOf } from '../log/concurrency.ts'
import { latestOf } from '../log/state/append-times.ts'
import type { Bucket } from './bucket.ts'
import {
  extentOf,
  type ObjectIndex,
  parseName,
  type Span,
  type TierPointer,
  type Writer,
} from './format.ts'

const CONCURRENT_READS = 8

interface Candidate {
  readonly span: Span
  readonly writer: Writer
  /** Equal for objects with the same batches. */
  readonly checksums: string
}

/**
 * Returns the objects in order if they certainly cover every readable offset. If an object is
 * missing, returns the offset after it, and otherwise undefined.
 * The directory also has uploads that the controller never accepted, which can hold other records
 * after an unclean election. The accepted upload came after any of them that ends at its end.
 */
export async function findObjects(
  bucket: Pick<Bucket, 'list' | 'getDocument'>,
  directory: string,
  { earliestOffset, range }: TierPointer,
): Promise<Span[] | number | undefined> {
  const byEnd = new Map<number, Candidate[]>()
  const unreadable: (Writer & { readonly offset: number })[] = []
  let failure: unknown
  const names = new Set<string>()
  for await (const key of bucket.list(directory)) {
    names.add(/^(.*)\.(log|meta)$/.exec(key.slice(directory.length))?.[1] ?? '')
  }
  const unread = names.values()
  const readRemaining = async () => {
    for (const name of unread) {
      if (failure !== undefined) return
      const writer = parseName(name)
      if (writer === undefined || writer.offset >= range.endOffset) continue
      try {
        const key = `${directory}${name}.meta`
        const { blocks, appendTimes } = await bucket.getDocument<ObjectIndex>(key)
        const appended = appendTimes && { appendedMs: latestOf(appendTimes) }
        const span = { name, ...extentOf(blocks), ...appended }
        if (span.maxTimestampMs < 0) span.maxTimestampMs = range.maxTimestampMs
        const candidate = { span, writer, checksums: blocks.map(({ crc }) => crc).join() }
        byEnd.set(span.endOffset, [...(byEnd.get(span.endOffset) ?? []), candidate])
      } catch (error) {
        if (isObjectError(error)) unreadable.push(writer)
        else failure = error
      }
    }
  }
  await allOf(Array.from({ length: CONCURRENT_READS }, readRemaining))
  if (failure !== undefined) throw failure
  const spans: Span[] = []
  for (let offset = range.endOffset; offset > earliestOffset;) {
    const [last, ...others] = (byEnd.get(offset) ?? []).sort((a, b) => compare(b.writer, a.writer))
    if (last === undefined) return unreadable.length === 0 ? offset : undefined
    const { span, writer, checksums } = last
    // The order of two writers is unknown if a forced recovery lies between them.
    const isAmbiguous =
      others.some((one) => one.writer.history !== writer.history && one.checksums !== checksums) ||
      unreadable.some(
        (one) =>
          one.offset >= span.startOffset &&
          one.offset < offset &&
          (one.history !== writer.history || one.leaderEpoch > writer.leaderEpoch),
      )
    if (isAmbiguous) return undefined
    spans.push(span)
    offset = span.startOffset
  }
  if (spans.length === 0) return undefined
  const { startOffset, sizeBytes } = extentOf(spans.reverse())
  return startOffset > range.startOffset || sizeBytes === range.sizeBytes ? spans : undefined
}

const compare = (a: Writer, b: Writer): number =>
  a.leaderEpoch - b.leaderEpoch || a.version - b.version
