/* Three real nodes run out of disk space and of file descriptors, and recover without a restart. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { realRandom } from '../../base/real/random.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { NONE } from '../../base/wire/errors.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { produceError, produceFrame, recordBatch } from '../../tools/rig/frames.ts'
import { runMain } from '../../tools/rig/nodes.ts'
import { sleep } from '../../tools/rig/processes.ts'
import { ServerGroup, waitUntilInSync } from '../../tools/rig/server-group.ts'
import { ask, createTopics } from '../../tools/rig/wire.ts'
import { canMount, mountTmpfs, resizeTmpfs, unmount } from '../operations/mounts.ts'
import { untilReserved } from './reserves.ts'

const PARTITIONS = 6
const BATCH = recordBatch({ values: [Buffer.alloc(60_000)] })
const SHORTAGE_MS = 3000

describe('durability/shortages', () => {
  let group: ServerGroup
  let client: Cluster
  const mounts: string[] = []

  before(async function () {
    const reason = canMount()
    if (reason !== undefined) skip(this, reason)
    const properties = {
      'log.segment.bytes': '1048576',
      'log.segment.delete.delay.ms': '100',
      'log.retention.check.interval.ms': '1000',
    }
    group = await ServerGroup.prepare({ peer: 'odradek', count: 3, properties })
    for (const { dataDirectory } of group.nodes) {
      mkdirSync(dataDirectory)
      // The disks fill up one after another, so leaders change and followers have to truncate.
      mountTmpfs(dataDirectory, `${12 + 2 * mounts.length}m`)
      mounts.push(dataDirectory)
    }
    await group.start()
    const world = { clock: realClock, network: realNetwork, random: realRandom }
    const bootstrap = group.nodes.map((node) => node.bootstrap)
    client = new Cluster(world, { bootstrap, clientId: 'test', timeoutMs: 5000 })
    await create('kept')
    await create('filler')
    await waitUntilInSync(client, null, 30_000)
    await untilReserved(...mounts)
  })

  after(async () => {
    await client?.close()
    await group?.stop()
    for (const mount of mounts) unmount(mount)
    await group?.remove()
  })

  async function create(name: string): Promise<void> {
    const errors = await createTopics(group.nodes[0]!.ports.kafka, [
      { name, partitions: PARTITIONS },
    ])
    assert.deepEqual(errors, [NONE])
  }

  /** Sends a batch for each partition to every node, and returns how many were acknowledged. */
  async function produce(topic: string, acks: 1 | -1): Promise<number> {
    const sends = group.nodes.flatMap(({ ports }) => {
      return Array.from({ length: PARTITIONS }, async (_, partition) => {
        const response = await ask(ports.kafka, produceFrame(topic, partition, BATCH, acks))
        return response !== undefined && produceError(response, 0).error === NONE
      })
    })
    return (await Promise.all(sends)).filter(Boolean).length
  }

  async function produceFor(topic: string, durationMs: number): Promise<void> {
    for (const endMs = Date.now() + durationMs; Date.now() < endMs; await sleep(100)) {
      await produce(topic, 1)
    }
  }

  async function fill(topic: string): Promise<void> {
    while ((await produce(topic, 1)) > 0);
    await produceFor(topic, SHORTAGE_MS)
  }

  /** Kills the nodes, takes the last free blocks of their disks, and starts them again. */
  async function restartOnFullDisks(): Promise<void> {
    for (const node of group.nodes) {
      await node.kill()
      const path = join(node.dataDirectory, 'ballast')
      assert.throws(() => writeFileSync(path, Buffer.alloc(2 ** 22), { flag: 'a' }), {
        code: 'ENOSPC',
      })
    }
    await group.start()
  }

  async function cli(...words: string[]): Promise<void> {
    const { code, stderr } = await runMain([...words, '--bootstrap', group.bootstrap])
    assert.equal(code, 0, stderr)
  }

  async function assertRecovered(): Promise<void> {
    await waitUntilInSync(client, null, 60_000)
    await until('all partitions accept writes', async () => {
      return (await produce('kept', -1)) === PARTITIONS
    })
    for (const node of group.nodes) {
      assert.ok(node.isRunning)
      assert.doesNotMatch(node.logTail(100_000), /(log|replica)\.offline/)
    }
  }

  it('recovers when full disks are enlarged', async () => {
    await fill('filler')
    for (const mount of mounts) resizeTmpfs(mount, '24m')
    await assertRecovered()
  })

  it('starts on full disks, where deleting a topic frees space', async () => {
    await fill('filler')
    await restartOnFullDisks()
    await cli('topic', 'delete', 'filler', '--yes')
    await assertRecovered()
  })

  it('starts on full disks, where retention frees space', async () => {
    await create('expiring')
    await waitUntilInSync(client, null, 30_000)
    await untilReserved(...mounts)
    await fill('expiring')
    await restartOnFullDisks()
    await cli('topic', 'alter', 'expiring', '--config', 'retention.bytes=1', '--yes')
    await assertRecovered()
  })

  it('recovers when the nodes run out of file descriptors', async () => {
    const limit = (soft: number) => {
      for (const { pid } of group.nodes) execFileSync('prlimit', [`-p${pid}`, `--nofile=${soft}:`])
    }
    // Keep writing on connections that are already open, so that segments have to roll.
    const sockets = group.nodes.map(({ ports }) => connect(ports.kafka, '127.0.0.1').resume())
    for (const socket of sockets) socket.write(produceFrame('kept', 0, BATCH, 1))
    await Promise.all(sockets.map((socket) => once(socket, 'data')))
    limit(8)
    for (let i = 0; i < 40; i++, await sleep(SHORTAGE_MS / 40)) {
      for (const socket of sockets) socket.write(produceFrame('kept', i % 2, BATCH, 1))
    }
    limit(1024)
    for (const socket of sockets) socket.destroy()
    await assertRecovered()
    const logs = group.nodes.map((node) => node.logTail(100_000)).join('\n')
    assert.match(logs, /replica\.append_rejected.*EMFILE/)
  })
})
