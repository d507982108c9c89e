/**
 * Detects transactional requests that were delayed on a connection which their producer has since
 * abandoned. Before transaction version 2 (KIP-890) a producer keeps its epoch from one transaction
 * to the next, so such a request would be applied to the wrong transaction (KAFKA-17754).
 *
 * A request may be late in two cases: this node has since seen the producer on a newer connection,
 * or the producer made progress under another coordinator and the request may be older than that.
 * Neither case proves that the request is late, so the connection is closed after the error
 * response, and a producer that was still using it reconnects.
 *
 * kafkajs keeps one connection per broker and does not retry most of these errors, but it does
 * reconnect when an idle connection is closed. So when a coordinator returns and finds that a
 * producer has made progress, it closes that producer's connection before the next request.
 */
import type { Clock } from '../../base/clock.ts'
import type { RequestConnection, RequestContext } from '../api/define.ts'

export type RequestOrigin = Pick<RequestContext, 'connectionId' | 'connection'>

/**
 * Summarizes what a producer has written to a coordinator's log. The result changes whenever the
 * producer makes progress, and is undefined if the log has nothing from it.
 */
export type ProgressOf = (producer: string) => string | undefined

/** A period in which another node may have been the coordinator, in monotonic time. */
interface Absence {
  readonly resignedMs: number
  readonly returnedMs: number
}

interface Leadership {
  /** By name, least recently seen first. */
  readonly producers: Map<string, Producer>
  epoch: number
  /** When this node last stopped leading the partition, or undefined while it leads. */
  resignedMs: number | undefined
  lastAbsence?: Absence
  /** True until the coordinator has checked which producers made progress during `lastAbsence`. */
  isUnchecked?: boolean
  /** Defined while the coordinator is active. */
  progressOf?: ProgressOf | undefined
}

interface Producer {
  /** The newest connection on which the producer was seen. */
  readonly connectionId: number
  readonly connection: RequestConnection | undefined
  /** The last period in which the producer made progress under another coordinator. */
  overtaken: Absence | undefined
  /** The producer's progress when this node's coordinator was last deactivated. */
  progress: string | undefined
}

/** The least recently seen producers are evicted beyond this limit. */
const PRODUCERS_MAX = 100_000
/** The number of connected producers that one eviction may pass over. */
const SPARED_MAX = 16
/** The heap size of an entry with its name. */
const PRODUCER_BYTES = 150
const NEVER = Number.NEGATIVE_INFINITY

export class LateRequestGuard {
  /** Number of rejected requests. */
  rejected = 0
  readonly #clock: Clock
  readonly #producersMax: number
  readonly #partitions = new Map<number, Leadership>()
  #size = 0
  /**
   * The highest connection ID of any evicted producer. It is assumed to be the newest connection of
   * every producer that has no entry.
   */
  #evictedId = -1

  constructor(clock: Clock, producersMax = PRODUCERS_MAX) {
    this.#clock = clock
    this.#producersMax = producersMax
  }

  get sizeBytes(): number {
    return this.#size * PRODUCER_BYTES
  }

  /**
   * Called when this node becomes the partition's leader. Records a period in which another node
   * may have been the coordinator, if at least one leader epoch was skipped. Epochs 0 and 1 never
   * count: a request can be overtaken only if leadership moved from this node to another and back.
   */
  onLeadership(partition: number, epoch: number): void {
    const leadership: Leadership = this.#partitions.get(partition) ?? {
      producers: new Map(),
      epoch: 0,
      resignedMs: NEVER,
    }
    this.#partitions.set(partition, leadership)
    if (epoch > leadership.epoch + 1) {
      const returnedMs = this.#clock.monotonicMs()
      leadership.lastAbsence = { resignedMs: leadership.resignedMs ?? returnedMs, returnedMs }
      leadership.isUnchecked = true
    }
    leadership.epoch = epoch
    leadership.resignedMs = undefined
  }

  onResignation(partition: number): void {
    const leadership = this.#partitions.get(partition)
    if (leadership !== undefined) leadership.resignedMs ??= this.#clock.monotonicMs()
  }

  /** Called when the coordinator has loaded its log, before it serves any request. */
  onActivated(partition: number, progressOf: ProgressOf): void {
    const leadership = this.#partitions.get(partition)!
    leadership.progressOf = progressOf
    if (leadership.isUnchecked !== true) return
    leadership.isUnchecked = false
    for (const [name, producer] of leadership.producers) {
      if (progressOf(name) === producer.progress) continue
      producer.overtaken = leadership.lastAbsence
      producer.connection?.closeAfterLateRequest()
    }
  }

  /** Saves each producer's progress. Called before the coordinator drops its state. */
  onDeactivated(partition: number): void {
    const leadership = this.#partitions.get(partition)!
    for (const [name, producer] of leadership.producers) {
      producer.progress = leadership.progressOf!(name)
    }
    leadership.progressOf = undefined
  }

  /**
   * Returns true, and closes the connection after the response, if the request may be late. The
   * coordinator must be active.
   */
  rejects(partition: number, name: string, { connectionId, connection }: RequestOrigin): boolean {
    const { producers } = this.#partitions.get(partition)!
    const known = producers.get(name)
    const overtaken = known === undefined ? this.#assumedAbsence(partition, name) : known.overtaken
    const newestId = known?.connectionId ?? this.#evictedId
    // Mutation test: accept-late-request, accept-after-move
    if (connectionId < newestId || mayPredate(connection, overtaken)) {
      this.rejected++
      connection?.closeAfterLateRequest()
      return true
    }
    if (!producers.delete(name)) this.#size++
    producers.set(name, { connectionId, connection, overtaken, progress: undefined })
    if (this.#size > this.#producersMax) this.#evict()
    return false
  }

  /**
   * Evicts the least recently seen producer of the partition that has the most. It prefers one that
   * has disconnected, because a connected one would have its next request rejected.
   */
  #evict(): void {
    const { producers } = [...this.#partitions.values()].reduce((largest, one) => {
      return one.producers.size > largest.producers.size ? one : largest
    })
    let spared = 0
    for (const [name, producer] of producers) {
      producers.delete(name)
      if (producer.connection?.isOpen === true && spared++ < SPARED_MAX) {
        producers.set(name, producer)
        continue
      }
      this.#size--
      this.#evictedId = Math.max(this.#evictedId, producer.connectionId)
      return
    }
  }

  /**
   * Returns the last absence if the log has records of a producer that this node has not seen,
   * because another coordinator must have written them.
   */
  #assumedAbsence(partition: number, name: string): Absence | undefined {
    const { lastAbsence, progressOf } = this.#partitions.get(partition)!
    return progressOf!(name) === undefined ? undefined : lastAbsence
  }
}

/** Returns true if a request on this connection may have been sent before the absence ended. */
function mayPredate(connection: RequestConnection | undefined, absence?: Absence): boolean {
  if (connection === undefined || absence === undefined) return false
  if (connection.openedMs <= absence.resignedMs) return true
  // A connection that was opened while another node was the coordinator normally carries some
  // request during that time. If it carried none, a client with stale metadata may have opened it
  // for this very request, which was then delayed.
  return connection.openedMs <= absence.returnedMs && connection.firstUsedMs > absence.returnedMs
}
