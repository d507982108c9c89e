/**
 * Detects stale log directories. Each directory has a `last-run` file, called its mark, that lists
 * the runs of the node that used the directory. A run is one process, identified by its incarnation
 * ID.
 *
 * The metadata holds the incarnation ID of each broker's last registration. If a directory's mark
 * does not list that ID, the directory missed the run: it has returned from repair or was restored
 * from a copy, and other replicas have newer records. During a run, a generation counter advances
 * in the marks and in the metadata, which also exposes a copy taken during the last run.
 *
 * Invariants: a run is durably written to the marks before it registers, and the generation
 * advances in the marks before it does in the metadata. A stale directory keeps its old mark until
 * its replicas have been reported to the controller, so that a crash cannot make it look current. A
 * missing or corrupt mark does not make a directory stale.
 */

import { assert } from '../../../base/assert.ts'
import type { Disk } from '../../../base/disk.ts'
import { StorageError } from '../../../base/errors.ts'
import type { Logger } from '../../../base/logger.ts'
import { LAST_RUN } from '../../../storage/log/files/checkpoints.ts'
import { readOrGarbage } from '../../../storage/log/files/unreadable.ts'
import { parseProperties } from '../../config/properties.ts'
import type { BrokerImage, MetadataImage } from '../image/image.ts'
import { hasValidChecksum, withChecksum } from './meta-properties.ts'

export interface RunMark {
  /**
   * Incarnation IDs of recent runs, newest first. The last entry is the last run known to have
   * registered. The others may or may not have registered after it.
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
  /** False if the newest run did not derive its security from its listeners. */
  readonly hasSecurityRules?: boolean
}

/** The most consecutive runs that a mark lists although they exited before registering. */
const RUNS_MAX = 16

export function readRunMark(disk: Disk, directory: string): RunMark | undefined {
  const text = readOrGarbage(disk, `${directory}/${LAST_RUN}`)?.toString('utf8') ?? ''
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
    hasSecurityRules: values.has('security'),
  }
}

async function write(disk: Disk, directory: string, mark: RunMark): Promise<void> {
  const lines = [
    `broker.epoch=${mark.brokerEpoch}`,
    `directories=${mark.directoryIds.join(',')}`,
    `generation=${mark.generation}`,
    `incarnations=${mark.incarnationIds.join(',')}`,
    ...(mark.recoveryId === undefined ? [] : [`recovery=${mark.recoveryId}`]),
    'security=1',
    'version=1',
  ]
  await disk.replaceFile(`${directory}/${LAST_RUN}`, withChecksum(lines))
}

/** Empties the mark instead of deleting it, so the next start still sees that a node ran here. */
async function erase(disk: Disk, path: string): Promise<void> {
  if (!disk.exists(path)) return
  using file = disk.open(path, 'write')
  await file.truncate(0)
  await file.sync()
}

type Registered = Pick<BrokerImage, 'epoch' | 'incarnationId' | 'diskGeneration'>

/** Returns true if the mark predates `registered`, the node's last registration. */
function isOldMark(
  mark: RunMark | undefined,
  registered: Registered | undefined,
  recoveryId: string | undefined,
): boolean {
  if (mark === undefined || registered === undefined) return false
  if (mark.recoveryId !== recoveryId) return false
  // The generation is compared only if the mark's newest run is the registered one. A later run
  // writes a mark only to a directory that it has already found to be current.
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

/**
 * Manages the `last-run` files (marks) for one process. They are read before the logs are opened,
 * and written before the broker registers.
 */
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
    const hasRunSince = this.#marks.values().some((mark) => mark?.recoveryId === recoveryId)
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
      const message =
        'A log directory was restored from an older copy or was missing during the last run; ' +
        'no action is needed if other nodes have replicas of its partitions'
      this.#deps.logger.warn(message, {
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

  /**
   * Returns true if the directory is stale because the last run did not have it. Replicas that are
   * still assigned to it were offline during that run, so they are complete.
   */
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

  /**
   * Resets the marks once the stale and missing directories have been reported to the controller.
   * Rejects with StorageError.
   */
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

  /**
   * Writes the marks. If a disk is full, its old mark is emptied instead, because that mark would
   * make the directory look stale at the next start.
   */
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
