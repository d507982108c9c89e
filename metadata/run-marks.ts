/**
 * `last-run` in each log directory: in which runs of its node it took part. The metadata name the
 * last registration of each broker, under an id that is new with each process. A directory that
 * knows nothing of that registration was not there in the run: it is back after a repair, or was
 * restored from a copy, and others have gone on without its logs. During a run the marks count on, and
 * the metadata with them: a copy that was made in the last run, and put back, is found out as well.
 *
 * Invariants: a mark names a run, durably, before that run is registered, and counts on before the
 * metadata do. An old directory keeps its mark until the controller knows what lies there, so that a
 * crash does not make it look new. No mark, or a damaged one, says nothing.
 */
import { assert } from '../base/assert.ts'
import type { Disk } from '../base/disk.ts'
import { StorageError } from '../base/errors.ts'
import type { Logger } from '../base/logger.ts'
import { parseProperties } from '../config/properties.ts'
import { LAST_RUN, readIfThere } from '../log/checkpoints.ts'
import type { BrokerImage, MetadataImage } from './image.ts'
import { isVouchedFor, vouchedFor } from './meta-properties.ts'

export interface RunMark {
  /** Of runs that the directory knows, the newest first: any but the last may have been registered. */
  readonly incarnationIds: readonly string[]
  /** Of the last registration that was known when the newest run began; -1: none. */
  readonly brokerEpoch: number
  /** The node's log directories, as far as the controller may still ask for what lay there. */
  readonly directoryIds: readonly string[]
  /** As MetadataImage: after a recovery broker epochs say nothing of those before. */
  readonly recoveryId: string | undefined
  /** How often the newest run has counted on. */
  readonly generation: number
}

/** Processes that ended before they were registered, in a row. */
const RUNS_MAX = 16

export function readRunMark(disk: Disk, directory: string): RunMark | undefined {
  const text = readIfThere(disk, `${directory}/${LAST_RUN}`)?.toString('utf8') ?? ''
  if (!isVouchedFor(text)) return undefined
  const values = new Map(parseProperties(text).map(({ name, value }) => [name, value]))
  if (values.get('version') !== '1') return undefined
  const list = (name: string) => (values.get(name) ?? '').split(',').filter((one) => one !== '')
  return {
    incarnationIds: list('incarnations'),
    brokerEpoch: Number(values.get('broker.epoch')),
    directoryIds: list('directories'),
    recoveryId: values.get('recovery'),
    generation: Number(values.get('generation') ?? 0),
  }
}

async function write(disk: Disk, directory: string, mark: RunMark): Promise<void> {
  const lines = [
    `broker.epoch=${mark.brokerEpoch}`,
    `directories=${mark.directoryIds.join(',')}`,
    `generation=${mark.generation}`,
    `incarnations=${mark.incarnationIds.join(',')}`,
    ...(mark.recoveryId === undefined ? [] : [`recovery=${mark.recoveryId}`]),
    'version=1',
  ]
  await disk.replaceFile(`${directory}/${LAST_RUN}`, vouchedFor(lines))
}

/** Leaves an empty file, which still tells the next start that a node has run here. */
async function erase(disk: Disk, path: string): Promise<void> {
  if (!disk.exists(path)) return
  const file = disk.open(path, 'write')
  try {
    await file.truncate(0)
    await file.sync()
  } finally {
    file.close()
  }
}

type Registered = Pick<BrokerImage, 'epoch' | 'incarnationId' | 'diskGeneration'>

/** `registered`: the node's last registration. */
export function isOldMark(
  mark: RunMark | undefined,
  registered: Registered | undefined,
  recoveryId: string | undefined,
): boolean {
  if (mark === undefined || registered === undefined) return false
  if (mark.recoveryId !== recoveryId) return false
  // A mark of a later run was made when the directory was not old.
  if (mark.incarnationIds[0] === registered.incarnationId) {
    return mark.generation < registered.diskGeneration
  }
  // Metadata that are older than the directory make it no older.
  return (
    registered.epoch > mark.brokerEpoch && !mark.incarnationIds.includes(registered.incarnationId)
  )
}

/** The last registration that a directory knows: of a broker that was unregistered since. */
function newestOf(marks: readonly (RunMark | undefined)[]): Registered | undefined {
  const known = marks.flatMap((mark) => {
    const incarnationId = mark?.incarnationIds.at(-1)
    return mark === undefined || incarnationId === undefined || mark.brokerEpoch < 0
      ? []
      : [{ epoch: mark.brokerEpoch, incarnationId, diskGeneration: 0 }]
  })
  return known.sort((a, b) => b.epoch - a.epoch)[0]
}

export interface RunMarksParts {
  readonly disk: Disk
  readonly logger: Logger
  readonly nodeId: number
  /** Of this process. */
  readonly incarnationId: string
  /** Of the log directories, by path. */
  readonly directoryIds: ReadonlyMap<string, string>
}

/** The marks of one process: read before its logs are opened, written before it is registered. */
export class RunMarks {
  readonly #parts: RunMarksParts
  readonly #image: MetadataImage
  readonly #marks: ReadonlyMap<string, RunMark | undefined>
  #old: ReadonlySet<string>
  #goneIds: ReadonlySet<string>
  #suspectIds: ReadonlySet<string>
  /** The last run before this one, as far as anybody knows. */
  readonly #registered: Registered | undefined
  /** Of this run, by path: what is written when it counts on. */
  readonly #written = new Map<string, RunMark>()

