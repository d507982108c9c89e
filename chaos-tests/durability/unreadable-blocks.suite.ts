/**
 * Kills all three nodes of a cluster and flips a bit in each replica on btrfs, whose checksums turn
 * that into EIO. Needs root and btrfs-progs.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { closeSync, openSync, readFileSync, rmSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { skip } from '../../base/testing/skip.ts'
import { createTopics } from '../../base/wire/messages/19-create-topics.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { BLOCK_BYTES } from '../../storage/log/files/unreadable.ts'
import { temporaryDirectory } from '../../tools/rig/processes.ts'
import { ServerGroup, waitUntilInSync } from '../../tools/rig/server-group.ts'
import { LoopDisk, whyNotFileSystem } from '../cluster/machine.ts'
import { valuesOf, withClient } from './topic-contents.ts'

const TOPIC = 'orders'
const RECORDS = 30
const MEGABYTES = 256
const WAIT_MS = 90_000
/** For each partition, where the bad block is on each node, as a fraction of the file's size. */
const PLACES = [
  [1, 0.5, 0.8],
  [0.5, 1, 0.8],
  [0.8, 0.5, 1],
  [1, 1, 0.5],
  [0, 1, 1],
  [0.2, 0.5, 0.8],
]

/** Makes one block of each file unreadable. */
function breakBlocks(disk: LoopDisk, places: ReadonlyMap<string, number>): void {
  const blocks = [...places].map(([path, fraction]) => {
    const bytes = readFileSync(path)
    const start = Math.floor((fraction * (bytes.length - 1)) / BLOCK_BYTES) * BLOCK_BYTES
    return bytes.subarray(start, start + BLOCK_BYTES)
  })
  disk.unmount()
  const image = readFileSync(disk.image)
  const file = openSync(disk.image, 'r+')
  for (const block of blocks) {
    // Copy-on-write may have left older copies of the block, so every copy is changed.
    for (let at = image.indexOf(block); at >= 0; at = image.indexOf(block, at + 1)) {
      if (at % BLOCK_BYTES === 0) writeSync(file, Buffer.of(image[at]! ^ 1), 0, 1, at)
    }
  }
  closeSync(file)
  disk.mount()
  for (const path of places.keys()) assert.throws(() => readFileSync(path), { code: 'EIO' })
}

describe('durability/unreadable-blocks on btrfs', function () {
  this.timeout(3 * WAIT_MS)
  const disks: LoopDisk[] = []
  let root: string | undefined
  let group: ServerGroup

  beforeEach(async function () {
    const reason = whyNotFileSystem('btrfs')
    if (reason !== undefined) skip(this, reason)
    root = temporaryDirectory('unreadable')
    group = await ServerGroup.prepare({
      peer: 'odradek',
      isDamaged: true,
      count: 3,
      properties: {},
    })
    for (const [at, { dataDirectory }] of group.nodes.entries()) {
      disks.push(new LoopDisk(join(root, `${at}`), dataDirectory, MEGABYTES, 'btrfs'))
    }
    await group.start()
  })

  afterEach(async () => {
    if (root === undefined) return
    await Promise.all(group.nodes.map((node) => node.kill()))
    for (const disk of disks.splice(0)) disk.remove()
    await group.remove()
    rmSync(root, { recursive: true })
    root = undefined
  })

  // Small records are in the journal too, and large ones only in their segments.
  for (const valueBytes of [1000, 40_000]) {
    it(`recovers records of ${valueBytes} bytes without an operator`, async () => {
      const written = PLACES.map(() => new Map<number, string>())
      const write = (count: number) =>
        withClient(group.bootstrap, async (cluster) => {
          await waitUntilInSync(cluster, [TOPIC], WAIT_MS)
          const producer = new Producer(cluster)
          const writers = written.map(async (values, partition) => {
            for (let i = 0; i < count; i++) {
              const value = randomBytes(valueBytes / 2).toString('hex')
              const [sent] = await producer.send(TOPIC, [{ partition, value: Buffer.from(value) }])
              values.set(sent!.offset, value)
            }
          })
          await Promise.all(writers)
        })
      const topic = { name: TOPIC, numPartitions: PLACES.length, replicationFactor: 3 }
      const topics = [{ ...topic, assignments: [], configs: [] }]
      await withClient(group.bootstrap, (cluster) => {
        return cluster.askAny(createTopics, () => ({
          topics,
          timeoutMs: WAIT_MS,
          validateOnly: false,
        }))
      })
      await write(RECORDS)
      await Promise.all(group.nodes.map((node) => node.kill()))
      for (const [at, disk] of disks.entries()) {
        const pathOf = (index: number) =>
          join(disk.directory, `${TOPIC}-${index}`, `${'0'.repeat(20)}.log`)
        breakBlocks(disk, new Map(PLACES.map((places, index) => [pathOf(index), places[at]!])))
      }
      await group.start()
      await write(1)
      await withClient(group.bootstrap, async (cluster) => {
        for (const [partition, values] of written.entries()) {
          assert.deepEqual(await valuesOf(cluster, TOPIC, partition), values)
        }
      })
      const logs = group.nodes.map(({ logFile }) => readFileSync(logFile, 'utf8')).join('')
      assert.ok(!logs.includes('controller.unclean_election'))
      if (valueBytes > BLOCK_BYTES) assert.ok(logs.includes('replica.unreadable_dropped'))
    })
  }
})
