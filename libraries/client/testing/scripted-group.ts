/** A scripted broker that assigns the topic `in` to the one member of a consumer group. */
import { fetch } from '../../../base/wire/messages/01-fetch.ts'
import { listOffsets } from '../../../base/wire/messages/02-list-offsets.ts'
import { offsetCommit } from '../../../base/wire/messages/08-offset-commit.ts'
import { offsetFetch } from '../../../base/wire/messages/09-offset-fetch.ts'
import { describeConfigs } from '../../../base/wire/messages/32-describe-configs.ts'
import { consumerGroupHeartbeat } from '../../../base/wire/messages/68-consumer-group-heartbeat.ts'
import { ScriptedBroker, topicIdOf } from './scripted-broker.ts'

const TOPIC = { name: 'in', topic: 'in', topicId: topicIdOf('in') }
const SESSION = {
  name: 'consumer.session.timeout.ms',
  value: '45000',
  readOnly: false,
  isSensitive: false,
  synonyms: [],
}
const EARLIEST = -2

const topicsWith = <T>(fields: T) => [
  { ...TOPIC, partitions: [{ partitionIndex: 0, errorCode: 0, ...fields }] },
]

export class ScriptedGroup extends ScriptedBroker {
  committed = -1
  isMember = false

  constructor() {
    super()
    const log = this.log(TOPIC.name)
    const assignment = { topicPartitions: [{ ...TOPIC, partitions: [0] }] }
    this.on(consumerGroupHeartbeat, ({ memberId, memberEpoch }) => {
      this.isMember = memberEpoch >= 0
      return { errorCode: 0, memberId, memberEpoch: 1, heartbeatIntervalMs: 1000, assignment }
    })
    this.on(describeConfigs, ({ resources }) => ({
      results: [...resources].map((one) => ({
        ...one,
        errorCode: 0,
        errorMessage: null,
        configs: [SESSION],
      })),
    }))
    this.on(offsetFetch, ({ groups }) => {
      const topics = topicsWith({ committedOffset: this.committed, metadata: '' })
      return { groups: [...groups].map(({ groupId }) => ({ groupId, errorCode: 0, topics })) }
    })
    this.on(offsetCommit, ({ topics: [topic] }) => {
      for (const { committedOffset } of topic!.partitions) this.committed = committedOffset
      return { topics: topicsWith({}) }
    })
    this.on(listOffsets, ({ topics: [topic] }) => {
      const [partition] = topic!.partitions
      return { topics: topicsWith({ offset: partition!.timestamp === EARLIEST ? 0 : log.length }) }
    })
    this.on(fetch, async ({ topics: [topic], maxWaitMs }) => {
      const [partition] = topic!.partitions
      if (partition!.fetchOffset === log.length) await this.sleep(maxWaitMs)
      const records = this.batchFrom(TOPIC.name, partition!.fetchOffset)
      const ends = { highWatermark: log.length, lastStableOffset: log.length }
      return { responses: topicsWith({ ...ends, records, abortedTransactions: null }) }
    })
  }
}
