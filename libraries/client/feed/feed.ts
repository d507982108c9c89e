/**
 * Implements `client.feed`. A position names a record by its topic's ID, partition and offset, so
 * it means the same in every process.
 *
 * A position is accepted only if the feed has that record under the follower's key. Otherwise, a
 * key that has moved to an added partition would give a gap without an error. An offset for every
 * partition would make each event grow with the partition count.
 */
import { textOf } from '../../../base/byte-text.ts'
import { UserError } from '../../../base/errors.ts'
import { checkOptionNames, type OptionNames } from '../../../base/option-names.ts'
import { nextTurn } from '../../../base/slices.ts'
import { decoded } from '../consume/decode.ts'
import type { ConsumerDeps } from '../consume/group-consumer.ts'
import { movedKeyError } from '../consume/key-history.ts'
import type { ConsumedRecord } from '../fetcher.ts'
import { spanMs } from '../options/values.ts'
import { bytesMaxOf, LiveRead, type Load, RECORDS_PER_TURN } from '../table/live-read.ts'
import type { Codec } from '../topics/codec.ts'
import { ownKeyOf, withSortedProperties } from '../topics/own-key.ts'
import { expectKeyed, mayWaitFor, type Topic } from '../topics/topic.ts'
import type { Feed, FeedOptions, FeedRecord, FollowOptions } from '../types.ts'
import { type Follower, fetchedOf, type Kept, RecentRecords } from './recent-records.ts'

const FEED_OPTIONS: OptionNames<FeedOptions> = { keep: true, maxBytes: true }
const FOLLOW_OPTIONS: OptionNames<FollowOptions> = { after: true, signal: true }
const POSITION = /^([\w-]{8})\.(\d{1,9})\.(\d{1,15})$/
/** Followers get a turn after this many bytes, so that a burst does not overtake the quick ones. */
const TURN_BYTES = 256 * 1024
const MOVED_KEY_REMEDY = 'follow the key again when its older records have left the feed'

interface FeedLoad extends Load {
  readonly records: RecentRecords
}

export async function openFeed<K, V>(
  deps: ConsumerDeps,
  topic: Topic<K, V>,
  options: FeedOptions,
): Promise<Feed<K, V>> {
  expectKeyed('feed()', topic)
  checkOptionNames('feed()', options, FEED_OPTIONS)
  const keepMs = spanMs('keep', options.keep ?? '10m', 1000)
  return new LiveFeed(deps, topic, keepMs, bytesMaxOf(deps, options.maxBytes)).start()
}

class LiveFeed<K, V> extends LiveRead<FeedLoad> implements Feed<K, V> {
  readonly #topic: Topic<unknown, unknown>
  readonly #keys: Codec<unknown>
  readonly #keepMs: number
  readonly #bytesMax: number

  constructor(deps: ConsumerDeps, topic: Topic<K, V>, keepMs: number, bytesMax: number) {
    super(deps, 'feed', topic.name)
    this.#topic = topic as Topic<unknown, unknown>
    this.#keys = withSortedProperties(this.#topic.key!)
    this.#keepMs = keepMs
    this.#bytesMax = bytesMax
  }

