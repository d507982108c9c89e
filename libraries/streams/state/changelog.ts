/** Reads one partition of a state store's changelog topic. */

import { textOf } from '../../../base/byte-text.ts'
import { topicSetting } from '../../client/admin/topic-setting.ts'
import type { Cluster } from '../../client/cluster.ts'
import { check } from '../../client/errors.ts'
import { BatchReader } from '../../client/fetched-batches.ts'
import { Fetcher } from '../../client/fetcher.ts'
import type { StoredChange, StoreSource } from './committed-store.ts'

export interface Changes {
  /** In the order of the log. A key can occur several times. */
  readonly changes: readonly StoredChange[]
  /** All changes before this offset have been read. */
  readonly offset: number
}

export interface Changelog {
  readonly name: string
  /** Identifies the cluster, topic and store form. It changes if the topic is recreated. */
  readonly id: string
  /** Returns the log start offset. */
  start(): Promise<number>
  /** Returns the end offset, including transactions whose commit markers may still be missing. */
  end(): Promise<number>
  /** Returns the last stable offset, up to which reading waits for no transaction. */
  stableEnd(): Promise<number>
  /** Returns the age after which a copy of the store may need tombstones that are gone. */
  copyAgeMsMax(): Promise<number>
  /** Reads the committed changes between two offsets. */
  read(from: number, to: number): AsyncIterable<Changes>
}

/** The fetch wait is short, because only transaction markers are still expected. */
const WAIT_MS = 50
/** Fewer changes at a time are garbage sooner, which makes them cheaper to collect. */
const CHANGES_MAX = 1024
/** Kafka's default `delete.retention.ms`, and the part of it that leaves time to catch up. */
export const TOMBSTONE_MS = 86_400_000
const USABLE_FRACTION = 23 / 24

/**
 * `onStalled` is called repeatedly while an open transaction blocks reading, and may end that
 * transaction. Like the methods of the result, this throws KafkaError and ClientError.
 */
export async function openChangelog(
  cluster: Cluster,
  source: StoreSource,
  partition: number,
  onStalled?: () => Promise<void>,
): Promise<Changelog> {
  const { changelog: name, storeKey = (key: string) => key, accepts, rewrite, onGap } = source
  const { clusterId, topics } = await cluster.metadata([name])
  check(topics[0]!.errorCode, name)
  const uncommitted = new Fetcher(cluster, { startAt: 'earliest' })
  const end = () => uncommitted.offset(name, partition, 'latest')

  async function* read(from: number, to: number): AsyncGenerator<Changes> {
    const consumer = stateFetcher(cluster, WAIT_MS)
    await consumer.assign([{ topic: name, partition, offset: from }])
    let count = 0
    for (let offset = from; offset < to;) {
      let changes: StoredChange[] = []
      for (const batches of await consumer.pollBatches()) {
        for (const reader = new BatchReader(batches); reader.next() && reader.offset < to;) {
          if (changes.length === CHANGES_MAX) {
            yield { changes, offset: reader.offset }
            changes = []
          }
          count++
          const record = reader.record()
          const { key, value, timestampMs, headers } = rewrite ? await rewrite(record) : record
          if (key === null || accepts?.(key, value) === false) continue
          const own = storeKey(textOf(key), headers)
          changes.push([own, value === null ? null : { value: textOf(value), timestampMs }])
        }
      }
      const next = Math.min(to, consumer.positions()[0]!.offset)
      if (next === offset) await onStalled?.()
      offset = next
      yield { changes, offset }
    }
    if (onGap !== undefined && count < to - from && (await end()) > to) onGap()
  }

  return {
    name,
    id: `${clusterId}/${topics[0]!.topicId}${source.form ?? ''}`,
    start: () => uncommitted.offset(name, partition, 'earliest'),
    end,
    stableEnd: () => stateFetcher(cluster).offset(name, partition, 'latest'),
    copyAgeMsMax: async () =>
      USABLE_FRACTION *
      Number((await topicSetting(cluster, name, 'delete.retention.ms')) ?? TOMBSTONE_MS),
    read,
  }
}

/** Creates a read_committed consumer whose fetches do not delay those of the input. */
export function stateFetcher(cluster: Cluster, maxWaitMs = 0): Fetcher {
  return new Fetcher(cluster, {
    startAt: 'earliest',
    isolation: 'committed',
    maxWaitMs,
    lane: 'state',
  })
}

/** Whether a changelog has no committed record. */
export async function isEmpty(changelog: Changelog): Promise<boolean> {
  for await (const { changes } of changelog.read(await changelog.start(), await changelog.end())) {
    if (changes.length > 0) return false
  }
  return true
}
