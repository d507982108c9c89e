/**
 * Purges processed records from repartition topics, and expired windows from changelogs. Both have
 * unlimited retention, because a broker would compare event time with its own clock.
 */

import { POLICY_VIOLATION, TOPIC_AUTHORIZATION_FAILED } from '../../../base/wire/errors.ts'
import { once, remoteRequests } from '../../client/admin/requests.ts'
import { deleteBefore } from '../../client/admin/topics.ts'
import { hasCode } from '../../client/errors.ts'
import type { Log } from '../../client/observe/log.ts'
import { logOnce } from '../log-once.ts'
import { keyOf, type Position, type TopicPartition } from '../partition.ts'
import { stateFetcher } from '../state/changelog.ts'
import { timeAt } from '../state/layout.ts'
import type { Store } from '../stores/store.ts'
import type { RunContext } from './run-context.ts'

const PURGE_EVERY_MS = 30_000
/**
 * How much longer than its store a changelog keeps a window, in event time. This keeps the local
 * state of a former owner usable, and covers records that are older than the time in their key.
 */
const MARGIN_MS = 86_400_000
/** A changelog is purged whenever its store's expiry has advanced by this much event time. */
const STEP_MS = 3_600_000

export class Purge {
  readonly #run: RunContext
  readonly #topics: ReadonlySet<string>
  /** The offsets committed since the last purge, keyed by `topic/partition`. */
  readonly #done = new Map<string, Position>()
  #lastMs: number
  readonly #windowed: readonly Store[]
  readonly #logOnce: Log
  /** The event time up to which each changelog was last purged, keyed by `topic/partition`. */
  readonly #purgedToMs = new Map<string, number>()
  #isPurgingChangelog = false

  constructor(run: RunContext) {
    const { sources, stores } = run.app.flow
    this.#run = run
    this.#windowed = stores.filter(({ retentionMs }) => retentionMs !== undefined)
    this.#logOnce = logOnce(run.options.log)
    this.#topics = new Set(sources.flatMap(({ isOwn, topic }) => (isOwn ? [topic.name] : [])))
    this.#lastMs = run.cluster.clock.monotonicMs()
  }

  onCommitted(positions: readonly Position[]): void {
    if (!this.#isPurgingChangelog) this.#purgeNextChangelog()
    for (const one of positions) if (this.#topics.has(one.topic)) this.#done.set(keyOf(one), one)
    const nowMs = this.#run.cluster.clock.monotonicMs()
    if (this.#done.size === 0 || nowMs - this.#lastMs < PURGE_EVERY_MS) return
    this.#lastMs = nowMs
    const done = [...this.#done.values()]
    this.#done.clear()
    for (const position of done) void this.#delete(position, async () => position.offset)
  }

  /** Purges the changelogs that are due, one partition at a time. */
  #purgeNextChangelog(): void {
    for (const store of this.#windowed) {
      for (const { partition, rows } of this.#run.tasks.committed(store)) {
        if (rows.droppedTo === undefined) continue
        const toMs = timeAt(rows.droppedTo, 0) - MARGIN_MS
        const place = { topic: store.changelog, partition }
        if (toMs < (this.#purgedToMs.get(keyOf(place)) ?? 0) + STEP_MS) continue
        this.#purgedToMs.set(keyOf(place), toMs)
        this.#isPurgingChangelog = true
        const purged = this.#delete(place, () => this.#firstOffsetFrom(place, toMs))
        void purged.then(() => this.#purgeNextChangelog())
        return
      }
    }
    this.#isPurgingChangelog = false
  }

  /** Returns an offset before which every committed record is older than `timeMs`, or -1. */
  async #firstOffsetFrom({ topic, partition }: TopicPartition, timeMs: number): Promise<number> {
    const consumer = stateFetcher(this.#run.cluster)
    let offset = await consumer.offset(topic, partition, timeMs)
    if (offset < 0) return offset
    // The lookup also stops at transaction markers, which have the broker's time, so read on.
    await consumer.assign([{ topic, partition, offset }])
    for (;;) {
      const needed = (await consumer.poll()).find(({ timestampMs }) => timestampMs >= timeMs)
      if (needed !== undefined) return needed.offset
      const next = consumer.positions()[0]!.offset
      if (next <= offset) return offset
      offset = next
    }
  }

  /** Deletes the records before an offset. Never rejects, as the next purge covers them too. */
  async #delete(
    { topic, partition }: TopicPartition,
    findOffset: () => Promise<number>,
  ): Promise<void> {
    try {
      const offset = await findOffset()
      if (offset > 0)
        await deleteBefore(once(remoteRequests(this.#run.cluster)), topic, partition, offset)
    } catch (error) {
      if (!hasCode(error, [TOPIC_AUTHORIZATION_FAILED, POLICY_VIOLATION])) return
      this.#logOnce(
        `the broker rejected a purge of ${topic}, so the topic keeps growing; grant the ` +
          "application the Delete ACL, and check that the topic's cleanup.policy includes delete",
        { event: 'streams.purge_rejected', topic },
      )
    }
  }
}
