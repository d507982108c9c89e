/** An idempotent producer that keeps five batches in flight and recovers as librdkafka does. */
import { encodeBatch, type NewRecord } from '../../../base/wire/batch/records.ts'
import { NONE, OUT_OF_ORDER_SEQUENCE_NUMBER } from '../../../base/wire/errors.ts'
import { produce } from '../../../base/wire/messages/00-produce.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'

const REQUEST_MS = 5000
const BACKOFF_MS = 200
const RECONNECT_MS = 100
/** The last version that names a topic. */
const VERSION = 12
/** A request for this partition shows a leader who uses the connection, and stores nothing. */
const ABSENT = 1000

export class PipeliningProducer {
  readonly #producerId: number
  /** The epoch and the next sequence, by partition. */
  readonly #states = new Map<string, { epoch: number; sequence: number }>()

  constructor(producerId: number) {
    this.#producerId = producerId
  }

  /**
   * Sends each record as a batch of its own, until all are acknowledged. The first `lostCount`
   * requests are lost with a connection that the producer has used, and the rest go on a new one.
   */
  async send(
    client: Cluster,
    place: { readonly topic: string; readonly index: number },
    records: readonly NewRecord[],
    lostCount: number,
  ): Promise<void> {
    const { topic, index } = place
    const state = this.#states.getOrInsertComputed(`${topic}-${index}`, () => ({
      epoch: 0,
      sequence: 0,
    }))
    const attempt = async (record: NewRecord, at: number, lane?: string): Promise<number> => {
      const sender = { producerId: this.#producerId, producerEpoch: state.epoch }
      const batch = encodeBatch([record], { ...sender, baseSequence: state.sequence + at })
      const { partitions } = await client.refresh(topic)
      const connection = await client.node(partitions[index]!.leaderId, lane)
      const partitionData = [{ index: lane === undefined ? index : ABSENT, records: batch }]
      const topicData = [{ name: topic, partitionData }]
      const body = { acks: -1, timeoutMs: REQUEST_MS / 2, topicData }
      const { responses } = await connection.request(produce, body, REQUEST_MS, VERSION)
      return responses[0]!.partitionResponses[0]!.errorCode
    }
    if (lostCount > 0) {
      await attempt(records[0]!, 0, 'broken').catch(() => {})
      await client.closeLane('broken')
      await client.pause(RECONNECT_MS)
    }
    for (let left = records, lost = lostCount; left.length > 0; lost = 0) {
      const codes = await Promise.all(
        left.map((record, at) => (at < lost ? undefined : attempt(record, at).catch(() => {}))),
      )
      const failedAt = [...codes, undefined].findIndex((code) => code !== NONE)
      left = left.slice(failedAt)
      state.sequence += failedAt
      if (codes[failedAt] === OUT_OF_ORDER_SEQUENCE_NUMBER) {
        state.epoch++
        state.sequence = 0
      }
      if (left.length > 0) await client.pause(BACKOFF_MS)
    }
  }
}
