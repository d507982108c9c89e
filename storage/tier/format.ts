/**
 * The names and contents of the objects in the store (docs/internals/tier-format.md). A `.log`
 * object holds plain record batches. Every other object is a document: JSON with a checksum.
 */
import { crc32c } from '../../base/crc32c.ts'
import type { Random } from '../../base/random.ts'
import type { AppendMark } from '../log/state/append-times.ts'
import type { EpochStart } from '../log/state/leader-epochs.ts'

const FORMAT_VERSION = 1

/** The records of the offsets [startOffset, endOffset). */
export interface Extent {
  readonly startOffset: number
  readonly endOffset: number
  readonly sizeBytes: number
  readonly maxTimestampMs: number
}

/** An object of records, or a page that lists such objects. */
export interface Span extends Extent {
  /** The name without its suffix, or '' for offsets that were lost before they were copied. */
  readonly name: string
  /** When an object's last record was appended. Without it, retention counts from timestamps. */
  readonly appendedMs?: number
}

/** Whole batches within a `.log` object. A batch's own CRC covers neither offset nor epoch. */
export interface BlockEntry extends Extent {
  readonly position: number
  readonly crc: number
}

export interface Aborted {
  readonly producerId: number
  readonly firstOffset: number
  /** The offset of the marker, which may be in a later object. */
  readonly lastOffset: number
}

/** The `.meta` document of a `.log` object. */
export interface ObjectIndex {
  readonly blocks: readonly BlockEntry[]
  readonly aborted: readonly Aborted[]
  readonly appendTimes?: readonly AppendMark[]
}

/** A `.manifest` document. Its pages, followed by its objects, cover a range without a gap. */
export interface Manifest {
  readonly pages: readonly Span[]
  readonly objects: readonly Span[]
  /** The most recent leader epochs in the range. */
  readonly epochs: readonly EpochStart[]
}

/** The summary of a manifest, which allows the usual decisions without reading the store. */
export interface StoredRange extends Extent {
  /** The name of the manifest, or '' if the range is empty. */
  readonly manifest: string
  /** The first object, with its `retentionTimeOf` in place of its largest timestamp. */
  readonly oldest: Extent
  readonly epochs: readonly EpochStart[]
}

/** A partition's tier, as the metadata stores it. */
export interface TierPointer {
  /** The offset of the metadata record that set `range`, so no value is ever reused. */
  readonly version: number
  /** The first offset that clients may read. It is within `range`, or equal to its end. */
  readonly earliestOffset: number
  readonly range: StoredRange
  /** The cluster's recovery ID when the pointer was last compared with the store, or ''. */
  readonly recoveryId: string
}

/** The records of one partition in a backup. */
export interface PartitionCopy {
  /** The parts begin here, which may be before `earliestOffset`. */
  readonly startOffset: number
  readonly earliestOffset: number
  /** The parts may reach further. */
  readonly endOffset: number
  readonly sizeBytes: number
  /** The `retentionTimeOf` the first object, or -1. */
  readonly oldestTimestampMs: number
  /** Manifests whose ranges follow each other. */
  readonly parts: readonly { readonly directory: string; readonly manifest: string }[]
}

export function emptyRange(offset: number): StoredRange {
  const extent = { startOffset: offset, endOffset: offset, sizeBytes: 0, maxTimestampMs: -1 }
  return { ...extent, manifest: '', oldest: extent, epochs: [] }
}

/** The time from which an object's retention counts. */
export function retentionTimeOf(object: Extent & Pick<Span, 'appendedMs'>): number {
  return Math.max(object.maxTimestampMs, object.appendedMs ?? -1)
}

/** Combines extents that follow each other. */
export function extentOf(extents: readonly Extent[]): Extent {
  return {
    startOffset: extents[0]!.startOffset,
    endOffset: extents.at(-1)!.endOffset,
    sizeBytes: extents.reduce((sum, one) => sum + one.sizeBytes, 0),
    maxTimestampMs: extents.reduce((max, one) => Math.max(max, one.maxTimestampMs), -1),
  }
}

/** `namespace` is the cluster's directory, which is usually named after its ID. */
export const tierDirectory = (namespace: string, topicId: string, index: number): string =>
  `${namespace}/${topicId}/${index}/`

/** The directory for the records of a partition that only backups have. */
export const copyDirectory = (namespace: string, topicId: string, index: number): string =>
  `${namespace}/copies/${topicId}/${index}/`

/**
 * The leader that wrote an object. These fields are part of the object's name, so that the sweep
 * can tell whether the controller could still accept a manifest that lists it.
 */
export interface Writer {
  readonly leaderEpoch: number
  /** The version of the pointer that the object is meant to extend. */
  readonly version: number
  /** The result of `historyOf`. */
  readonly history: string
}

const hex = (value: number): string => value.toString(16).padStart(8, '0')

/** Abbreviates a recovery ID. Epochs and versions are comparable only within one history. */
export const historyOf = (recoveryId: string): string => hex(crc32c(Buffer.from(recoveryId)))

/** Returns a name that is never used again. */
export function newName(offset: number, writer: Writer, random: Random): string {
  const { leaderEpoch, version, history } = writer
  const unique = random.bytes(8).toString('hex')
  return [String(offset).padStart(20, '0'), leaderEpoch, version, history, unique].join('-')
}

/** Returns undefined for a name that `newName` did not produce. */
export function parseName(name: string): (Writer & { readonly offset: number }) | undefined {
  const match = /^(\d{20})-(\d+)-(\d+)-([0-9a-f]{8})-[0-9a-f]{16}(\.|$)/.exec(name)
  if (match === null) return undefined
  const [offset, leaderEpoch, version] = match.slice(1, 4).map(Number) as [number, number, number]
  return { offset, leaderEpoch, version, history: match[4]! }
}

/** The random part of a name, which identifies it within its directory in only eight bytes. */
export const nameIdOf = (name: string): number =>
  Number.parseInt(name.split('.')[0]!.slice(-12), 16)

/** The checksum includes the key, so that one document cannot pass for another. */
const checksumOf = (key: string, json: Buffer): string =>
  hex(crc32c(json, 0, json.length, crc32c(Buffer.from(key))))

export function encodeDocument(key: string, value: unknown): Buffer {
  const json = Buffer.from(JSON.stringify(value))
  return Buffer.concat([Buffer.from(`${FORMAT_VERSION} ${checksumOf(key, json)}\n`), json])
}

/** Returns undefined if the bytes are not an intact document of this format version. */
export function decodeDocument<T>(key: string, bytes: Buffer): T | undefined {
  const jsonAt = bytes.indexOf('\n') + 1
  const json = bytes.subarray(jsonAt)
  const header = bytes.toString('latin1', 0, Math.min(jsonAt, 32))
  if (header !== `${FORMAT_VERSION} ${checksumOf(key, json)}\n`) return undefined
  return JSON.parse(json.toString()) as T
}
