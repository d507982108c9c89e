/**
 * The disk of a running node fills up. Produce requests fail while reads, deletes and metadata keep
 * working. Producing resumes once space is freed, and no acknowledged record is lost.
 */

import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, statSync, unlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { KAFKA_STORAGE_ERROR } from '../../base/wire/errors.ts'
import {
  fetchFrame,
  metadataFrame,
  parseFetchResponse,
  produceError,
  produceFrame,
  recordBatch,
  recordValues,
} from '../../tools/rig/frames.ts'
import { failedStart, metric, page, propertiesOf } from '../../tools/rig/nodes.ts'
import { type ServerProcess, startServer } from '../../tools/rig/processes.ts'
import { ask, createTopics, makeTopic } from '../../tools/rig/wire.ts'
import { canMount, mountTmpfs, unmount } from './mounts.ts'

const TOPIC = 'full'
const BALLAST_BYTES = 8 * 1024 * 1024
const VALUE_BYTES = 60_000

describe('operations/full-disk', () => {
  let root = ''
  let mount = ''
  let server: ServerProcess | undefined
  /** The acknowledged values, by offset. */
  const acked = new Map<number, string>()
  let sent = 0

  before(function () {
    const reason = canMount()
    if (reason !== undefined) skip(this, reason)
    root = mkdtempSync(join(tmpdir(), 'odradek-full-'))
    mount = join(root, 'disk')
    mkdirSync(mount)
    mountTmpfs(mount, '32m')
  })
  after(async () => {
    await server?.stop()
    if (mount !== '') unmount(mount)
    if (root !== '') rmSync(root, { recursive: true, force: true })
  })

  async function produce(): Promise<number> {
    const value = Buffer.alloc(VALUE_BYTES, `${sent++} `)
    const response = await ask(
      server!.ports.kafka,
      produceFrame(TOPIC, 0, recordBatch({ values: [value] }), -1),
    )
    assert.ok(response !== undefined, 'the node did not respond')
    const { error, offset } = produceError(response, 0)
    if (error === 0) acked.set(offset, value.toString())
    return error
  }

  /** All records, by offset. */
  async function read(): Promise<Map<number, string>> {
    const found = new Map<number, string>()
    const { frame, offsetPosition } = fetchFrame(TOPIC, 0, 1024 * 1024)
    for (let offset = 0; ;) {
      frame.writeBigInt64BE(BigInt(offset), offsetPosition)
      const response = await ask(server!.ports.kafka, frame)
      assert.ok(response !== undefined, 'the node did not respond')
      const { error, highWatermark, recordBytes, recordsPosition } = parseFetchResponse(response, 0)
      assert.equal(error, 0)
      for (const record of recordValues(response, recordsPosition, recordsPosition + recordBytes)) {
        if (record.offset < offset) continue
        found.set(record.offset, record.value.toString())
        offset = record.offset + 1
      }
      if (offset >= highWatermark) return found
    }
  }

  async function assertAllThere(): Promise<void> {
    const found = await read()
    for (const [offset, value] of acked) assert.equal(found.get(offset), value, `offset ${offset}`)
  }

  it('rejects Produce with KAFKA_STORAGE_ERROR on a full disk, and keeps running', async () => {
    server = await startServer({
      peer: 'odradek',
      directory: join(root, 'node'),
      properties: { 'log.dirs': join(mount, 'data'), 'log.segment.bytes': '4194304' },
    })
    writeFileSync(join(mount, 'ballast'), Buffer.alloc(BALLAST_BYTES))
    await makeTopic(server.ports.kafka, { name: TOPIC, partitions: 1 })
    await makeTopic(server.ports.kafka, { name: 'other', partitions: 4 })
    let error = 0
    for (let i = 0; i < 2000 && error === 0; i++) error = await produce()
    assert.equal(error, KAFKA_STORAGE_ERROR)
    assert.ok(acked.size > 50, `${acked.size} records before the disk was full`)
    for (let i = 0; i < 20; i++) assert.notEqual(await produce(), -1)
    assert.ok(server.isRunning)
  })

  it('still serves reads and metadata, and reports the full disk in its metrics', async () => {
    await assertAllThere()
    const metadata = await ask(server!.ports.kafka, metadataFrame(TOPIC))
    assert.ok(metadata?.includes(TOPIC))
    assert.match(await page(server!.ports.http, '/livez'), /live/)
    assert.ok((await metric(server!.ports.http, 'odradek_log_full_disk_refusals_total')) > 0)
    const dir = `dir="${join(mount, 'data')}"`
    await until('the free space is shown', async () => {
      const free = await metric(server!.ports.http, 'odradek_disk_free_bytes', dir)
      return free < 1024 * 1024
    })
    assert.match(server!.logTail(1000), /replica\.append_rejected/)
  })

  it('survives an attempt to create a topic', async () => {
    const errors = await createTopics(server!.ports.kafka, [{ name: 'late', partitions: 1 }])
    assert.equal(errors?.length, 1)
    await assertAllThere()
    assert.ok(server!.isRunning)
  })

  it('another node does not start on the full disk, and reports why', async () => {
    // Pause the first node, or it would release its reserved space to the second one.
    server!.signal('SIGSTOP')
    // Fill the remaining blocks, so that not even a lock file fits.
    const filler = join(mount, 'filler')
    try {
      writeFileSync(filler, Buffer.alloc(32 * 1024 * 1024))
    } catch (error) {
      assert.equal((error as NodeJS.ErrnoException).code, 'ENOSPC')
    }
    const properties = await propertiesOf(join(mount, 'second'))
    const { code, stderr } = await failedStart(properties).finally(() => {
      server!.signal('SIGCONT')
    })
    assert.equal(code, 1)
    assert.match(stderr, /^odradek: the disk that holds \S+ is full; free disk space[^\n]*\n$/)
    unlinkSync(filler)
  })

  it('produce resumes automatically once space is freed', async () => {
    assert.equal(statSync(join(mount, 'ballast')).size, BALLAST_BYTES)
    unlinkSync(join(mount, 'ballast'))
    await until('produce works again', async () => (await produce()) === 0)
    for (let i = 0; i < 20; i++) assert.equal(await produce(), 0)
    await assertAllThere()
  })

  it('keeps all acknowledged records after kill -9 and a restart', async () => {
    await server!.kill()
    await server!.start()
    await assertAllThere()
    assert.equal(await produce(), 0)
  })

  it('after kill -9 on a full disk, either starts or reports why it cannot', async () => {
    try {
      writeFileSync(join(mount, 'ballast'), Buffer.alloc(32 * 1024 * 1024))
    } catch (error) {
      assert.equal((error as NodeJS.ErrnoException).code, 'ENOSPC')
    }
    await server!.kill()
    await server!.launch()
    await until('the node is ready or has exited with an error', async () => {
      if (/^odradek: .* is full/m.test(server!.logTail())) return true
      return await fetch(`http://127.0.0.1:${server!.ports.http}/readyz`).then(
        (response) => response.status === 200,
        () => false,
      )
    })
    unlinkSync(join(mount, 'ballast'))
    await server!.stop()
    await server!.start()
    await assertAllThere()
    assert.equal(await produce(), 0)
  })
})
