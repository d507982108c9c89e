/** Reads which dead letters have been replayed or discarded, from their group's coordinator. */
import { ANONYMOUS } from '../../base/security/acls.ts'
import { partitionOf } from '../../base/wire/coordinator-partition.ts'
import { GROUP_ID_NOT_FOUND, NONE } from '../../base/wire/errors.ts'
import { ReplayProgress } from '../../base/wire/queue/replay-progress.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import type { GroupCoordinator } from '../../kafka/coordinator/group/group-coordinator.ts'
import { OFFSETS_TOPIC } from '../../kafka/coordinator/group/records.ts'
import type { Relay } from '../relay/relay.ts'
import type { Partitions } from '../replicas/partitions.ts'

export interface ReplayOffsetsDeps {
  readonly relay: Pick<Relay, 'serve' | 'call'>
  readonly partitions: Pick<Partitions, 'topic' | 'leader'>
  groups(): Pick<GroupCoordinator, 'offsetsOf'>
}

interface Asked {
  readonly groupId: string
  readonly topic: string
  readonly partition: number
}

const SERVICE = 'replay-offsets'
const TIMEOUT_MS = 10_000
const NODE = { principal: ANONYMOUS, host: '' }

const encode = (value: unknown): Buffer => Buffer.from(JSON.stringify(value))

export class ReplayOffsets {
  readonly #deps: ReplayOffsetsDeps

  constructor(deps: ReplayOffsetsDeps) {
    this.#deps = deps
    deps.relay.serve(SERVICE, async (_user, body) =>
      encode(await this.#fetch(JSON.parse(body.toString()))),
    )
  }

  /** Returns undefined if the coordinator is unavailable, or does not have this service. */
  async read(asked: Asked): Promise<ReplayProgress | undefined> {
    const { relay, partitions } = this.#deps
    const topic = partitions.topic(OFFSETS_TOPIC.name)
    if (topic === undefined) return ReplayProgress.of()
    const { leaderId } = partitions.leader(topic, partitionOf(asked.groupId, topic.partitionCount))
    if (leaderId < 0) return undefined
    const call = { nodeId: leaderId, user: NODE, service: SERVICE, body: encode(asked) }
    const response = await relay.call({ ...call, timeoutMs: TIMEOUT_MS })
    const commit = response && JSON.parse(response.toString())
    return commit ? ReplayProgress.of(commit) : undefined
  }

  /** Returns null if the committed offset is unknown. */
  async #fetch({ groupId, topic, partition }: Asked) {
    const topics = [{ name: topic, topicId: ZERO_UUID, partitionIndexes: [partition] }]
    const asked = { groupId, memberId: null, memberEpoch: -1, topics }
    const group = await this.#deps.groups().offsetsOf(asked, false)
    if (group.errorCode === GROUP_ID_NOT_FOUND) return { committedOffset: -1, metadata: null }
    const found = group.topics[0]?.partitions[0]
    return found?.errorCode === NONE ? found : null
  }
}
