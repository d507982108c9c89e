/**
 * A node starts on a completely full ext4, XFS or btrfs file system, serves its records, and frees
 * space when a topic or records are deleted. Needs root, xfsprogs and btrfs-progs.
 */

import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { realClock } from '../../base/real/clock.ts'
import { RealDisk } from '../../base/real/disk.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { deleteTopics } from '../../base/wire/messages/20-delete-topics.ts'
import { deleteRecords } from '../../base/wire/messages/21-delete-records.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { diskSymptoms } from '../../node/health/rules/node-state.ts'
import { Shortages } from '../../node/health/samples/shortages.ts'
import { produceError, produceFrame, recordBatch } from '../../tools/rig/frames.ts'
import { type ServerProcess, startServer, temporaryDirectory } from '../../tools/rig/processes.ts'
import { ask, makeTopic } from '../../tools/rig/wire.ts'
import { FILE_SYSTEMS, type FileSystem, LoopDisk, whyNotFileSystem } from '../cluster/machine.ts'
import { untilReserved } from './reserves.ts'
import { valuesOf, withClient } from './topic-contents.ts'

const SMALL_RECORDS = 50
const LARGE_RECORDS = 24
const WAIT = { timeoutMs: 60_000, intervalMs: 200 }

const DELETIONS: Readonly<Record<string, (cluster: Cluster) => Promise<number>>> = {
  'a topic': async (cluster) => {
    const topics = [{ name: 'large', topicId: ZERO_UUID }]
    const request = { topics, topicNames: ['large'], timeoutMs: 20_000 }
    return (await cluster.askAny(deleteTopics, () => request)).responses[0]!.errorCode
  },
  records: async (cluster) => {
    const topics = [{ name: 'large', partitions: [{ partitionIndex: 0, offset: -1 }] }]
    const response = await cluster.askAny(deleteRecords, () => ({ topics, timeoutMs: 20_000 }))
    return response.topics[0]!.partitions[0]!.errorCode
  },
}

for (const kind of Object.keys(FILE_SYSTEMS) as FileSystem[]) {
  describe(`durability/full-file-systems on ${kind}`, () => {
    let root: string | undefined
    let disk: LoopDisk
    let server: ServerProcess

    beforeEach(async function () {
      const reason = whyNotFileSystem(kind)
      if (reason !== undefined) skip(this, reason)
      root = temporaryDirectory('full')
      disk = new LoopDisk(
        join(root, 'image'),
        join(root, 'disk'),
        FILE_SYSTEMS[kind].megabytes,
        kind,
      )
      const properties = {
        'log.dirs': join(disk.directory, 'data'),
        'log.segment.bytes': '1048576',
        'log.segment.delete.delay.ms': '100',
      }
      server = await startServer({ peer: 'odradek', directory: join(root, 'node'), properties })
      for (const name of ['small', 'large']) {
        await makeTopic(server.ports.kafka, { name, partitions: 1 })
      }
      await untilReserved(join(disk.directory, 'data'))
      await withClient(server.bootstrap, async (cluster) => {
        const producer = new Producer(cluster)
        const large = { value: Buffer.alloc(500_000) }
        for (let i = 0; i < LARGE_RECORDS; i++) await producer.send('large', [large])
        for (let i = 1; i < SMALL_RECORDS; i++) {
          await producer.send('small', [{ value: Buffer.from(`${i}`) }])
        }
      })
    })

    afterEach(async function () {
      if (root === undefined) return
      if (this.currentTest?.state === 'failed') process.stderr.write(server.logTail())
      await server?.kill()
      disk.remove()
      rmSync(root, { recursive: true })
      root = undefined
    })

    async function canProduce(): Promise<boolean> {
      const frame = produceFrame('small', 0, recordBatch({ values: [Buffer.alloc(100_000)] }), -1)
      const response = await ask(server.ports.kafka, frame)
      return response !== undefined && produceError(response, 0).error === 0
    }

    it('reports the full disk before any write has failed, until it has space', async () => {
      const disks = { clock: realClock, disk: new RealDisk(), directories: [disk.directory] }
      const shortages = new Shortages({
        ...disks,
        probe: { fullDiskRejections: 0 },
        isRejectingClients: () => false,
      })
      const isReported = () => {
        shortages.sample()
        return [...diskSymptoms(shortages, disks.directories)].length > 0
      }
      await server.kill()
      disk.exhaust()
      await until('the disk is reported as full', isReported, { timeoutMs: 5000 })
      disk.free()
      await until('the disk is no longer reported', () => !isReported(), WAIT)
    })

    for (const [what, remove] of Object.entries(DELETIONS)) {
      for (const end of ['kill', 'stop'] as const) {
        it(`starts after a ${end}, serves its records, and deletes ${what}`, async () => {
          disk.exhaust()
          // The second start finds the disk as a start on a full disk has left it. Deleting records
          // needs the reserved space, but deleting a topic works even if another program takes it.
          for (let round = 0; round < 2; round++) {
            await server[end]()
            if (what === 'a topic') disk.exhaust()
            await server.start()
            const values = await withClient(server.bootstrap, (one) => valuesOf(one, 'small', 0))
            assert.equal(values.size, SMALL_RECORDS)
            if (what === 'a topic') disk.exhaust()
          }
          await withClient(server.bootstrap, async (cluster) => {
            await until(`${what} can be deleted`, async () => (await remove(cluster)) === 0, WAIT)
          })
          for (let i = 0; i < 10; i++) await until('writes resume', canProduce, WAIT)
        })
      }
    }
  })
}
