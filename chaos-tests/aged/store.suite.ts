/**
 * Runs the ordinary operations on a real node whose store has a year of objects and backups. The
 * node adopts the generated tiers through a forced recovery. Each test prints what it has cost.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { realClock } from '../../base/real/clock.ts'
import { DirectoryStore } from '../../base/real/directory-store.ts'
import { realNetwork } from '../../base/real/network.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { listOffsets } from '../../base/wire/messages/02-list-offsets.ts'
import { localStoreSettings } from '../../kafka/config/object-store.ts'
import * as backups from '../../libraries/client/admin/backups.ts'
import { type AdminRequests, remoteRequests } from '../../libraries/client/admin/requests.ts'
import { type Client, connect } from '../../libraries/client/client.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import {
  catalogKey,
  listBackups,
  nameOf,
  newBackupId,
  readCatalog,
  type SavedPartition,
  summaryKey,
} from '../../node/backup/catalog.ts'
import { emptyRange, type StoredRange, tierDirectory } from '../../storage/tier/format.ts'
import { runCommand } from '../../tools/rig/command.ts'
import { metric } from '../../tools/rig/nodes.ts'
import { type ServerProcess, temporaryDirectory } from '../../tools/rig/processes.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'
import { PROBED_NODES, usageOf } from './cluster/usage.ts'
import {
  bucketOf,
  DAY_MS,
  MemoryStore,
  type TierHistory,
  timestampOf,
  writeTier,
} from './store-generator.ts'

const LIMIT_MS = 600_000
const LATEST = -1
const EARLIEST = -2
/** Each second, the node samples a block of a tier and of a backup, and renews its claim. */
const IDLE_REQUESTS_PER_S = 15

const SIZES = [
  { partitions: 1, total: 10_000, days: 36 },
  { partitions: 1, total: 100_000, days: 365 },
  { partitions: 2000, total: 100_000, days: 365 },
]

const eventually = (what: string, isTrue: () => Promise<boolean> | boolean): Promise<unknown> =>
  until(what, isTrue, { timeoutMs: LIMIT_MS, intervalMs: 500 })

function savedAs(
  directory: string,
  { manifest, endOffset, sizeBytes, oldest }: StoredRange,
): SavedPartition {
  const copy = {
    startOffset: 0,
    earliestOffset: 0,
    endOffset,
    sizeBytes,
    oldestTimestampMs: oldest.maxTimestampMs,
    parts: [{ directory, manifest }],
  }
  return { copy, own: emptyRange(0) }
}

/** Fills a store that has one backup of one empty topic. Returns the paths of the tiers. */
async function ageStore(root: string, history: TierHistory): Promise<string[]> {
  const real = bucketOf(new DirectoryStore(root), realClock)
  const model = (await listBackups(real))[0]!
  const catalog = await readCatalog(real, nameOf(model))
  const topic = catalog.topics[0]!
  await real.delete(summaryKey(model))
  // The directory store would need two fsyncs for each object.
  const memory = new MemoryStore()
  const bucket = bucketOf(memory, realClock)
  const flush = (): void => {
    for (const [key, bytes] of memory.objects) writeFileSync(join(root, key), bytes)
    memory.objects.clear()
  }
  const directories = topic.partitions.map((_, at) => tierDirectory(model.clusterId, topic.id, at))
  const ranges: StoredRange[][] = []
  for (const directory of directories) {
    mkdirSync(join(root, directory), { recursive: true })
    ranges.push(await writeTier(bucket, directory, history))
    flush()
  }
  for (let day = 0; day < history.days; day++) {
    const createdMs = history.nowMs - (history.days - 1 - day) * DAY_MS
    const summary = { ...model, createdMs, id: newBackupId(createdMs, bucket.random) }
    const partitions = directories.map((directory, at) => savedAs(directory, ranges[at]![day]!))
    await bucket.putDocument(catalogKey(nameOf(summary)), {
      ...catalog,
      topics: [{ ...topic, partitions }],
    })
    await bucket.putDocument(summaryKey(summary), summary)
    flush()
  }
  return directories.map((directory) => join(root, directory))
}

