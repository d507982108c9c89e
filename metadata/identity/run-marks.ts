/**
 * Detects stale log directories with a `last-run` file (a mark), which lists the runs of the node
 * that used the directory.
 *
 * The metadata holds each broker's last registration and its incarnation ID. A directory whose mark
 * does not know that registration was absent from the run: it has returned from repair or was
 * restored from a copy, and other replicas have moved on. During a run, a generation counter
 * advances in the marks and in the metadata, which also exposes a copy taken during the last run.
 *
 * Invariants: a mark durably names a run before that run registers, and its generation advances
 * before the one in the metadata. A stale directory keeps its old mark until the controller knows
 * its contents, so that a crash cannot make it look current. A missing or corrupt mark proves
 * nothing.
 */
import { assert } from '../../base/assert.ts'
import type { Disk } from '../../base/disk.ts'
import { StorageError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { parseProperties } from '../../config/properties.ts'
import { LAST_RUN, readIfThere } from '../../log/store/checkpoints.ts'
import type { BrokerImage, MetadataImage } from '../image/image.ts'
import { hasValidChecksum, withChecksum } from './meta-properties.ts'

export interface RunMark {
  /**
   * The runs that the directory knows, newest first. Any but the last may have registered since.
   */
  readonly incarnationIds: readonly string[]
  /** Epoch of the last registration known when the newest run started, or -1. */
  readonly brokerEpoch: number
  /** The node's log directories, including missing ones not yet reported to the controller. */
  readonly directoryIds: readonly string[]
  /** See `MetadataImage.recoveryId`. Broker epochs are not comparable across a recovery. */
  readonly recoveryId: string | undefined
  /** A counter that advances during the newest run. */
  readonly generation: number
}

/** Limit on remembered consecutive runs that exited before registering. */
const RUNS_MAX = 16

export function readRunMark(disk: Disk, directory: string): RunMark | undefined {
  const text = readIfThere(disk, `${directory}/${LAST_RUN}`)?.toString('utf8') ?? ''
  if (!hasValidChecksum(text)) return undefined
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
  await disk.replaceFile(`${directory}/${LAST_RUN}`, withChecksum(lines))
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

/** Returns true if the mark predates `registered`, the node's last registration. */
export function isOldMark(
  mark: RunMark | undefined,
  registered: Registered | undefined,
  recoveryId: string | undefined,
): boolean {
  if (mark === undefined || registered === undefined) return false
  if (mark.recoveryId !== recoveryId) return false
  // Only this run's mark can be behind: later runs write marks only to current directories.
  if (mark.incarnationIds[0] === registered.incarnationId) {
    return mark.generation < registered.diskGeneration
  }
  // Metadata that is older than the directory does not make the directory stale.
  return (
    registered.epoch > mark.brokerEpoch && !mark.incarnationIds.includes(registered.incarnationId)
  )
}

/** Returns the last registration in any mark, for a broker that has since been unregistered. */
function newestOf(marks: readonly (RunMark | undefined)[]): Registered | undefined {
  const known = marks.flatMap((mark) => {
    const incarnationId = mark?.incarnationIds.at(-1)
    return mark === undefined || incarnationId === undefined || mark.brokerEpoch < 0
      ? []
      : [{ epoch: mark.brokerEpoch, incarnationId, diskGeneration: 0 }]
  })
  return known.sort((a, b) => b.epoch - a.epoch)[0]
}

export interface RunMarksDeps {
  readonly disk: Disk
  readonly logger: Logger
  readonly nodeId: number
  /** The incarnation ID of this process. */
  readonly incarnationId: string
  /** Log directory IDs by path. */
  readonly directoryIds: ReadonlyMap<string, string>
}

/** The marks of one process. They are read before logs open and written before registration. */
export class RunMarks {
  readonly #deps: RunMarksDeps
  readonly #image: MetadataImage
  readonly #marks: ReadonlyMap<string, RunMark | undefined>
  #old: ReadonlySet<string>
  #goneIds: ReadonlySet<string>
  #suspectIds: ReadonlySet<string>
  /** The last known registration before this run. */
  readonly #registered: Registered | undefined
  /** The marks written in this run, by path. They are rewritten for each new generation. */
  readonly #written = new Map<string, RunMark>()

  /** `image` must be current, and must not yet contain this process's registration. */
  constructor(deps: RunMarksDeps, image: MetadataImage) {
    const { disk, nodeId, directoryIds } = deps
    const paths = [...directoryIds.keys()]
    this.#marks = new Map(paths.map((path) => [path, readRunMark(disk, path)]))
    const broker = image.brokers.get(nodeId)
    assert(
      broker?.incarnationId !== deps.incarnationId,
      'marks are read before this process registers',
    )
    this.#deps = deps
    this.#image = image
    const registered = broker ?? newestOf([...this.#marks.values()])
    const { recoveryId } = image
    const hasRunSince = [...this.#marks.values()].some((mark) => mark?.recoveryId === recoveryId)
    this.#old = new Set(
      paths.filter((path) => {
        const mark = this.#marks.get(path)
        const predatesRecovery = mark !== undefined && mark.recoveryId !== recoveryId
        return (predatesRecovery && hasRunSince) || isOldMark(mark, registered, recoveryId)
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
    this.#logStaleDirectories()
  }

  #logStaleDirectories(): void {
    for (const path of this.#old) {
      this.#deps.logger.warn('A log directory is stale; other replicas lead where possible', {
        event: 'storage.directory_stale',
        path,
      })
    }
  }

  /** Log directory IDs by path. */
  get ids(): ReadonlyMap<string, string> {
    return this.#deps.directoryIds
  }

  /** Returns true if the node has run without this directory, or with a newer state of it. */
  isOld(path: string): boolean {
    return this.#old.has(path)
  }

  /** True if the last run lacked this directory, so replicas still assigned to it are complete. */
  wasAbsent(path: string): boolean {
    const { directoryIds, nodeId } = this.#deps
    const logDirs = this.#image.brokers.get(nodeId)?.logDirs ?? []
    return this.isOld(path) && !logDirs.includes(directoryIds.get(path)!)
  }

  /** Returns the broker epoch in the directory's mark, or -1. Higher means more recent. */
  ageOf(path: string): number {
    return this.#marks.get(path)?.brokerEpoch ?? -1
  }

  /** IDs of missing directories that may still have to be reported to the controller. */
  get goneIds(): ReadonlySet<string> {
    return this.#goneIds
  }

  /** IDs of missing and stale directories, any of which may have lost a log. */
  get suspectIds(): ReadonlySet<string> {
    return this.#suspectIds
  }

  /** Writes this run's marks. Call it before registering. Rejects with StorageError. */
  async begin(): Promise<void> {
    const { directoryIds, incarnationId } = this.#deps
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

  /** Resets the marks once the controller knows all directories. Rejects with StorageError. */
  async settle(registered: BrokerImage): Promise<void> {
    const { directoryIds, incarnationId } = this.#deps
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

  /** Persists the next generation and returns it for reporting. Rejects with StorageError. */
  async advanceGeneration(): Promise<number> {
    const generation = 1 + Math.max(0, ...[...this.#written.values()].map((one) => one.generation))
    await this.#write((path) => {
      const mark = this.#written.get(path)
      return mark === undefined ? undefined : { ...mark, generation }
    })
    return generation
  }

  /** Writes the marks. On a full disk, empties the old mark, which would otherwise look stale. */
  async #write(markOf: (path: string) => RunMark | undefined): Promise<void> {
    const { disk, directoryIds, logger } = this.#deps
    await Promise.all(
      [...directoryIds.keys()].map(async (path) => {
        const mark = markOf(path)
        if (mark === undefined) return
        try {
          await write(disk, path, mark)
          this.#written.set(path, mark)
        } catch (error) {
          if (!(error instanceof StorageError) || error.code !== 'ENOSPC') throw error
          logger.warn('Failed to write the last-run file because the disk is full', {
            event: 'storage.run_mark_failed',
            path,
          })
          await erase(disk, `${path}/${LAST_RUN}`)
        }
      }),
    )
  }
}

/** Returns the last registered run and the later runs whose registration may still commit. */
function knownRuns(before: readonly string[], registered: string | undefined): string[] {
  if (registered === undefined) return before.slice(0, RUNS_MAX)
  const at = before.indexOf(registered)
  const since = before.slice(0, at === -1 ? RUNS_MAX : Math.min(at, RUNS_MAX))
  return [...since, registered]
}
