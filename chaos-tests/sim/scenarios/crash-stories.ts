/** The steps of scenarios in which all nodes crash, and their logs are damaged. */

import assert from 'node:assert/strict'
import { maxTimestampAt } from '../../../base/wire/batch/batch-layout.ts'
import { AppendOutcome } from '../../../storage/log/write/append-outcome.ts'
import { recordBatch } from '../../../tools/rig/frames.ts'
import { CorruptedTopic } from './corrupted-topic.ts'
import { Operated } from './operated-cluster.ts'

export const ALL = [1, 2, 3]

/** Built once, because its timestamp is the real time, which must not decide when a log rolls. */
const LATE_BATCH = recordBatch({ values: [Buffer.alloc(1500, 'late')] })

export function story(
  name: string,
  play: (topic: CorruptedTopic, all: Operated) => Promise<void>,
  { replicas = ALL, hasJournal = false, voterIds = ALL, cleanerIds = ALL } = {},
): void {
  it(name, async () => {
    const settingsOf = (id: number) => ({
      ...(cleanerIds.includes(id) ? {} : { 'log.cleaner.backoff.ms': '600000' }),
      'log.journal.enable': `${hasJournal}`,
      'offsets.topic.num.partitions': '2',
      'transaction.state.log.num.partitions': '2',
    })
    const begin = async (all: Operated) => {
      await all.make('t', replicas, Math.min(2, replicas.length))
      const topic = new CorruptedTopic(all, 't')
      topic.valueBytes = 1500
      await topic.configure({ 'segment.ms': '100' })
      try {
        await play(topic, all)
      } catch (error) {
        if (error instanceof Error) error.message += `\n${topic.faults.join('\n')}`
        throw error
      }
    }
    await Operated.play(name, begin, { nodes: Math.max(...voterIds), voterIds, settingsOf })
  })
}

/** Writes one record with acks=1, and returns the error code. */
export function append(topic: CorruptedTopic, id: number): number {
  const batch = Buffer.from(LATE_BATCH)
  const options = { acks: 1, nowMs: maxTimestampAt(batch, 0), allowsZstd: true } as const
  const outcome = new AppendOutcome()
  topic.replica(id)!.writes.append(batch, 0, batch.length, options, outcome)
  return outcome.error
}

export function appendUncommitted(topic: CorruptedTopic, id: number, count: number): void {
  for (let i = 0; i < count; i++) assert.equal(append(topic, id), 0)
}

/** Checks that the partition accepts writes, and that one replica alone then has every record. */
export async function recovers(topic: CorruptedTopic, id: number): Promise<void> {
  await topic.write(1)
  await topic.repaired()
  assert.deepEqual(await topic.read(), topic.values)
  await topic.keepOnly(id)
  assert.deepEqual(await topic.read(), topic.values)
}
