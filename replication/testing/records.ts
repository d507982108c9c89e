/** Writing and reading records in tests of replication. */
import { CorruptionError } from '../../base/errors.ts'
import { decodeBatches, encodeBatch } from '../../base/wire/batch/records.ts'
import { ReadPlan } from '../../storage/log/partition-log.ts'
import { AppendOutcome } from '../../storage/log/write/append-outcome.ts'
import type { AckWaiter } from '../leader/delayed-produce.ts'
import type { Partition } from '../partition.ts'

export interface Sent {
  readonly offset: number
  /** The Kafka error code, or undefined until the request completes. */
  ack: number | undefined
}

export function batchOf(values: readonly string[]): Buffer {
  return encodeBatch(
    values.map((value) => ({
      timestampMs: 1_700_000_000_000,
      key: Buffer.from('k'),
      value: Buffer.from(value),
    })),
  )
}

/** Produces with acks=all or acks=1. If the append is rejected, `ack` is set immediately. */
export function send(
  partition: Partition,
  values: readonly string[],
  deadlineMs = Infinity,
  acks: -1 | 1 = -1,
): Sent {
  const outcome = new AppendOutcome()
  const batch = batchOf(values)
  const options = { acks, allowsZstd: true, nowMs: 1_700_000_000_000 }
  partition.writes.append(batch, 0, batch.length, options, outcome)
  if (outcome.error !== 0) return { offset: -1, ack: outcome.error }
  const sent: Sent = { offset: outcome.firstOffset, ack: undefined }
  const waiter: AckWaiter = {
    onAck: (_slot, error) => {
      sent.ack = error
    },
  }
  if (acks === 1) partition.writes.awaitWrite(outcome.lastOffset, waiter, 0)
  else partition.writes.awaitReplication(outcome.lastOffset, deadlineMs, waiter, 0)
  return sent
}

/** The values in [start, upTo), keyed by offset. */
export function readAll(
  partition: Partition,
  upTo = partition.log.acceptedOffset,
): Map<number, string> {
  const values = new Map<number, string>()
  const plan = new ReadPlan()
  for (let offset = partition.logStartOffset; offset < upTo;) {
    partition.log.reader.locate(offset, upTo, plan)
    if (plan.error !== 0) {
      throw new CorruptionError(partition.log.directory, `error ${plan.error} at ${offset}`)
    }
    const target = Buffer.alloc(Math.max(1 << 20, plan.firstBatchBytes))
    const bytes = partition.log.reader.copy(plan, upTo, target, 0, target.length)
    if (bytes === 0) break
    for (const record of decodeBatches(target, 0, bytes)) {
      if (record.offset >= partition.logStartOffset) {
        values.set(record.offset, String(record.value))
      }
    }
    offset = plan.nextOffset
  }
  return values
}
