/**
 * Classifies logs at startup. `newestCopies` chooses between copies in different directories,
 * `isNeverSynced` identifies logs that had no durable data, and `MissingLogs` tracks logs that are
 * in the checkpoints but have no directory.
 *
 * Invariant: a missing log stays in the checkpoints until it is recreated or removed, so that every
 * startup detects it.
 */

import { assert } from '../../../base/assert.ts'
import type { Disk } from '../../../base/disk.ts'
import { isShortage } from '../../../base/errors.ts'
import { LEADER_EPOCHS, readChecked, readTopicIdFile } from '../files/checkpoints.ts'
import { removedStem } from '../files/names.ts'
import { ignoreStorageError } from '../shortage.ts'
import { LeaderEpochs } from '../state/leader-epochs.ts'
import { directoryOf, type LogDirectory, type StoreContext } from './log-directory.ts'
import type { ListedLog } from './log-opener.ts'
import { type LogLocation, nameOf, pathOf } from './log-paths.ts'

/** Ranks a copy of a log. The numbers are compared in order, and the larger one wins. */
export type CopyRank = (copy: ListedLog) => readonly number[]

export interface Copies {
  readonly newest: readonly ListedLog[]
  readonly older: readonly ListedLog[]
}

/** Two files are compared only in this many bytes, which differ if their histories do. */
const COMPARED_BYTES = 4096

/**
 * Picks the newest copy of each log. A copy never wins against one of which it is only a part. The
 * others are compared by rank, then by the later log end, and then the first listed wins.
 */
export function newestCopies(disk: Disk, listed: readonly ListedLog[], rank: CopyRank): Copies {
  const byName = Map.groupBy(listed, nameOf)
  const newest: ListedLog[] = []
  const older: ListedLog[] = []
  for (const copies of byName.values()) {
    const [first] = copies
    assert(first !== undefined, 'each name has at least one copy')
    const best = copies.length === 1 ? first : newestOf(disk, copies, rank)
    newest.push(best)
    for (const one of copies) if (one !== best) older.push(one)
  }
  return { newest, older }
}

function newestOf(disk: Disk, copies: readonly ListedLog[], rank: CopyRank): ListedLog {
  const isPartial = (copy: ListedLog) =>
    copies.some((other) => isPartOf(disk, copy, other) && !isPartOf(disk, other, copy))
  const complete = copies.filter((copy) => !isPartial(copy))
  const ranked = complete.map((copy) => ({ copy, ranks: [...rank(copy), ...endOf(disk, copy)] }))
  // Mutation test: first-copy-wins
  return ranked.reduce((best, one) => (isAbove(one.ranks, best.ranks) ? one : best)).copy
}

/** Whether `whole` begins with each file of `part`, as after an interrupted `mv`. */
function isPartOf(disk: Disk, part: LogLocation, whole: LogLocation): boolean {
  try {
    return disk.list(pathOf(part)).every(({ name, isDirectory }) => {
      if (isDirectory) return true
      const [own, other] = [`${pathOf(part)}/${name}`, `${pathOf(whole)}/${name}`]
      const sizeBytes = disk.sizeOf(own)
      if (!disk.exists(other) || disk.sizeOf(other) < sizeBytes) return false
      return bytesBefore(disk, own, sizeBytes).equals(bytesBefore(disk, other, sizeBytes))
    })
  } catch (error) {
    ignoreStorageError(error)
    return false
  }
}

function bytesBefore(disk: Disk, path: string, end: number): Buffer {
  const bytes = Buffer.alloc(Math.min(end, COMPARED_BYTES))
  using file = disk.open(path, 'read')
  file.read(bytes, 0, bytes.length, end - bytes.length)
  return bytes
}

function isAbove(one: readonly number[], other: readonly number[]): boolean {
  assert(one.length === other.length, 'ranks have the same length')
  const at = one.findIndex((value, i) => value !== other[i])
  return at >= 0 && one[at]! > other[at]!
}

/** Returns the copy's latest leader epoch, and the base offset and size of its last segment. */
function endOf(disk: Disk, { parent, topic, partition }: ListedLog): number[] {
  const directory = `${parent}/${topic}-${partition}`
  const stored = readChecked(disk, `${directory}/${LEADER_EPOCHS}`)
  const epochs = new LeaderEpochs()
  const isKnown = stored?.isIntact === true && epochs.decode(stored.text)
  const last = disk.list(directory).findLast(({ name }) => /^\d{20}\.log$/.test(name))?.name
  const lastBytes = last === undefined ? 0 : disk.sizeOf(`${directory}/${last}`)
  return [
    isKnown ? epochs.latest : -1,
    last === undefined ? -1 : Number(last.slice(0, 20)),
    lastBytes,
  ]
}

/**
 * Gives the logs that were moved by hand their checkpoint rows, also if a part of the original is
 * left. Rejects with StorageError.
 */
