/** A scripted broker that delivers each job of the topic `jobs` once, and notes what comes back. */
import { shareGroupHeartbeat } from '../../../base/wire/messages/76-share-group-heartbeat.ts'
import { shareFetch } from '../../../base/wire/messages/78-share-fetch.ts'
import {
  type ShareAcknowledgeRequest,
  shareAcknowledge,
} from '../../../base/wire/messages/79-share-acknowledge.ts'
import { ScriptedBroker, topicIdOf } from '../../client/testing/scripted-broker.ts'
import type { AddOptions } from '../job.ts'
import { recordOf } from '../options.ts'

export const LOCK_MS = 3000
const TOPIC_ID = topicIdOf('jobs')
const TYPES = ['gap', 'accept', 'release', 'reject', 'renew']

function responseWith<T>(fields: T) {
  const partition = { partitionIndex: 0, currentLeader: { leaderId: 1, leaderEpoch: 0 }, ...fields }
  const responses = [{ topicId: TOPIC_ID, partitions: [partition] }]
  return { errorCode: 0, acquisitionLockTimeoutMs: LOCK_MS, responses, nodeEndpoints: [] }
}

export class ScriptedQueue extends ScriptedBroker {
  /** The acknowledgement of each offset, such as 'accept', 'release 750' or 'postpone 0'. */
  readonly outcomes: string[] = []
  renewals = 0
  delivered = 0
  /** False for Apache Kafka, which has none of Odradek's extensions to share groups. */
  keepsLocks = true
  acknowledgeError = 0
  heartbeatError = 0
  readonly #deliveryCounts: number[] = []

  constructor() {
    super()
    const assignment = { topicPartitions: [{ topicId: TOPIC_ID, partitions: [0] }] }
    this.on(shareGroupHeartbeat, () => {
      return {
        errorCode: this.heartbeatError,
        memberEpoch: 1,
        heartbeatIntervalMs: 1000,
        assignment,
      }
    })
    this.on(shareAcknowledge, ({ topics }) => responseWith({ errorCode: this.#note(topics) }))
    this.on(shareFetch, async ({ topics, maxRecords, maxWaitMs }) => {
      const acknowledgeErrorCode = this.#note(topics)
      if (this.delivered === this.#deliveryCounts.length) await this.sleep(maxWaitMs)
      const from = this.delivered
      const acquiredRecords = this.#deliveryCounts
        .slice(from, from + maxRecords)
        .map((deliveryCount, at) => {
          return { firstOffset: from + at, lastOffset: from + at, deliveryCount }
        })
      this.delivered += acquiredRecords.length
      const records = this.batchFrom('jobs', from)
      const response = responseWith({
        errorCode: 0,
        acknowledgeErrorCode,
        records,
        acquiredRecords,
      })
      return { ...response, keepsLocks: this.keepsLocks }
    })
  }

  add(text: string, deliveryCount = 1, options: AddOptions = {}): void {
    const { key = null, value, headers = [] } = recordOf(Buffer.from(text), options)
    this.log('jobs').push({ timestampMs: 0, key, value, headers })
    this.#deliveryCounts.push(deliveryCount)
  }

  #note(topics: ShareAcknowledgeRequest['topics']): number {
    const batches = [...topics].flatMap(({ partitions: [one] }) => [...one!.acknowledgementBatches])
    for (const batch of batches.filter(({ isDisowned }) => !isDisowned)) {
      const { firstOffset, lastOffset, isPostponed, releaseDelayMs } = batch
      const [code] = batch.acknowledgeTypes
      const type = isPostponed ? 'postpone' : TYPES[code!]!
      for (let offset = firstOffset; offset <= lastOffset; offset++) {
        if (type === 'renew') this.renewals++
        else this.outcomes[offset] = releaseDelayMs < 0 ? type : `${type} ${releaseDelayMs}`
      }
    }
    return batches.every(({ isDisowned }) => isDisowned) ? 0 : this.acknowledgeError
  }
}