for (const { partitions, total, days } of SIZES) {
  describe(`${total} objects in ${partitions} partitions, and ${days} backups`, function () {
    this.timeout(LIMIT_MS)
    const objects = total / partitions
    const history = { objects, days, nowMs: Date.now() }
    const indexes = [...Array(partitions).keys()]
    const pages = total / 1000
    let root: string
    let tiers: string[]
    let group: ServerGroup
    let node: ServerProcess
    let cluster: Cluster
    let requests: AdminRequests
    let client: Client
    let oldestId: string

    async function offsetIs(timestamp: number, expected: number): Promise<boolean> {
      const asked = indexes.map((partitionIndex) => ({ partitionIndex, timestamp }))
      const topics = [{ name: 'aged', partitions: asked }]
      const request = { replicaId: -1, isolationLevel: 0, topics, timeoutMs: LIMIT_MS }
      const response = await cluster.request(undefined, listOffsets, request)
      return response.topics[0]!.partitions.every(({ offset }) => offset === expected)
    }

    async function start(): Promise<void> {
      await node.start()
      await eventually('the tiers are open', () => offsetIs(LATEST, objects).catch(() => false))
    }

    /** Reads all partitions concurrently, and checks the first `count` records of each. */
    async function read(topic: string, count: number): Promise<void> {
      const fetcher = new Fetcher(cluster, { startAt: 'earliest' })
      await fetcher.assign(indexes.map((partition) => ({ topic, partition })))
      const next = indexes.map(() => 0)
      while (next.some((offset) => offset < count)) {
        for (const { partition, value } of await fetcher.poll())
          assert.equal(`${value}`, `${next[partition]!++}`)
      }
    }

    /** Defines a test that limits the reads and listings of an operation, and the heap after it. */
    function bounded(title: string, requestsMax: number, run: () => Promise<unknown>): void {
      const counted = (operation: string) =>
        metric(node.ports.http, 'odradek_store_requests_total', operation)
      const count = async () => (await counted('get')) + (await counted('list'))
      it(title, async () => {
        const { pid } = node
        const startedMs = performance.now()
        const before = await count()
        await run()
        const made = (await count()) - (node.pid === pid ? before : 0)
        const seconds = (performance.now() - startedMs) / 1000
        const { blockMs, heapBytes, peakResidentBytes } = await usageOf(node, 'collect')
        const shown = JSON.stringify({
          title,
          made,
          seconds,
          blockMs,
          heapBytes,
          peakResidentBytes,
        })
        process.stdout.write(`${shown}\n`)
        assert.ok(made <= requestsMax + IDLE_REQUESTS_PER_S * (seconds + 1), shown)
        assert.ok(heapBytes < 60e6 + 40e3 * partitions + 1000 * total, shown)
      })
    }

    before(async function () {
      if (process.platform !== 'linux') skip(this, 'the counters come from /proc')
      root = temporaryDirectory('aged-store')
      const properties = { ...localStoreSettings(root), 'backup.retention.ms': '-1' }
      group = await ServerGroup.prepare({
        ...PROBED_NODES,
        count: 1,
        readyTimeoutMs: LIMIT_MS,
        properties,
      })
      node = group.nodes[0]!
      await group.start()
      const options = { bootstrap: [group.bootstrap], clientId: 'aged', timeoutMs: LIMIT_MS }
      cluster = new Cluster({ clock: realClock, network: realNetwork }, options)
      requests = remoteRequests(cluster)
      client = await connect({ brokers: group.bootstrap, log: () => {}, handleSignals: false })
      const configs = { 'remote.storage.enable': 'true', 'retention.ms': '-1' }
      await client.admin.createTopics(['aged'], { partitions, configs })
      await eventually('the logs are open', () => offsetIs(LATEST, 0))
      await backups.createBackup(requests, {})
      await node.stop()
      tiers = await ageStore(root, history)
      const file = join(node.directory, 'server.properties')
      const { code, output } = await runCommand(['cluster', 'recover', file, '--accept-loss'])
      assert.equal(code, 0, output)
      await start()
    })

    after(async () => {
      await client?.close()
      await cluster?.close()
      await group?.remove()
      if (root !== undefined) rmSync(root, { recursive: true })
    })

    bounded('restarts', 2 * days, async () => {
      await node.kill()
      await start()
    })

    bounded('serves a scrape, health, the console and the list of backups', days, async () => {
      for (const page of ['overview', 'topics', 'topics/aged', 'findings', 'backups']) {
        const response = await fetch(`http://127.0.0.1:${node.ports.http}/api/v1/cluster/${page}`)
        assert.equal(response.status, 200, `${page}: ${await response.text()}`)
      }
      assert.match(
        (await runCommand(['cluster', 'health', '-b', group.bootstrap])).output,
        /healthy/i,
      )
      const listed = (await backups.listBackups(requests)).backups
      assert.equal(listed.length, days)
      oldestId = listed.at(-1)!.id
    })

    const lookups = Math.ceil(pages / partitions)
    bounded('finds offsets by time in every page', 4 * lookups * partitions, async () => {
      for (let offset = 40; offset < objects; offset += 1000)
        assert.ok(await offsetIs(timestampOf(history, offset), offset))
    })

    // At the full size, the readers of 2,000 partitions exceed the document and block caches.
    const records = Math.max(3, 1500 / partitions)
    bounded('serves all partitions from the start', 4 * (records + 8) * partitions, () =>
      read('aged', records),
    )

    const oldest = partitions * Math.ceil(objects / days)
    // Each partition may still be loading a block for the previous test's last fetch.
    bounded('verifies the oldest backup', days + 3 * oldest + 3 * partitions, async () => {
      const { problemCount, verifiedBytes } = await backups.verifyBackup(requests, { id: oldestId })
      assert.ok(problemCount === 0 && verifiedBytes > 60 * oldest)
    })

    bounded('takes a backup', 1000 + 2 * pages + 3 * partitions, async () => {
      const { isComplete, uploadedBytes, sizeBytes } = await backups.createBackup(requests, {})
      assert.ok(isComplete && uploadedBytes === 0 && sizeBytes > 60 * total)
    })

    // A slow machine cannot read all catalogs in time, and then reports the newest match.
    bounded('finds the newest backup of a topic', 2 * days, async () => {
      const result = await backups
        .restoreBackup(requests, { topics: ['aged'], as: 'copy', dryRun: true })
        .then(({ backup }) => backup.id, String)
      assert.ok(result.includes((await backups.listBackups(requests)).backups[0]!.id), result)
    })

    bounded('applies retention', pages + 3 * partitions, async () => {
      const retentionMs = Date.now() - timestampOf(history, objects / 2 - 0.9)
      await client.admin.alterConfigs({ topic: 'aged' }, { 'retention.ms': `${retentionMs}` })
      await eventually('half has expired', () => offsetIs(EARLIEST, objects / 2))
      await client.admin.alterConfigs({ topic: 'aged' }, { 'retention.ms': '-1' })
    })

    bounded('restores the oldest backup', days + 3 * oldest + 2 * partitions, async () => {
      const configs = { 'remote.storage.enable': 'false' }
      await backups.restoreBackup(requests, { id: oldestId, topics: ['aged'], as: 'copy', configs })
      await read('copy', oldest / partitions)
    })

    // The backups expire in the second sweep, and the third deletes their manifests.
    bounded('expires backups and sweeps', 4 * (2 * days + 4 * pages + 5 * partitions), async () => {
      const last = tiers.toSorted().at(-1)!
      const names = readdirSync(last).sort()
      const hasFirst = (suffix: string) =>
        existsSync(join(last, names.find((name) => name.endsWith(suffix))!))
      await client.admin.alterConfigs(
        { broker: 1 },
        {
          'backup.retention.ms': `${(days - 10) * DAY_MS}`,
          'remote.log.delete.delay.ms': '1000',
        },
      )
      await eventually('the oldest manifest is deleted', () => !hasFirst('.manifest'))
      assert.ok(hasFirst('.log'), 'the other backups keep the objects that have left the tier')
    })
  })
}