export async function followMoves(
  { disk, directories }: Pick<StoreContext, 'disk' | 'directories'>,
  listed: readonly LogLocation[],
): Promise<void> {
  const targets = new Set<LogDirectory>()
  for (const log of listed) {
    const [name, target] = [nameOf(log), directoryOf(directories, pathOf(log))]
    if (target.wasSynced(name) !== false) continue
    const source = directories.find((one) => one.wasSynced(name) === true)
    if (source === undefined) continue
    const original = { ...log, parent: source.path }
    if (disk.exists(pathOf(original)) && !isPartOf(disk, original, log)) continue
    // The rows may be those of an earlier log, if this one is newer than the last checkpoint.
    if (!target.isClean && !disk.exists(`${pathOf(log)}/${LEADER_EPOCHS}`)) continue
    target.copyRows(name, source)
    targets.add(target)
  }
  for (const target of targets) await target.save().catch(ignoreShortage)
}

/**
 * Logs that had durable records but whose directories are gone. The node checks here before it
 * creates a log, because a missing directory does not prove that the log never existed.
 */
export class MissingLogs {
  readonly #directories: readonly LogDirectory[]
  readonly #names = new Set<string>()
  /**
   * The logs found at startup. Set only if a directory's checkpoints were lost, in which case any
   * log outside this set may be missing.
   */
  #found: ReadonlySet<string> | undefined

  constructor(directories: readonly LogDirectory[]) {
    this.#directories = directories
  }

  /** Finds the missing logs. `deletedStems` has the name stems of logs deleted on purpose. */
  scan(listed: readonly LogLocation[], deletedStems: ReadonlySet<string>): void {
    const found = new Set(listed.map(nameOf))
    const paths = new Set(listed.map(pathOf))
    for (const directory of this.#directories) {
      const remembered = directory.rememberedLogs
      if (remembered === undefined) this.#found = found
      const isMissing = (name: string) => !found.has(name) && !deletedStems.has(removedStem(name))
      const missing = new Set(remembered?.filter(isMissing))
      for (const name of missing) this.#names.add(name)
      for (const name of directory.names()) {
        if (!missing.has(name) && !paths.has(`${directory.path}/${name}`)) directory.forget(name)
      }
    }
  }

  /** Whether the log is missing and had, or may have had, durable records. */
  has(topic: string, partition: number): boolean {
    const name = `${topic}-${partition}`
    return this.#names.has(name) || this.#found?.has(name) === false
  }

  /** Forgets a recreated or removed log, also in the checkpoints. */
  delete(name: string): void {
    if (this.#names.delete(name)) for (const directory of this.#directories) directory.forget(name)
  }

  /**
   * Keeps exactly these logs marked as missing until they are recreated. Resolves once the
   * checkpoints list them. Rejects with StorageError.
   */
  async keep(names: ReadonlySet<string>): Promise<void> {
    const first = this.#directories[0]!
    this.#found = undefined
    for (const name of this.#names) if (!names.has(name)) this.delete(name)
    for (const name of names) {
      this.#names.add(name)
      const isNamed = this.#directories.some((one) => one.recoveryPoints.get(name) !== undefined)
      if (!isNamed) first.recoveryPoints.set(name, 0)
    }
    // An empty file in the place of a lost one would claim that no log has durable records.
    if (names.size === 0 && !first.recoveryPoints.wasIntact) return
    const saving = first.withFreedSpace(() => first.recoveryPoints.save())
    await (names.size > 0 ? saving : saving.catch(ignoreShortage))
  }
}

/** A full disk must not prevent a start. */
export function ignoreShortage(error: unknown): void {
  if (!isShortage(error)) throw error
}

/** Matches a file whose name was durable but whose content was not: it is empty or all zeros. */
const NEVER_WRITTEN = /^\0*$/

/** Whether a folder, of a log or in quarantine, is known to have no topic ID. */
export function lacksTopicId(disk: Disk, path: string): boolean {
  try {
    return NEVER_WRITTEN.test(readTopicIdFile(disk, path) ?? '')
  } catch (error) {
    ignoreStorageError(error)
    return false
  }
}

/**
 * Whether the log has neither a topic ID nor a checkpointed fsync. The topic ID becomes durable
 * with the first records, so such a log never had durable data, unless the ID was lost. Without an
 * ID, the log could also belong to a deleted topic whose name has been reused.
 */
export function isNeverSynced(disk: Disk, directory: LogDirectory, place: LogLocation): boolean {
  const path = pathOf(place)
  if (directory.wasSynced(nameOf(place)) !== false || !lacksTopicId(disk, path)) return false
  return !directory.isClean || !mayHaveRecords(disk, path)
}

/** Whether a segment of the log has bytes, or cannot be examined. */
export function mayHaveRecords(disk: Disk, path: string): boolean {
  try {
    const segments = disk.list(path).filter(({ name }) => name.endsWith('.log'))
    return segments.some(({ name }) => disk.sizeOf(`${path}/${name}`) > 0)
  } catch (error) {
    ignoreStorageError(error)
    return true
  }
}
