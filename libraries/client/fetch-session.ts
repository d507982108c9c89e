/**
 * An incremental fetch session with one broker (KIP-227). Its requests and responses leave out the
 * partitions that have not changed.
 *
 * Invariant: a request is incremental only if the previous one had an ordinary response. After any
 * error or redirection, the next request lists all partitions and replaces the session.
 */

import type { fetch } from '../../base/wire/messages/01-fetch.ts'
import type { Infer } from '../../base/wire/schema.ts'

export type FetchResult = Infer<typeof fetch.response>
export type PartitionResult = FetchResult['responses'][number]['partitions'][number]

/** The fields of one partition in a request. */
export interface PartitionRequest {
  /** `topic/partition` */
  readonly name: string
  readonly topic: string
  readonly topicId: string
  readonly partition: number
  readonly fetchOffset: number
  readonly currentLeaderEpoch: number
  readonly lastFetchedEpoch: number
}

export interface SessionRequest {
  readonly sessionId: number
  readonly sessionEpoch: number
  readonly listed: readonly PartitionRequest[]
  readonly forgotten: readonly PartitionRequest[]
}

const NO_SESSION = 0
const OPENING = 0
const CLOSING = -1
const EPOCH_MAX = 0x7fff_ffff

export class FetchSession<Parked> {
  /** Partitions that stay in the session although `request` is not given them, by name. */
  readonly parked = new Map<string, Parked>()
  #id = NO_SESSION
  #nextEpoch = OPENING
  /** The partitions as the broker has them, by name. */
  readonly #sent = new Map<string, PartitionRequest>()
  /** The last result of each partition, by the topic's ID or name as in the response. */
  readonly #results = new Map<string, PartitionResult[]>()
  /** Topic names by ID. */
  readonly #names = new Map<string, string>()

  /** True if the next request can be incremental. */
  get isOpen(): boolean {
    return this.#nextEpoch !== OPENING
  }

  /**
   * Returns what to send in order to fetch `wanted`. Without `isKept`, the session ends. Only an
   * incremental request covers the parked partitions.
   */
  request(wanted: readonly PartitionRequest[], isKept: boolean): SessionRequest {
    const sent = this.#sent
    const changed = wanted.filter((one) => !isSame(one, sent.get(one.name)))
    const isRecreated = changed.some(
      ({ name, topicId }) => (sent.get(name)?.topicId ?? topicId) !== topicId,
    )
    const sessionEpoch = !isKept ? CLOSING : isRecreated ? OPENING : this.#nextEpoch
    this.#nextEpoch = OPENING
    if (sessionEpoch <= OPENING) {
      sent.clear()
      this.#names.clear()
      this.#results.clear()
    }
    const listed = sessionEpoch > OPENING ? changed : wanted
    for (const one of isKept ? listed : []) {
      sent.set(one.name, one)
      this.#names.set(one.topicId, one.topic)
    }
    const forgotten = sent.size > wanted.length + this.parked.size ? this.#keepOnly(wanted) : []
    return { sessionId: this.#id, sessionEpoch, listed, forgotten }
  }

  #keepOnly(wanted: readonly PartitionRequest[]): PartitionRequest[] {
    const names = new Set(wanted.map(({ name }) => name))
    const forgotten = [...this.#sent.values()].filter(
      ({ name }) => !names.has(name) && !this.parked.has(name),
    )
    for (const { name } of forgotten) this.#sent.delete(name)
    return forgotten
  }

  onResponse({ sessionEpoch }: SessionRequest, response: FetchResult): void {
    this.#id = response.sessionId
    let isOrdinary = response.errorCode === 0
    for (const { topic, topicId, partitions } of response.responses) {
      const results = this.#results.get(topic || topicId) ?? []
      this.#results.set(topic || topicId, results)
      for (const one of partitions) {
        results[one.partitionIndex] = one
        isOrdinary &&=
          one.errorCode === 0 && one.preferredReadReplica === -1 && one.divergingEpoch.endOffset < 0
      }
    }
    if (isOrdinary && this.#id !== NO_SESSION) this.#nextEpoch = (sessionEpoch % EPOCH_MAX) + 1
  }

  /** Returns the parked partitions for which a response has news. */
  parkedIn({ responses }: FetchResult): Parked[] {
    if (this.parked.size === 0) return []
    return responses.flatMap(({ topic, topicId, partitions }) => {
      const name = topic || this.#names.get(topicId)
      return partitions.flatMap((one) => this.parked.get(`${name}/${one.partitionIndex}`) ?? [])
    })
  }

  /** Must be called for each wanted partition after a response. Records are returned only once. */
  take(
    place: Pick<PartitionRequest, 'topic' | 'topicId' | 'partition'>,
  ): PartitionResult | undefined {
    const results = this.#results.get(place.topicId) ?? this.#results.get(place.topic)
    const result = results?.[place.partition]
    if (result?.records) results![place.partition] = { ...result, records: null }
    return result
  }
}

function isSame(one: PartitionRequest, other: PartitionRequest | undefined): boolean {
  return (
    one.fetchOffset === other?.fetchOffset &&
    one.currentLeaderEpoch === other.currentLeaderEpoch &&
    one.lastFetchedEpoch === other.lastFetchedEpoch &&
    one.topicId === other.topicId
  )
}