  /** `image`: current, without the registration of this process. */
  constructor(parts: RunMarksParts, image: MetadataImage) {
    const { disk, nodeId, directoryIds } = parts
    const paths = [...directoryIds.keys()]
    this.#marks = new Map(paths.map((path) => [path, readRunMark(disk, path)]))
    const broker = image.brokers.get(nodeId)
    assert(broker?.incarnationId !== parts.incarnationId, 'marks are read before')
    this.#parts = parts
    this.#image = image
    const registered = broker ?? newestOf([...this.#marks.values()])
    const { recoveryId } = image
    const hasRunSince = [...this.#marks.values()].some((mark) => mark?.recoveryId === recoveryId)
    this.#old = new Set(
      paths.filter((path) => {
        const mark = this.#marks.get(path)
        const isOfBefore = mark !== undefined && mark.recoveryId !== recoveryId
        return (isOfBefore && hasRunSince) || isOldMark(mark, registered, recoveryId)
      }),
    )
    const present = new Set(directoryIds.values())
    const known = paths.flatMap((path) => this.#marks.get(path)?.directoryIds ?? [])
    this.#goneIds = new Set([...known, ...(broker?.logDirs ?? [])].filter((id) => !present.has(id)))
    this.#suspectIds = new Set([
      ...this.#goneIds,
      ...[...this.#old].map((path) => directoryIds.get(path)!),
    ])
    this.#registered = registered
    this.#say()
  }

  #say(): void {
    for (const path of this.#old) {
      const message =
        'A log directory is older than the last run of this node: other replicas lead, where there are some.'
      this.#parts.logger.warn(message, { path })
    }
  }

  /** Of the log directories, by path. */
  get ids(): ReadonlyMap<string, string> {
    return this.#parts.directoryIds
  }

  /** The node ran without this directory, or with a later state of it. */
  isOld(path: string): boolean {
    return this.#old.has(path)
  }

  /** The last run had to do without it: what the metadata leave there is complete. */
  wasAway(path: string): boolean {
    const { directoryIds, nodeId } = this.#parts
    const logDirs = this.#image.brokers.get(nodeId)?.logDirs ?? []
    return this.isOld(path) && !logDirs.includes(directoryIds.get(path)!)
  }

  /** How late the last run was that the directory knows. */
  ageOf(path: string): number {
    return this.#marks.get(path)?.brokerEpoch ?? -1
  }

  /** Ids of directories that the node had, and for which the controller may still have to be told. */
  get goneIds(): ReadonlySet<string> {
    return this.#goneIds
  }

  /** With those that are old: a log may have been there that is not there now. */
  get suspectIds(): ReadonlySet<string> {
    return this.#suspectIds
  }

  /** Before the registration. Rejects with StorageError. */
  async begin(): Promise<void> {
    const { directoryIds, incarnationId } = this.#parts
    const registered = this.#registered
    const ids = [...directoryIds.values(), ...this.#goneIds]
    await this.#write((path) => {
      if (this.#old.has(path)) return undefined
      const before = this.#marks.get(path)?.incarnationIds ?? []
      return {
        incarnationIds: [incarnationId, ...knownRuns(before, registered?.incarnationId)],
        brokerEpoch: registered?.epoch ?? -1,
        directoryIds: ids,
        recoveryId: this.#image.recoveryId,
        generation: 0,
      }
    })
  }

  /** The controller knows what lies in each directory. Rejects with StorageError. */
  async settle(registered: BrokerImage): Promise<void> {
    const { directoryIds, incarnationId } = this.#parts
    assert(registered.incarnationId === incarnationId, 'this process is registered')
    if (this.#old.size === 0 && this.#goneIds.size === 0) return
    this.#goneIds = new Set()
    this.#suspectIds = new Set()
    this.#old = new Set()
    await this.#write(() => ({
      incarnationIds: [incarnationId],
      brokerEpoch: registered.epoch,
      directoryIds: [...directoryIds.values()],
      recoveryId: this.#image.recoveryId,
      generation: 0,
    }))
  }

  /** Returns the number that the controller may know now. Rejects with StorageError. */
  async countOn(): Promise<number> {
    const generation = 1 + Math.max(0, ...[...this.#written.values()].map((one) => one.generation))
    await this.#write((path) => {
      const mark = this.#written.get(path)
      return mark === undefined ? undefined : { ...mark, generation }
    })
    return generation
  }

  /** Where no mark can be written there must be none: it would make the directory look old. */
  async #write(markOf: (path: string) => RunMark | undefined): Promise<void> {
    const { disk, directoryIds, logger } = this.#parts
    await Promise.all(
      [...directoryIds.keys()].map(async (path) => {
        const mark = markOf(path)
        if (mark === undefined) return
        try {
          await write(disk, path, mark)
          this.#written.set(path, mark)
        } catch (error) {
          if (!(error instanceof StorageError) || error.code !== 'ENOSPC') throw error
          logger.warn('A full disk takes no mark of this run.', { path })
          await erase(disk, `${path}/${LAST_RUN}`)
        }
      }),
    )
  }
}

/** The run that was registered last, and those after it that may still come to be. */
function knownRuns(before: readonly string[], registered: string | undefined): string[] {
  if (registered === undefined) return before.slice(0, RUNS_MAX)
  const at = before.indexOf(registered)
  const since = before.slice(0, at === -1 ? RUNS_MAX : Math.min(at, RUNS_MAX))
  return [...since, registered]
}
