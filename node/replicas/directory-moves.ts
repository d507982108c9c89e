/**
 * Moves replicas between this node's log directories (AlterReplicaLogDirs, KIP-113), one at a time.
 * A replica stays in service while it is copied, and is closed only for the final switch. A move
 * that is not catching up keeps its copy and goes to the back of the queue. Moves are kept in
 * memory, so a restart cancels them.
 */
import type { Clock } from '../../base/clock.ts'
import { parentOf } from '../../base/directories.ts'
import { StorageError } from '../../base/errors.ts'
import { Pauses } from '../../base/pauses.ts'
import {
  INVALID_TOPIC_EXCEPTION,
  KAFKA_STORAGE_ERROR,
  LOG_DIR_NOT_FOUND,
  NONE,
  REPLICA_NOT_AVAILABLE,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import { TOPIC_LENGTH_MAX } from '../../base/wire/topic-names.ts'
import type { Partition } from '../../replication/partition.ts'
import type { PartitionLog } from '../../storage/log/partition-log.ts'
import type { FutureLog } from '../../storage/log/store/future-log.ts'
import type { ReplicaContext } from './replica-context.ts'

/** The replica is closed once no more than this remains to be copied. */
const SWITCH_BYTES_MAX = 4 * 1_048_576
const POLL_MS = 100
/** A replica that cannot be closed for this long gives way to the moves that wait behind it. */
const SWITCH_WAIT_MS = 60_000
/** The interval at which a move must have less left to copy than before, to keep its turn. */
const PROGRESS_CHECK_MS = 30_000
const PREFERENCES_MAX = 10_000

export interface DirectoryMovesDeps extends ReplicaContext {
  find(topic: string, index: number): Partition | undefined
  /** `replica.alter.log.dirs.io.max.bytes.per.second` */
  bytesPerSecond(): number
  /**
   * Closes the replica, runs `replace`, and hosts the log that the store then has. Returns
   * undefined, and does nothing, if the replica cannot be restarted right now.
   */
  restart(partition: Partition, replace: () => Promise<void>): Promise<void> | undefined
}

export interface DirectoryMove {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  /** The target log directory. */
  readonly path: string
  /** The log as it was when the move was requested or started. */
  log: PartitionLog
  future?: FutureLog
}

export type MoveResult = 'completed' | 'cancelled' | 'failed'
type TurnResult = 'completed' | 'cancelled' | 'lagging'

export class DirectoryMoves {
  /** The number of moves that have started and ended, by result. */
  readonly results: Record<MoveResult, number> = { completed: 0, cancelled: 0, failed: 0 }
  readonly #deps: DirectoryMovesDeps
  /** Waiting and running moves by log name, in the order of their turns. */
  readonly #moves = new Map<string, DirectoryMove>()
  /** The directories that were requested for replicas that do not exist here yet. */
  readonly #preferences = new Map<string, string>()
  #current: DirectoryMove | undefined
  #switching: DirectoryMove | undefined
  #running: Promise<void> | undefined
  readonly #pauses = new Pauses()
  #isClosed = false

  constructor(deps: DirectoryMovesDeps) {
    this.#deps = deps
  }

  /** Starts a move and returns an error code. Naming the current directory cancels a move. */
  request(topic: string, index: number, requested: string): number {
    const trimmed = (path: string) => (path.endsWith('/') ? path.slice(0, -1) : path)
    const path = this.#deps.store.directories.find((one) => trimmed(one) === trimmed(requested))
    if (topic.length > TOPIC_LENGTH_MAX) return INVALID_TOPIC_EXCEPTION
    if (path === undefined) return LOG_DIR_NOT_FOUND
    const name = `${topic}-${index}`
    const partition = this.#deps.find(topic, index)
    const isSwitching = this.#switching?.topic === topic && this.#switching.index === index
    const replica = isSwitching ? this.#switching : partition
    if (replica === undefined) return this.#prefer(topic, index, path)
    if (partition?.state === 'failed') return KAFKA_STORAGE_ERROR
    const { topicId, log } = replica
    const known = this.#moves.get(name)
    if (known?.path === path && known.topicId === topicId) return NONE
    this.#cancel(name)
    if (!isSwitching && parentOf(log.directory) === path) return NONE
    this.#moves.set(name, { topic, topicId, index, path, log })
    this.#running ??= this.#runAll()
    return NONE
  }

  #prefer(topic: string, index: number, path: string): number {
    const { store } = this.#deps
    if (store.failedLogs().some((log) => log.topic === topic && log.partition === index)) {
      return KAFKA_STORAGE_ERROR
    }
    this.#preferences.set(`${topic}-${index}`, path)
    if (this.#preferences.size > PREFERENCES_MAX) {
      const [oldest] = this.#preferences.keys()
      this.#preferences.delete(oldest!)
    }
    const exists = this.#deps.image().topics.get(topic)?.partitions[index] !== undefined
    return exists ? REPLICA_NOT_AVAILABLE : UNKNOWN_TOPIC_OR_PARTITION
  }

  /** Returns, once, the directory that was requested for a replica before it existed. */
  takePreference(topic: string, index: number): string | undefined {
    const path = this.#preferences.get(`${topic}-${index}`)
    this.#preferences.delete(`${topic}-${index}`)
    return path
  }

  all(): Iterable<Readonly<DirectoryMove>> {
    return this.#moves.values()
  }

  /** The bytes that the waiting and running moves still have to copy. */
  get remainingBytes(): number {
    let bytes = 0
    for (const { log, future } of this.all()) bytes += future?.remainingBytes ?? log.sizeBytes()
    return bytes
  }

  /** The running move ends by itself, once it finds that it has been removed. */
  #cancel(name: string): void {
    const move = this.#moves.get(name)
    this.#moves.delete(name)
    if (move !== undefined && move !== this.#current) this.#end(move, 'cancelled')
  }

  async #runAll(): Promise<void> {
    // The iterator also visits the moves that are added meanwhile.
    for (const [name, move] of this.#moves) {
      const isWanted = () => this.#moves.get(name) === move
      this.#current = move
      const isLagging = await this.#takeTurn(move, isWanted)
      this.#current = undefined
      this.#switching = undefined
      if (!isWanted()) {
        if (isLagging) this.#end(move, 'cancelled')
        continue
      }
      this.#moves.delete(name)
      if (isLagging) this.#moves.set(name, move)
    }
    this.#running = undefined
  }

  /** Returns true if the move needs another turn. Otherwise it has ended. */
  async #takeTurn(move: DirectoryMove, isWanted: () => boolean): Promise<boolean> {
    const { logger, find } = this.#deps
    const partition = find(move.topic, move.index)
    if (partition === undefined || !this.#begin(move, partition)) {
      this.#end(move, 'cancelled')
      return false
    }
    const goesOn = () => isWanted() && !this.#isClosed && find(move.topic, move.index) === partition
    try {
      const result = await this.#copyAndSwitch(move, partition, goesOn)
      if (result !== 'lagging') {
        this.#end(move, result)
        return false
      }
      logger.warn('A replica grows faster than it is copied to another log directory', {
        event: 'replica.move_lagging',
        ...fieldsOf(move),
        remainingBytes: move.future!.remainingBytes,
      })
      return true
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#end(move, 'failed', error)
      return false
    }
  }

  /** Starts the copy in the move's first turn. Returns false if the move no longer applies. */
  #begin(move: DirectoryMove, { topicId, log }: Partition): boolean {
    if (move.future !== undefined) return log === move.log
    if (topicId !== move.topicId || parentOf(log.directory) === move.path) return false
    move.log = log
    move.future = this.#deps.store.mover.begin(log, move.path)
    this.#deps.logger.info('Moving a replica to another log directory', {
      event: 'replica.move_started',
      ...fieldsOf(move),
    })
    return true
  }

  /** Reports the result of a move that has started, and deletes its copy unless it is in use. */
  #end(move: DirectoryMove, result: MoveResult, error?: StorageError): void {
    if (move.future === undefined) return
    const { store, logger } = this.#deps
    const fields = fieldsOf(move)
    store.mover.end(move.log)
    this.results[result]++
    if (result === 'completed') {
      logger.info('Moved a replica to another log directory', {
        event: 'replica.move_completed',
        ...fields,
      })
    } else if (result === 'cancelled') {
      logger.info('Cancelled the move of a replica', { event: 'replica.move_cancelled', ...fields })
    } else {
      logger.error('Failed to move a replica to another log directory', {
        event: 'replica.move_failed',
        ...fields,
        error: error?.message,
      })
    }
  }

  /** Rejects with StorageError. */
  async #copyAndSwitch(
    move: DirectoryMove,
    partition: Partition,
    goesOn: () => boolean,
  ): Promise<TurnResult> {
    const { store, clock, restart } = this.#deps
    const { log } = partition
    const future = move.future!
    const progress = new Progress(clock, future)
    const pace = async (bytes: number) => (await this.#throttle(bytes, goesOn)) && progress.check()
    for (let waitedMs = 0; goesOn();) {
      if (
        partition.state === 'failed' ||
        partition.log.integrity.needsRepair ||
        waitedMs > SWITCH_WAIT_MS
      ) {
        const reason = 'the replica is offline, corrupt or still recovering'
        throw new StorageError('UNKNOWN', log.directory, { text: 'move' }, { reason })
      }
      const before = future.sizeBytes
      await future.catchUp(pace)
      if (!goesOn()) break
      if (progress.isLagging) return 'lagging'
      const isClose = future.remainingBytes <= SWITCH_BYTES_MAX
      if (!isClose && future.sizeBytes !== before) continue
      const replace = () => store.mover.switchOver(log, partition.watermark.sure)
      const switching = isClose ? restart(partition, replace) : undefined
      if (switching !== undefined) {
        this.#switching = move
        await switching
        return 'completed'
      }
      await this.#pauses.sleep(this.#deps.clock, POLL_MS)
      waitedMs += POLL_MS
    }
    return 'cancelled'
  }

  /** Waits in short steps, so that a new rate or a cancellation applies quickly. */
  async #throttle(bytes: number, goesOn: () => boolean): Promise<boolean> {
    for (let owed = bytes; goesOn();) {
      const bytesPerMs = this.#deps.bytesPerSecond() / 1000
      if (owed <= bytesPerMs) return true
      const stepMs = Math.min(POLL_MS, owed / bytesPerMs)
      await this.#pauses.sleep(this.#deps.clock, stepMs)
      owed = Math.floor(owed - stepMs * bytesPerMs)
    }
    return false
  }

  /** Cancels all moves. A switch that has begun is completed. */
  async close(): Promise<void> {
    this.#isClosed = true
    for (const name of this.#moves.keys()) this.#cancel(name)
    this.#pauses.wakeAll()
    await this.#running
  }
}

function fieldsOf({ topic, index, log, path }: DirectoryMove) {
  return { topic, partition: index, from: parentOf(log.directory), to: path }
}

/** Detects that a copy does not get closer to the end of its log. */
class Progress {
  isLagging = false
  readonly #clock: Clock
  readonly #future: FutureLog
  #checkedMs: number
  #remainingBytes: number

  constructor(clock: Clock, future: FutureLog) {
    this.#clock = clock
    this.#future = future
    this.#checkedMs = clock.monotonicMs()
    this.#remainingBytes = future.remainingBytes
  }

  /** Returns false if the copy is lagging. */
  check(): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#checkedMs < PROGRESS_CHECK_MS) return true
    const { remainingBytes } = this.#future
    this.isLagging = remainingBytes > SWITCH_BYTES_MAX && remainingBytes >= this.#remainingBytes
    this.#checkedMs = nowMs
    this.#remainingBytes = remainingBytes
    return !this.isLagging
  }
}