  async *follow(key: K, options: FollowOptions = {}): AsyncGenerator<FeedRecord<K, V>, void> {
    checkOptionNames('follow()', options, FOLLOW_OPTIONS)
    const { after, signal } = options
    if (key == null) throw new UserError(`the key of follow() must not be ${key}`)
    const id = textOf(this.#keys.encode(key))
    this.current()
    if (after != null) await this.#reach(after, signal)
    if (!this.isOpen) return await this.done
    let wake = () => {}
    const follower: Follower = { next: undefined, wake: () => wake() }
    let home = this.#place(follower, id, after)
    const leave = this.load!.records.join(id, follower)
    signal?.addEventListener('abort', follower.wake)
    try {
      for (let count = 1; this.isOpen; count++) {
        signal?.throwIfAborted()
        const kept = follower.next
        if (kept === 'lost') throw this.#missing('the next record of this follower')
        if (kept === undefined) {
          await new Promise<void>((resolve) => {
            wake = resolve
          })
          continue
        }
        follower.next = kept.next
        home = this.#checkHome(kept, home)
        const decode = () => this.#decode(key, kept)
        const record = mayWaitFor(this.#topic)
          ? (await this.whenReady(decode, signal))?.value
          : decode()
        if (record !== undefined) yield record
        if (count % RECORDS_PER_TURN === 0) await nextTurn(this.cluster.clock)
      }
      await this.done
    } finally {
      signal?.removeEventListener('abort', follower.wake)
      leave()
    }
  }

  /** Waits for a position from a process that is ahead, unless the log does not have it. */
  async #reach(position: string, signal: AbortSignal | undefined): Promise<void> {
    const [, topicId, partition, offset] = POSITION.exec(position) ?? []
    if (topicId === undefined) throw new UserError("after must be the position of a feed's record")
    const isApplied = () => this.hasApplied(Number(partition), Number(offset))
    if (topicId === this.#topicId && !isApplied()) await this.reachEnd(signal, isApplied)
  }

  /** Sets a follower's first record, and returns the key's partition if it has records. */
  #place(follower: Follower, id: string, after: FollowOptions['after']): number | undefined {
    const { first, last, moves = 0 } = this.load!.records.of(id) ?? {}
    // Records of another partition may precede the position here, and follow it elsewhere.
    if (moves > 0) for (let one = first; one; one = one.next) this.#checkHome(one, first!.partition)
    follower.next = first
    if (after == null) return first?.partition
    // The search visits only the records that the follower will get.
    const offset = Number(after.split('.')[2])
    let found = offset >= (first?.offset ?? 0) ? last : undefined
    while (found !== undefined && found.offset > offset) found = found.previous
    if (found === undefined || this.#positionOf(found) !== after)
      throw this.#missing(`position ${after} of this key`)
    follower.next = found.next
    return found.partition
  }

  #checkHome(kept: Kept, home = kept.partition): number {
    if (kept.partition === home) return home
    throw movedKeyError(fetchedOf(this.#topic.name, kept), home, MOVED_KEY_REMEDY)
  }

  #decode(key: K, kept: Kept): FeedRecord<K, V> {
    const record = decoded(fetchedOf(this.#topic.name, kept), this.#topic)
    return { ...record, key, value: record.value as V | null, position: this.#positionOf(kept) }
  }

  get #topicId(): string {
    return this.cluster.known(this.#topic.name)!.id.slice(0, 8)
  }

  #positionOf({ partition, offset }: Kept): string {
    return `${this.#topicId}.${partition}.${offset}`
  }

  #missing(what: string): UserError {
    const text = `the feed ${this.#topic.name} no longer has ${what}`
    const remedy = 'start again without after, or raise the options keep and maxBytes'
    return new UserError(`${text}; ${remedy}`, 1, { code: 'missing' })
  }

  protected async loadAll(): Promise<FeedLoad> {
    const records = new RecentRecords(this.#bytesMax)
    let [hasJumped, isLoaded] = [false, false]
    const onJump = () => {
      hasJumped = true
    }
    const reader = this.newReader({
      sinceMs: Math.max(0, this.cluster.clock.nowMs() - this.#keepMs),
      onTruncation: onJump,
      onReset: onJump,
      apply: async (fetched) => (hasJumped ? undefined : this.#apply(records, fetched, isLoaded)),
    })
    await this.retried(() => reader.catchUp())
    isLoaded = true
    return hasJumped ? this.loadAll() : { records, reader, isBroken: () => hasJumped }
  }

  async #apply(
    records: RecentRecords,
    fetched: readonly ConsumedRecord[],
    isLive: boolean,
  ): Promise<void> {
    const { clock } = this.cluster
    const [mayWait, nowMs, wallMs] = [mayWaitFor(this.#topic), clock.monotonicMs(), clock.nowMs()]
    const add = (one: ConsumedRecord) => {
      // A short partition is loaded first, so the order of arrival does not tell a record's age.
      const ageMs = isLive ? 0 : Math.max(0, wallMs - one.timestampMs)
      return records.add(textOf(ownKeyOf(this.#keys, one.key!, one.headers)), one, nowMs - ageMs)
    }
    let addedBytes = 0
    for (const one of fetched) {
      if (one.key === null) continue
      addedBytes += mayWait ? ((await this.whenReady(() => add(one)))?.value ?? 0) : add(one)
      if (addedBytes < Math.min(TURN_BYTES, this.#bytesMax / 4)) continue
      addedBytes = 0
      await nextTurn(clock)
    }
  }

  protected expire(): void {
    this.load!.records.dropBefore(this.cluster.clock.monotonicMs() - this.#keepMs)
  }

  protected onReplaced({ records }: FeedLoad): void {
    records.abandon()
  }

  protected onClosing(): void {
    this.load?.records.abandon()
  }
}
