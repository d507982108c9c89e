/**
 * Cuts the power of all three nodes of a cluster at once, on real ext4 and XFS file systems, while
 * producers write. Needs root, and xfsprogs for XFS.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { decodeBatches } from '../../base/wire/batch/records.ts'
import { NONE, TOPIC_ALREADY_EXISTS } from '../../base/wire/errors.ts'
import { createTopics } from '../../base/wire/messages/19-create-topics.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { temporaryDirectory } from '../../tools/rig/processes.ts'
import { ServerGroup, waitUntilInSync } from '../../tools/rig/server-group.ts'
import { FILE_SYSTEMS, type FileSystem, LoopDisk, whyNotFileSystem } from '../cluster/machine.ts'
import { valuesOf, withClient } from './topic-contents.ts'

const TOPIC = 'orders'
const PARTITIONS = [0, 1, 2, 3, 4, 5]
/** The records of this partition are too large for the journal, so its segments are fsynced. */
const BULK_PARTITION = 5
const CUTS = Number(process.env['POWER_CUTS'] ?? 3)
const RECORDS_PER_CUT = 300
const WAIT_MS = 120_000

interface Acknowledged {
  readonly partition: number
  readonly offset: number
  readonly value: string
}

/** Three nodes, each with its own file system. */
class Site {
  readonly acknowledged: Acknowledged[] = []
  readonly #root = temporaryDirectory('power')
  readonly #disks: LoopDisk[] = []
  group!: ServerGroup

  async start(kind: FileSystem, properties: Record<string, string>): Promise<void> {
    this.group = await ServerGroup.prepare({ peer: 'odradek', count: 3, properties })
    const megabytes = Math.max(FILE_SYSTEMS[kind].megabytes, 200)
    for (const [at, { dataDirectory }] of this.group.nodes.entries()) {
      this.#disks.push(new LoopDisk(join(this.#root, `${at}`), dataDirectory, megabytes, kind))
    }
    await this.group.start()
    const topic = { name: TOPIC, numPartitions: PARTITIONS.length, replicationFactor: 3 }
    const request = { topics: [{ ...topic, assignments: [], configs: [] }], timeoutMs: WAIT_MS }
    await withClient(this.group.bootstrap, async (cluster) => {
      const { topics } = await cluster.askAny(createTopics, () => ({
        ...request,
        validateOnly: false,
      }))
      // The request is repeated if the controller changes, and may have succeeded already.
      assert.ok([NONE, TOPIC_ALREADY_EXISTS].includes(topics[0]!.errorCode))
    })
  }

  /** Produces to every partition, and cuts the power while requests are in flight. */
  async cutUnderLoad(): Promise<void> {
    await withClient(this.group.bootstrap, async (cluster) => {
      await waitUntilInSync(cluster, [TOPIC], WAIT_MS)
      const producer = new Producer(cluster, { deliveryTimeoutMs: 5000 })
      const goal = this.acknowledged.length + RECORDS_PER_CUT
      let isCut = false
      const producers = PARTITIONS.map(async (partition) => {
        while (!isCut) {
          const value = `${Math.random()}`.padEnd(partition === BULK_PARTITION ? 40_000 : 100)
          const record = { partition, value: Buffer.from(value) }
          // A record whose request fails was not acknowledged.
          const [delivered] = await producer.send(TOPIC, [record]).catch(() => [])
          if (delivered !== undefined) this.acknowledged.push({ ...delivered, value })
        }
      })
      await until('records are acknowledged', () => this.acknowledged.length >= goal, {
        timeoutMs: WAIT_MS,
      })
      for (const node of this.group.nodes) node.signal('SIGSTOP')
      for (const disk of this.#disks) disk.powerOff()
      isCut = true
      await Promise.all(this.group.nodes.map((node) => node.kill()))
      await Promise.all(producers)
    })
    for (const disk of this.#disks) {
      disk.unmount()
      disk.mount()
    }
  }

  /** Starts the nodes, and counts the acknowledged records that are not at their offsets. */
  async countLost(): Promise<number> {
    await this.group.start()
    return withClient(this.group.bootstrap, async (cluster) => {
      await waitUntilInSync(cluster, [TOPIC], WAIT_MS)
      return this.countMissing(
        await Promise.all(PARTITIONS.map((one) => valuesOf(cluster, TOPIC, one))),
      )
    })
  }

  countMissing(partitions: readonly ReadonlyMap<number, string>[]): number {
    return this.acknowledged.filter(({ partition, offset, value }) => {
      return partitions[partition]!.get(offset) !== value
    }).length
  }

  countEvents(event: string): number {
    const logs = this.group.nodes.map(({ logFile }) => readFileSync(logFile, 'utf8'))
    return logs.join('').split(event).length - 1
  }

  async remove(): Promise<void> {
    await Promise.all(this.group.nodes.map((node) => node.kill()))
    for (const disk of this.#disks) disk.remove()
    await this.group.remove()
    rmSync(this.#root, { recursive: true })
  }
}

/** Reads a partition as a release without the journal would: from its segment alone. */
function valuesInSegment(dataDirectory: string, partition: number): Map<number, string> {
  const bytes = readFileSync(join(dataDirectory, `${TOPIC}-${partition}`, `${'0'.repeat(20)}.log`))
  const values = new Map<number, string>()
  try {
    for (let at = 0; at < bytes.length;) {
      const end = at + 12 + bytes.readUInt32BE(at + 8)
      for (const { offset, value } of decodeBatches(bytes, at, end)) values.set(offset, `${value}`)
      at = end
    }
  } catch {
    // The segment ends in a torn write.
  }
  return values
}

for (const kind of ['ext4', 'xfs'] as const) {
  describe(`durability/power-cuts on ${kind}`, function () {
    this.timeout(CUTS * 2 * WAIT_MS)
    let site: Site

    beforeEach(function () {
      const reason = whyNotFileSystem(kind)
      if (reason !== undefined) skip(this, reason)
      site = new Site()
    })
    afterEach(() => site?.remove())

    it('loses no acknowledged record, and reports no loss', async () => {
      await site.start(kind, {})
      for (let cut = 0; cut < CUTS; cut++) {
        await site.cutUnderLoad()
        assert.equal(await site.countLost(), 0)
      }
      assert.equal(site.countEvents('controller.unclean_election'), 0)
    })

    it('loses records with flush.policy=none, which shows that the cut is real', async () => {
      await site.start(kind, { 'flush.policy': 'none' })
      await site.cutUnderLoad()
      assert.ok((await site.countLost()) > 0)
    })

    it('completes the segments of a node that is started alone and stopped at once', async () => {
      await site.start(kind, {})
      await site.cutUnderLoad()
      for (const node of site.group.nodes) {
        const { dataDirectory } = node
        const missing = () =>
          site.countMissing(PARTITIONS.map((one) => valuesInSegment(dataDirectory, one)))
        assert.ok(missing() > 0, 'some records are only in the journal')
        const starts = site.countEvents('node.starting')
        await node.launch()
        await until('the node starts', () => site.countEvents('node.starting') > starts, {
          timeoutMs: WAIT_MS,
        })
        await node.stop()
        assert.equal(missing(), 0)
        assert.ok(!readdirSync(dataDirectory).some((name) => name.startsWith('.journal')))
      }
    })
  })
}
