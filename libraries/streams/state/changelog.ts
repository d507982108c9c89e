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
const TOMBSTONE_MS = 86_400_000
const USABLE_FRACTION = 23 / 24

export class TopicChangelog implements Changelog {
  readonly name: string
  readonly id: string
  readonly #cluster: Cluster
  readonly #source: StoreSource
  readonly #partition: number
  readonly #onStalled: () => Promise<void>
  /** A read_uncommitted consumer. */
  readonly #all: Fetcher

  private constructor(
    cluster: Cluster,
    source: StoreSource,
    place: { readonly partition: number; readonly id: string },
    onStalled: () => Promise<void>,
  ) {
    this.name = source.changelog
    this.id = place.id
    this.#cluster = cluster
    this.#source = source
    this.#partition = place.partition
    this.#onStalled = onStalled
    this.#all = new Fetcher(cluster, { startAt: 'earliest' })
  }

  /**
   * Opens a changelog. `onStalled` is called repeatedly while an open transaction blocks reading,
   * and may end that transaction. Like the other methods, this throws KafkaError and ClientError.
   */
  static async open(
    cluster: Cluster,
    source: StoreSource,
    partition: number,
    onStalled: () => Promise<void>,
  ): Promise<TopicChangelog> {
    const { clusterId, topics } = await cluster.metadata([source.changelog])
    check(topics[0]!.errorCode, source.changelog)
    const id = `${clusterId}/${topics[0]!.topicId}${source.form ?? ''}`
    return new TopicChangelog(cluster, source, { partition, id }, onStalled)
  }

  start(): Promise<number> {
    return this.#all.offset(this.name, this.#partition, 'earliest')
  }

  end(): Promise<number> {
    return this.#all.offset(this.name, this.#partition, 'latest')
  }

  /** Returns the last stable offset, up to which reading waits for no transaction. */
  stableEnd(): Promise<number> {
    const consumer = new Fetcher(this.#cluster, { startAt: 'earliest', isolation: 'committed' })
    return consumer.offset(this.name, this.#partition, 'latest')
  }

  async copyAgeMsMax(): Promise<number> {
    const setting = await topicSetting(this.#cluster, this.name, 'delete.retention.ms')
    return USABLE_FRACTION * Number(setting ?? TOMBSTONE_MS)
  }

  async *read(from: number, to: number): AsyncGenerator<Changes> {
    const { storeKey = (key: string) => key, accepts, rewrite, onGap } = this.#source
    const consumer = stateFetcher(this.#cluster, WAIT_MS)
    await consumer.assign([{ topic: this.name, partition: this.#partition, offset: from }])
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
      if (next === offset) await this.#onStalled()
      offset = next
      yield { changes, offset }
    }
    if (onGap !== undefined && count < to - from && (await this.end()) > to) onGap()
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
