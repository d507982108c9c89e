/**
 * Repairs a corrupt metadata log at startup, from the files of the other nodes. The repair works
 * even if the quorum has no leader and those nodes' logs are partly corrupt too.
 *
 * Invariants: the node takes no part in Raft until its log is complete, so it cannot help elect a
 * leader that lacks entries which it acknowledged. Its files stay unchanged until then, and other
 * nodes can read them.
 */

import type { Clock } from '../../../../base/clock.ts'
import type { Disk } from '../../../../base/disk.ts'
import { CorruptionError, isShortage, StorageError } from '../../../../base/errors.ts'
import type { Logger } from '../../../../base/logger.ts'
import { endOf } from '../../../../raft/messages.ts'
import { readOrGarbage } from '../../../../storage/log/files/unreadable.ts'
import type { MetadataImage } from '../../image/image.ts'
import { parseQuorumState, QUORUM_STATE } from '../quorum-state.ts'
import { checkpointName } from '../snapshot-files.ts'
import { isIntact, type LogCopy, type NodeCopies, scanLog, scanLogFiles } from './log-copy.ts'
import {
  type LogFiles,
  QUARANTINED_LOG,
  REPAIRED_LOG,
  readLogFiles,
  segmentName,
  stageLog,
  swapLog,
} from './log-files.ts'
import { type AssembledLog, formatRanges, MergedCopies } from './merge.ts'
import { brokersIn } from './metadata-salvage.ts'
import { findObstacle } from './obstacle.ts'

const RETRY_MS = 200
/** Time for the other nodes to connect, before the repair relies on those that have responded. */
const CONNECT_MS = 2000
/**
 * How long the other nodes must have a leader before the repair gives up. A leader without a
 * majority steps down sooner than this.
 */
const LEADER_STABLE_MS = 3000
const REPORT_FIRST_MS = 5000
const REPORT_AGAIN_MS = 60_000

export interface RepairPeers {
  /** The other nodes whose address is known. */
  nodeIds(): readonly number[]
  /** Adds the addresses of these brokers. */
  meet(brokers: MetadataImage['brokers']): void
  /**
   * Downloads the metadata files of a node, and returns the same object while they are unchanged.
   * Resolves to undefined if the node is down.
   */
  fetch(nodeId: number): Promise<LogFiles | undefined>
  /** Resolves to true if the node reports that it leads the quorum. */
  isLeader(nodeId: number): Promise<boolean>
  /** Releases the downloaded files. */
  forget(): void
}

export interface LogRepairDeps {
  readonly nodeId: number
  readonly directory: string
  readonly disk: Disk
  readonly clock: Clock
  readonly logger: Logger
  readonly peers: RepairPeers | undefined
  /** True if the configuration names another voter. */
  readonly hasOtherVoters: boolean
  isStopped(): boolean
}

export class LogRepair {
  /** Changes whenever the log's files are replaced. */
  generation = 0
  readonly #deps: LogRepairDeps
  readonly #fetched = new Map<number, { readonly files: LogFiles; readonly copies: NodeCopies }>()
  /**
   * The error message if the repaired log could not be written for lack of space or descriptors.
   */
  #shortage: string | undefined
  /** The files in which the last scan could not read a block. */
  readonly #unreadable = new Set<string>()

  constructor(deps: LogRepairDeps) {
    this.#deps = deps
  }

  /** Completes an interrupted repair, and returns true if the log can be opened as it is. */
  async check(): Promise<boolean> {
    const { disk, directory } = this.#deps
    await finishRepair(disk, directory)
    this.generation++
    const files = this.#read({ withQuarantined: false })
    return this.#unreadable.size === 0 && isIntact(scanLogFiles(files).current)
  }

