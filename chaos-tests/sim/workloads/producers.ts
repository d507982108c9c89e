/** A producer with retries: `odradek/client`, or its accumulator with acks=1. */

import { bytes, type RecordPosition, SendError, topic } from '../../../libraries/client/client.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { clientOn } from '../../../libraries/client/connected-client.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import type { Send } from '../../checkers/history.ts'
import type { ClientContext } from './client-context.ts'
import { encodePayload } from './payload.ts'

export interface ProducerSpec {
  readonly kind: 'producer'
  readonly topic: string
  readonly partitions: number
  readonly isIdempotent: boolean
  readonly compression: 'none' | 'gzip' | 'snappy' | 'lz4' | 'zstd'
  readonly batchMax: number
  readonly paddingMax: number
  readonly pauseMs: number
  /** Number of batches in flight at a time. */
  readonly lanes: number
  readonly timeoutMs: number
  readonly deliveryTimeoutMs: number
}

/** Sends until the context ends, `lanes` batches at a time. */
export async function runProducer(context: ClientContext, spec: ProducerSpec): Promise<void> {
  const { random } = context
  const cluster = context.connect(spec.timeoutMs)
  const produce = senderOf(context, cluster, spec)
  let sequence = 0
  // Each lane has its own partitions, so that a partition's records are sent in call order.
  const laneCount = Math.min(spec.lanes, spec.partitions)
  const lanes = Array.from({ length: laneCount }, async (_, lane) => {
    const own = Math.ceil((spec.partitions - lane) / laneCount)
    while (!context.isOver) {
      const partition = lane + laneCount * random.below(own)
      const values = Array.from(
        { length: 1 + random.below(spec.batchMax) },
        () => `${context.name}:${sequence++}`,
      )
      await sendOne(context, spec, { produce, partition, values })
      await context.rest(spec.pauseMs)
    }
  })
  await Promise.all(lanes)
  await cluster.close()
}

type Produce = (records: { value: Buffer; partition: number }[]) => Promise<RecordPosition[]>

function senderOf({ random }: ClientContext, cluster: Cluster, spec: ProducerSpec): Produce {
  const options = { compression: spec.compression, deliveryTimeoutMs: spec.deliveryTimeoutMs }
  if (spec.isIdempotent) {
    const client = clientOn(cluster, random.split('client'), options)
    const target = topic(spec.topic, { value: bytes })
    return (records) => client.send(target, records)
  }
  const producer = new Producer(cluster, { ...options, acks: 1 })
  return (records) => producer.send(spec.topic, records)
}

async function sendOne(
  context: ClientContext,
  spec: ProducerSpec,
  deps: { produce: Produce; partition: number; values: readonly string[] },
): Promise<void> {
  const { random, recorder } = context
  const { produce, partition, values } = deps
  const send = recorder.begin<Send>({
    op: 'send',
    client: context.name,
    producer: context.name,
    topic: spec.topic,
    partition,
    acks: spec.isIdempotent ? -1 : 1,
    isIdempotent: spec.isIdempotent,
    values,
    startMs: recorder.nowMs,
    outcome: 'unknown',
  })
  try {
    const records = values.map((value) => {
      return { value: encodePayload(value, random.below(spec.paddingMax + 1)), partition }
    })
    const [first] = await produce(records)
    recorder.sent(send, first?.offset ?? -1)
  } catch (error) {
    recorder.failed(send, error)
    if (error instanceof SendError && !error.mayHaveBeenWritten) send.outcome = 'refused'
    await context.pause(100)
  }
}
