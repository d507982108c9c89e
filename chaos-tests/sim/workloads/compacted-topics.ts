/**
 * Producers and consumers for compacted topics. Producers keep overwriting a few keys and sometimes
 * delete them. Consumers repeatedly read a whole partition.
 */
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import type { Put, Row, Table } from '../../checkers/history.ts'
import type { ClientContext } from './client-context.ts'
import { decodePayload, encodePayload } from './payload.ts'

export interface PutterSpec {
  readonly kind: 'putter'
  readonly topic: string
  readonly partitions: number
  readonly keys: number
  readonly batchMax: number
  readonly paddingMax: number
  /** Probability that a record is a tombstone. */
  readonly deletionChance: number
  readonly pauseMs: number
  readonly timeoutMs: number
  readonly deliveryTimeoutMs: number
}

export interface TableReaderSpec {
  readonly kind: 'table-reader'
  readonly topic: string
  readonly partitions: number
  /** `delete.retention.ms` of the topic. */
  readonly deletionMs: number
  readonly pauseMs: number
  readonly timeoutMs: number
}

export async function runPutter(context: ClientContext, spec: PutterSpec): Promise<void> {
  const { random, recorder, name: client } = context
  const cluster = context.connect(spec.timeoutMs)
  const { deliveryTimeoutMs } = spec
  const producer = new Producer(cluster, { deliveryTimeoutMs })
  let sequence = 0
  while (!context.isOver) {
    const partition = random.below(spec.partitions)
    const rows = Array.from({ length: 1 + random.below(spec.batchMax) }, (): Row => {
      const value = random.chance(spec.deletionChance) ? null : `${client}:${sequence++}`
      return [`${random.below(spec.keys)}`, value]
    })
    const put = recorder.begin<Put>({
      op: 'put',
      client,
      topic: spec.topic,
      partition,
      rows,
      startMs: recorder.nowMs,
      outcome: 'unknown',
    })
    try {
      const records = rows.map(([key, value]) => {
        const bytes =
          value === null ? null : encodePayload(value, random.below(spec.paddingMax + 1))
        return { key: Buffer.from(key), value: bytes, partition }
      })
      const [first] = await producer.send(spec.topic, records)
      recorder.sent(put, first!.offset)
    } catch (error) {
      recorder.failed(put, error)
      await context.pause(100)
    }
    await context.rest(spec.pauseMs)
  }
  await cluster.close()
}

export async function runTableReader(context: ClientContext, spec: TableReaderSpec): Promise<void> {
  const { random } = context
  while (!context.isOver) {
    const cluster = context.connect(spec.timeoutMs)
    const partition = random.below(spec.partitions)
    try {
      await readTable(context, new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 100 }), {
        topic: spec.topic,
        partition,
        deletionMs: spec.deletionMs,
        isCalm: false,
      })
    } catch (error) {
      context.recorder.unread(context.name, error)
      await context.pause(100)
    }
    await cluster.close()
    await context.rest(spec.pauseMs)
  }
}

/** Reads a partition from its start to its current end. Client errors propagate. */
export async function readTable(
  context: ClientContext,
  consumer: Fetcher,
  what: Pick<Table, 'topic' | 'partition' | 'deletionMs' | 'isCalm'>,
): Promise<void> {
  const { recorder } = context
  const { topic, partition } = what
  const startMs = recorder.nowMs
  const toOffset = await consumer.offset(topic, partition, 'latest')
  await consumer.assign([{ topic, partition, offset: 0 }])
  const rows: Table['rows'][number][] = []
  while (consumer.positions()[0]!.offset < toOffset && !context.isOver) {
    for (const { offset, key, value } of await consumer.poll()) {
      rows.push([offset, String(key), value === null ? null : decodePayload(value)])
    }
  }
  if (consumer.positions()[0]!.offset < toOffset) return
  const endMs = recorder.nowMs
  recorder.add({ op: 'table', client: context.name, ...what, toOffset, rows, startMs, endMs })
}