  /**
   * Resolves once the log is repaired. Keeps waiting for an intact copy, except in two cases in
   * which it rejects with CorruptionError: there is no other node, or the other nodes have a leader
   * from which this node can replicate the log again.
   */
  async run(): Promise<void> {
    const { directory, clock, logger, peers, hasOtherVoters, isStopped } = this.#deps
    const own = scanLogFiles(this.#read({ withQuarantined: true }))
    let merged = this.#merge(own)
    logger.error('The metadata log is corrupt; repairing it before joining the quorum', {
      event: 'metadata.log_corrupt',
      directory,
      offsets: formatRanges(merged.salvage(own.current).lost),
      isVoteCorrupt: own.current.voteTerm === undefined,
      unreadableFiles: [...this.#unreadable],
    })
    peers?.meet(brokersIn(this.#copies(own)))
    const startedMs = clock.monotonicMs()
    let leaderlessMs = startedMs
    let reportMs = startedMs + REPORT_FIRST_MS
    try {
      while (!isStopped()) {
        if (await this.#install(merged.replacementFor(own.current))) return
        for (const nodeId of peers?.nodeIds() ?? []) {
          if (!(await this.#fetch(nodeId))) continue
          merged = this.#merge(own)
          if (await this.#install(merged.replacementFor(own.current))) return
          peers?.meet(brokersIn(this.#copies(own)))
        }
        const isAlone = peers === undefined || (!hasOtherVoters && peers.nodeIds().length === 0)
        if (isAlone || clock.monotonicMs() - startedMs >= CONNECT_MS) {
          const voters = { ownId: this.#deps.nodeId, logs: this.#currentLogs(own.current) }
          if (await this.#install(merged.replacementFor(own.current, voters))) return
        }
        if (!(await this.#hasLeader())) leaderlessMs = clock.monotonicMs()
        if (isAlone || clock.monotonicMs() - leaderlessMs >= LEADER_STABLE_MS) break
        if (clock.monotonicMs() >= reportMs) {
          reportMs = clock.monotonicMs() + REPORT_AGAIN_MS
          this.#reportBlocked(merged, own.current)
        }
        await new Promise<void>((resolve) => clock.after(RETRY_MS, resolve))
      }
      // A read error can be temporary, so it never costs this node its log or its vote.
      const [unreadable] = this.#unreadable
      if (unreadable) throw new StorageError('EIO', `${directory}/${unreadable}`, 'read')
      const { problem, remedy } = this.#obstacle(merged, own.current)
      // With other voters, the caller goes on to replicate the log, and there is nothing to do.
      throw new CorruptionError(directory, hasOtherVoters ? problem : `${problem}; ${remedy}`)
    } finally {
      this.#fetched.clear()
      peers?.forget()
    }
  }

  #read({ withQuarantined }: { readonly withQuarantined: boolean }): LogFiles {
    const unreadable = this.#unreadable
    unreadable.clear()
    const onUnreadable = (name: string) => name.startsWith(QUARANTINED_LOG) || unreadable.add(name)
    const files = readLogFiles(this.#deps.disk, this.#deps.directory, {
      withQuarantined,
      onUnreadable,
    })
    // One copy of the vote is enough, and opening it rewrites both.
    const vote = files.get(QUORUM_STATE)
    if (vote !== undefined && parseQuorumState(vote) !== undefined) unreadable.delete(QUORUM_STATE)
    return files
  }

  #copies(own: NodeCopies): LogCopy[] {
    const nodes = [own, ...[...this.#fetched.values()].map(({ copies }) => copies)]
    return nodes.flatMap(({ current, quarantined }) => [current, ...quarantined])
  }

  #currentLogs(own: LogCopy): Map<number, LogCopy> {
    const logs = new Map([...this.#fetched].map(([id, { copies }]) => [id, copies.current]))
    return logs.set(this.#deps.nodeId, own)
  }

  #merge(own: NodeCopies): MergedCopies {
    return new MergedCopies(this.#copies(own))
  }

  /** Resolves to true if the node has files that were not seen before. */
  async #fetch(nodeId: number): Promise<boolean> {
    const files = await this.#deps.peers?.fetch(nodeId)
    if (files === undefined || files === this.#fetched.get(nodeId)?.files) return false
    this.#fetched.set(nodeId, { files, copies: scanLogFiles(files) })
    return true
  }

  async #hasLeader(): Promise<boolean> {
    const { peers } = this.#deps
    if (peers === undefined) return false
    return (await Promise.all(peers.nodeIds().map((id) => peers.isLeader(id)))).includes(true)
  }

  /** Resolves to false if there is no log to install, or no disk space for it. */
  async #install(log: AssembledLog | undefined): Promise<boolean> {
    const { disk, directory, logger, isStopped } = this.#deps
    if (log === undefined || isStopped()) return false
    const { snapshot, entries, endOffset } = log
    const segment = Buffer.concat(entries.map(({ data }) => data))
    const files = new Map<string, Buffer>([[segmentName(snapshot?.endOffset ?? 0), segment]])
    if (snapshot !== undefined) {
      files.set(checkpointName(snapshot.endOffset, snapshot.term), snapshot.bytes)
    }
    try {
      await stageLog(disk, directory, files)
    } catch (error) {
      if (!isShortage(error) || disk.exists(`${directory}/${REPAIRED_LOG}`)) throw error
      this.#shortage = error.message
      return false
    }
    this.generation++
    await disk.removeDirectory(`${directory}/${QUARANTINED_LOG}`)
    await swapLog(disk, directory, endOffset)
    this.generation++
    logger.info('Repaired the metadata log', {
      event: 'metadata.log_repaired',
      endOffset,
      peers: [...this.#fetched.keys()],
    })
    return true
  }

  #silentIds(): number[] {
    return this.#deps.peers?.nodeIds().filter((id) => !this.#fetched.has(id)) ?? []
  }

  #obstacle(merged: MergedCopies, own: LogCopy) {
    return findObstacle({ own, merged, logs: this.#currentLogs(own), silentIds: this.#silentIds() })
  }

  #reportBlocked(merged: MergedCopies, own: LogCopy): void {
    const { problem, remedy, ...fields } = this.#obstacle(merged, own)
    const shortage = this.#shortage
    this.#deps.logger.error('Cannot repair the metadata log yet', {
      event: 'metadata.repair_blocked',
      ...(shortage === undefined ? fields : { cause: 'shortage', offsets: '' }),
      waitingFor: this.#silentIds(),
      reason: shortage ?? `${problem}; ${remedy}`,
    })
  }
}

/** Finishes a repair that a crash interrupted, by moving the staged replacement log into place. */
export async function finishRepair(disk: Disk, directory: string): Promise<void> {
  const path = `${directory}/${REPAIRED_LOG}`
  if (!disk.exists(path)) return
  const files = new Map<string, Buffer>()
  for (const { name } of disk.list(path)) {
    files.set(`${REPAIRED_LOG}/${name}`, readOrGarbage(disk, `${path}/${name}`)!)
  }
  const { entries, bad, startOffset } = scanLog(files, REPAIRED_LOG, undefined)
  const last = entries.at(-1)
  const endOffset = last === undefined ? startOffset : endOf(last)
  // If the replacement is corrupt too, its end offset is unknown, so keep the recorded log end.
  await swapLog(disk, directory, bad.length > 0 ? Number.POSITIVE_INFINITY : endOffset)
}
