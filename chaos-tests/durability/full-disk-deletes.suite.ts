/**
 * On a completely full file system, topics and records can still be deleted while a producer keeps
 * retrying, and the producer resumes once space is freed. Takes 30 s and needs root.
 */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { KAFKA_STORAGE_ERROR } from '../../base/wire/errors.ts'
import { deleteTopics } from '../../base/wire/messages/20-delete-topics.ts'
import { deleteRecords } from '../../base/wire/messages/21-delete-records.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { produceError, produceFrame, recordBatch } from '../../tools/rig/frames.ts'
import { type ServerProcess, sleep, startServer } from '../../tools/rig/processes.ts'
import { ask, makeTopic } from '../../tools/rig/wire.ts'
import { canMount, mountTmpfs, unmount } from '../operations/mounts.ts'
import { untilReserved } from './reserves.ts'

const VALUE_BYTES = 60_000
const TOPICS = ['first', 'second', 'third']

/**
 * Mounts an ext4 file system. Unlike tmpfs, ext4 makes freed blocks available only after a journal
 * commit.
 */
function mountExt4(root: string, path: string): string | undefined {
  const image = join(root, 'image')
  try {
    execFileSync('truncate', ['-s', '24M', image], { stdio: 'pipe' })
    execFileSync('mkfs.ext4', ['-q', '-F', '-m', '0', image], { stdio: 'pipe' })
    execFileSync('mount', ['-o', 'loop', image, path], { stdio: 'pipe' })
    return undefined
  } catch (error) {
    return `cannot mount a loop device: ${(error as Error).message.split('\n')[0]}`
  }
}

for (const kind of ['tmpfs', 'ext4'] as const) {
  describe(`durability/full-disk-deletes on ${kind}`, function () {
    this.timeout(240_000)
    let root = ''
    let mount = ''
    let server: ServerProcess | undefined
    let cluster: Cluster | undefined

    before(function () {
      const reason = canMount()
      if (reason !== undefined) skip(this, reason)
      root = mkdtempSync(join(tmpdir(), 'odradek-deletes-'))
      const path = join(root, 'disk')
      mkdirSync(path)
      if (kind === 'tmpfs') mountTmpfs(path, '14m')
      else {
        const why = mountExt4(root, path)
        if (why !== undefined) skip(this, why)
      }
      mount = path
    })
    after(async () => {
      await cluster?.close()
      await server?.stop()
      if (mount !== '') unmount(mount)
      if (root !== '') rmSync(root, { recursive: true, force: true })
    })

    async function produce(topic: string): Promise<{ error: number; offset: number }> {
      const value = Buffer.alloc(VALUE_BYTES, topic)
      const frame = produceFrame(topic, 0, recordBatch({ values: [value] }), -1)
      const response = await ask(server!.ports.kafka, frame)
      assert.ok(response !== undefined, 'the node did not respond')
      return produceError(response, 0)
    }

    /** Produces until writes keep failing, then fills the remaining blocks with a file. */
    async function fill(topic: string): Promise<number> {
      let end = 0
      for (let rejected = 0; rejected < 5;) {
        const { error, offset } = await produce(topic)
        if (error === 0) end = offset + 1
        else {
          assert.equal(error, KAFKA_STORAGE_ERROR)
          rejected++
          await sleep(20) // The node may still free some space.
        }
      }
      try {
        for (let bytes = 65_536; bytes >= 1; bytes >>= 1) {
          writeFileSync(join(mount, 'filler'), Buffer.alloc(bytes), { flag: 'a' })
        }
      } catch (error) {
        assert.equal((error as NodeJS.ErrnoException).code, 'ENOSPC')
      }
      return end
    }

    it('deletes a topic, after which a retrying producer succeeds', async () => {
      server = await startServer({
        peer: 'odradek',
        directory: join(root, 'node'),
        properties: {
          'log.dirs': join(mount, 'data'),
          'log.segment.bytes': '1048576',
          'log.segment.delete.delay.ms': '1000',
        },
      })
      const deps = { network: realNetwork, clock: realClock }
      const bootstrap = [server.bootstrap]
      cluster = new Cluster(deps, { bootstrap, clientId: 'deletes', timeoutMs: 20_000 })
      for (const name of TOPICS) await makeTopic(server.ports.kafka, { name, partitions: 1 })
      await untilReserved(join(mount, 'data'))
      for (let i = 0; i < 40; i++) assert.equal((await produce('second')).error, 0)
      for (let i = 0; i < 40; i++) assert.equal((await produce('third')).error, 0)
      await fill('first')

      for (const name of ['second', 'third']) {
        let isOver = false
        const trying = (async () => {
          while (!isOver && (await produce('first')).error !== 0) await sleep(5)
        })()
        const deleted: { responses: readonly { errorCode: number }[] } = await cluster.askAny(
          deleteTopics,
          () => ({
            topics: [{ name, topicId: ZERO_UUID }],
            topicNames: [name],
            timeoutMs: 20_000,
          }),
        )
        assert.equal(deleted.responses[0]?.errorCode, 0, `failed to delete ${name}`)
        const limit = setTimeout(() => {
          isOver = true
        }, 30_000)
        await trying
        clearTimeout(limit)
        assert.equal(isOver, false, 'the producer did not resume')
        await fill('first')
      }
      assert.ok(server.isRunning)
    })

    it('deletes records and frees their disk space', async () => {
      const end = await fill('first')
      // The first attempt may fail to persist the log start offset, but still deletes segments.
      await until('the records are deleted', async () => {
        const { topics } = await cluster!.askAny(deleteRecords, () => ({
          topics: [{ name: 'first', partitions: [{ partitionIndex: 0, offset: -1 }] }],
          timeoutMs: 20_000,
        }))
        const { errorCode, lowWatermark } = topics[0]!.partitions[0]!
        if (errorCode !== 0) assert.equal(errorCode, KAFKA_STORAGE_ERROR)
        return errorCode === 0 && lowWatermark >= end
      })
      // Space becomes available gradually, as each file is removed.
      for (let i = 0; i < 20; i++) {
        await until('space is available', async () => (await produce('first')).error === 0)
      }
    })
  })
}
