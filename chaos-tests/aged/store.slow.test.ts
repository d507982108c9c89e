/** Counts the requests to a store with a tenth of the tested size. The suite runs real nodes. */
import assert from 'node:assert/strict'
import { realClock } from '../../base/real/clock.ts'
import { SimLogger } from '../../base/sim/logger.ts'
import { EMPTY_IMAGE, type MetadataImage } from '../../kafka/metadata/image/image.ts'
import { Sweeper } from '../../node/tier/sweeper.ts'
import { BlockCache } from '../../storage/tier/block-cache.ts'
import type { Bucket } from '../../storage/tier/bucket.ts'
import {
  nameIdOf,
  type StoredRange,
  type TierPointer,
  tierDirectory,
} from '../../storage/tier/format.ts'
import { TierReader } from '../../storage/tier/reader.ts'
import { findObjects } from '../../storage/tier/rebuild.ts'
import { searchTierMaxTimestamp, searchTierTime } from '../../storage/tier/time-search.ts'
import { bucketOf, DAY_MS, MemoryStore, timestampOf, writeTier } from './store-generator.ts'

const HISTORY = { objects: 10_000, days: 36, nowMs: 1000 * DAY_MS }
const PAGES = 10
const TOPIC_ID = 'T'.repeat(22)
const DIRECTORY = tierDirectory('cluster', TOPIC_ID, 0)
const DELETED = { ...EMPTY_IMAGE, deletedTopicIds: [TOPIC_ID] }
const logger = new SimLogger(() => 0)

describe('chaos-tests/aged/store', () => {
  const generated = new MemoryStore()
  let ranges: StoredRange[]
  let tier: TierPointer
  let store: MemoryStore
  let bucket: Bucket

  /** The first sweep marks the garbage, and a sweep at a later time deletes it. */
  function sweep(
    image: MetadataImage,
    saved: readonly StoredRange[],
    nowMs: number,
  ): Promise<void> {
    return new Sweeper({
      bucket,
      logger,
      clock: realClock,
      namespace: () => 'cluster',
      mayDelete: () => true,
      image: () => image,
      expiryTimeMs: () => nowMs,
      delayMs: () => 0,
      references: async () => ({
        completeUntilMs: nowMs,
        manifests: new Map([[DIRECTORY, saved.map(({ manifest }) => nameIdOf(manifest))]]),
        catalogs: { directory: 'cluster/catalogs/', names: new Set() },
      }),
    }).check()
  }

  const count = (suffix: string): number =>
    [...store.objects.keys()].filter((key) => key.endsWith(suffix)).length

  before(async () => {
    ranges = await writeTier(bucketOf(generated, realClock), DIRECTORY, HISTORY)
    tier = { version: 1, earliestOffset: 0, range: ranges.at(-1)!, recoveryId: '' }
  })

  beforeEach(() => {
    store = new MemoryStore()
    for (const [key, bytes] of generated.objects) store.objects.set(key, bytes)
    bucket = bucketOf(store, realClock)
  })

  after(() => {
    for (const { objects } of [generated, store]) objects.clear()
  })

  it('reads one manifest, page, index and block for a lookup by time or a sample', async () => {
    const cache = new BlockCache(realClock, 2 ** 20)
    const reader = new TierReader(
      { namespace: 'cluster', isReliable: true, bucket, cache, clock: realClock, logger },
      { topic: 'aged', topicId: TOPIC_ID, index: 0, pointer: () => tier, onLoaded: () => {} },
    )
    const all = { fromOffset: 0, toOffset: HISTORY.objects }
    assert.equal((await searchTierTime(reader, all, timestampOf(HISTORY, 7654)))?.offset, 7654)
    assert.equal((await searchTierMaxTimestamp(reader, all))?.offset, HISTORY.objects - 1)
    await reader.sample()
    // The second lookup finds the manifest in the cache.
    assert.deepEqual(bucket.probe.requests, { get: 4 + 3 + 4, list: 0, put: 0, delete: 0 })
  })

  it('sweeps without reading the manifests of backups whose objects the tier has', async () => {
    const topic = { id: TOPIC_ID, partitions: [{ tier }] }
    const image = {
      ...EMPTY_IMAGE,
      topics: new Map([['aged', topic]]),
      topicNames: new Map([[TOPIC_ID, 'aged']]),
    } as unknown as MetadataImage
    await sweep(image, ranges.slice(1), 1)
    assert.equal(bucket.probe.requests.get, 1 + PAGES + 1)
    await sweep(image, ranges.slice(1), 2)
    assert.equal(store.objects.size, generated.objects.size - 1)
  })

  it('reads a page once in a sweep, however many backups share it', async () => {
    const saved = ranges.slice(0, -1)
    await sweep(DELETED, saved, 1)
    assert.ok(bucket.probe.requests.get <= saved.length + PAGES)
    await sweep(DELETED, saved, 2)
    assert.deepEqual([count('.manifest'), count('.log')], [saved.length, saved.at(-1)!.endOffset])
  })

  it('deletes nothing in a directory that lacks the manifest of a backup', async () => {
    store.objects.delete(`${DIRECTORY}${tier.range.manifest}.manifest`)
    for (const nowMs of [1, 2]) await sweep(DELETED, ranges, nowMs)
    assert.equal(bucket.probe.requests.delete, 0)
  })

  it('deletes a large tier without writing a large document', async () => {
    await sweep(DELETED, [], 1)
    assert.ok(store.objects.values().every(({ length }) => length < 1e6))
    await sweep(DELETED, [], 2)
    assert.equal(store.objects.size, 0)
  })

  it('reads each index once to rebuild a manifest', async () => {
    const found = await findObjects(bucket, DIRECTORY, tier)
    assert.equal(Array.isArray(found) && found.length, HISTORY.objects)
    assert.equal(bucket.probe.requests.get, HISTORY.objects)
  })
})
