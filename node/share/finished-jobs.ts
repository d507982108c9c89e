/**
 * Decides when a replica of a queue or a dead-letter topic removes the finished jobs from the
 * expired segments that an older, unfinished job keeps (decision 28). The leader counts, and each
 * replica compares that count with its own size. The cleaner then rewrites the segments.
 */
import { ANONYMOUS } from '../../base/security/acls.ts'
import { batchOf } from '../../kafka/coordinator/share/leader/log-reader.ts'
import {
  FINISHED_SHARE,
  type HeldCensus,
  type JobFilter,
  sizeOfSegments,
} from '../../kafka/coordinator/share/queue/held-bytes.ts'
import type { Partition } from '../../replication/partition.ts'
import type { HeldSegment, Thinning } from '../../storage/log/retention.ts'
import type { Relay } from '../relay/relay.ts'
import type { Partitions } from '../replicas/partitions.ts'

export interface FinishedJobsDeps {
  readonly relay: Pick<Relay, 'serve' | 'call'>
  readonly partitions: Pick<Partitions, 'find' | 'topic' | 'leader'>
  /** `queue.retention.hold.bytes` */
  bytesMaxOf(topic: string): number
  /** Returns undefined unless the replica leads. */
  censusOf(replica: Partition): HeldCensus | undefined
  /** Returns undefined if the progress is unknown. */
  filterOf(replica: Partition, groupIds: readonly string[]): Promise<JobFilter | undefined>
}

type Place = Pick<Partition, 'topic' | 'topicId' | 'index'>

const SERVICE = 'held-jobs'
const TIMEOUT_MS = 10_000
const NODE = { principal: ANONYMOUS, host: '' }

const encode = (value: unknown): Buffer => Buffer.from(JSON.stringify(value))

export class FinishedJobs {
  readonly #deps: FinishedJobsDeps
  readonly #due = new WeakMap<Partition, Thinning>()
  /** The sizes for which a pass was last completed. Another one would remove nothing. */
  readonly #done = new WeakMap<Partition, string>()

  constructor(deps: FinishedJobsDeps) {
    this.#deps = deps
    deps.relay.serve(SERVICE, async (_user, body) => {
      const { topic, topicId, index } = JSON.parse(body.toString()) as Place
      const replica = deps.partitions.find(topic, index)
      return encode((replica?.topicId === topicId && deps.censusOf(replica)) || null)
    })
  }

  thinningOf(replica: Partition): Thinning | undefined {
    return this.#due.get(replica)
  }

  /** Called after each retention check, with the expired segments that the replica keeps. */
  async onHeld(replica: Partition, segments: readonly HeldSegment[]): Promise<void> {
    const bytesMin = FINISHED_SHARE * this.#deps.bytesMaxOf(replica.topic)
    this.#due.delete(replica)
    // The held segments of a tiered topic are in the object store.
    if (replica.log.config.tier || sizeOfSegments(segments) <= bytesMin) return
    const census = await this.#askLeader(replica)
    if (census === undefined) return
    const counted = segments.filter(({ nextOffset }) => nextOffset <= census.endOffset)
    const sizes = `${sizeOfSegments(counted)} ${census.unfinishedBytes}`
    if (sizeOfSegments(counted) - census.unfinishedBytes <= bytesMin) return
    if (this.#done.get(replica) === sizes) return
    const filter = await this.#deps.filterOf(replica, census.groupIds)
    if (filter === undefined) return
    this.#due.set(replica, {
      endOffset: counted.at(-1)!.nextOffset,
      neededIn: async (batch) => new Set(await filter.unfinishedIn(batchOf(batch))),
      onDone: () => {
        this.#due.delete(replica)
        this.#done.set(replica, sizes)
      },
    })
  }

  async #askLeader({ topic, topicId, index }: Place): Promise<HeldCensus | undefined> {
    const { relay, partitions } = this.#deps
    const known = partitions.topic(topic)
    const nodeId = known === undefined ? -1 : partitions.leader(known, index).leaderId
    if (nodeId < 0) return undefined
    const call = { nodeId, user: NODE, service: SERVICE, body: encode({ topic, topicId, index }) }
    const response = await relay.call({ ...call, timeoutMs: TIMEOUT_MS })
    return (response && JSON.parse(response.toString())) ?? undefined
  }
}
