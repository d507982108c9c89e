import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { PROGRAM } from '../../../base/testing/program.ts'
import { skip } from '../../../base/testing/skip.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { encodeMarker } from '../../../storage/log/producers/transaction-index.ts'
import { startCluster } from '../../../testing/cluster.ts'
import { withCluster } from '../../client/session.ts'
import { StoredLog } from '../../restore/stored-log.ts'
import { restore, summaryOf, targetOf } from './restore.ts'

const AT_MS = 1_700_000_000_000
const FOREVER = { nodes: 1, settings: { 'log.retention.ms': -1 } }
const RECORD = { timestampMs: AT_MS, key: null, value: Buffer.from('x') }
const target = { topic: 'orders', partition: 0 }

describe('cli/commands/topics/restore', () => {
  let root: string
  let folder: string

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'odradek-restore-'))
    folder = join(root, `orders-0.${'0a'.repeat(16)}-stray`)
    mkdirSync(folder)
    const batch = (baseOffset: number, ...values: string[]) => {
      const headers = [{ key: 'h', value: Buffer.from('1') }]
      const records = values.map((value, at) => {
        const key = Buffer.from(`k${baseOffset + at}`)
        return { timestampMs: AT_MS + baseOffset + at, key, value: Buffer.from(value), headers }
      })
      return encodeBatch(records, { baseOffset, compression: 'gzip' })
    }
    const damaged = batch(12, 'lost')
    damaged[damaged.length - 1]! ^= 1
    const segments = [
      [batch(10, 'a', 'b'), damaged],
      [batch(13, 'c'), batch(14, 'cut').subarray(0, 70)],
    ]
    for (const [at, batches] of segments.entries()) {
      const name = `${String(10 + 3 * at).padStart(20, '0')}.log`
      writeFileSync(join(folder, name), Buffer.concat(batches))
    }
  })

  afterEach(() => rmSync(root, { recursive: true }))

  it('summarizes a directory and derives the target from its name', () => {
    assert.deepEqual(targetOf(folder, undefined), target)
    assert.deepEqual(targetOf(folder, 'a-b:3'), { topic: 'a-b', partition: 3 })
    assert.throws(() => targetOf(root, undefined), /is not named after a partition/)
    assert.match(
      summaryOf(folder, target),
      /^orders:0: 3 records, offsets 10 to 13, 2023-11-14T22:/,
    )
  })

  it('appends without the Read permission only with --force', async () => {
    const security = {
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'allow.everyone.if.no.acl.found': true,
    }
    await using nodes = await startCluster({
      ...FOREVER,
      settings: { ...FOREVER.settings, ...security },
    })
    const options = { bootstrap: nodes.bootstrap, output: 'text', timeout: '20000' }
    await withCluster(options, async (cluster) => {
      const records = Array(11).fill({ value: RECORD.value, partition: 0 })
      await new Producer(cluster).send('orders', records)
      const acl = 'acl allow write describe-configs --everybody --topic orders -b'.split(' ')
      await promisify(execFile)(process.execPath, [PROGRAM, ...acl, nodes.bootstrap])
      await assert.rejects(restore(cluster, folder, target), /Read permission.*--force/)
      await restore(cluster, folder, target, { force: true })
    })
  })

  it('reads the same batches in every pass while a node appends to the directory', () => {
    const last = join(folder, `${String(13).padStart(20, '0')}.log`)
    writeFileSync(last, encodeBatch([RECORD], { baseOffset: 13 }))
    const log = new StoredLog(folder)
    const batches = [...log.batches()]
    writeFileSync(last, encodeBatch([RECORD], { baseOffset: 14 }), { flag: 'a' })
    assert.deepEqual([...log.batches()], batches)
    writeFileSync(last, '')
    assert.equal([...log.batches()].length, batches.length - 1)
    assert.match(log.notes().join(), /13.log was truncated/)
    log.close()
  })

  for (const change of ['deletes', 'compacts', 'completes a batch in']) {
    it(`reads the same batches in every pass while a node ${change} a segment`, function () {
      if (change === 'compacts' && process.platform === 'win32') {
        skip(this, 'under Wine, a deleted file keeps its name while it is open')
      }
      const path = join(folder, `${String(13).padStart(20, '0')}.log`)
      const [kept, torn] = [13, 14].map((baseOffset) => encodeBatch([RECORD], { baseOffset }))
      writeFileSync(path, Buffer.concat([kept!, torn!.subarray(0, 30)]))
      const log = new StoredLog(folder)
      const batches = [...log.batches()]
      if (change === 'completes a batch in') writeFileSync(path, torn!.subarray(30), { flag: 'a' })
      else rmSync(path)
      if (change === 'compacts') writeFileSync(path, torn!)
      assert.deepEqual([...log.batches()], batches)
      log.close()
    })
  }

  it('names a deleted segment that was one too many to keep open', () => {
    const pathOf = (offset: number) => join(folder, `${String(offset).padStart(20, '0')}.log`)
    for (let offset = 20; offset <= 600; offset++) writeFileSync(pathOf(offset), '')
    writeFileSync(pathOf(600), encodeBatch([RECORD], { baseOffset: 600 }))
    const log = new StoredLog(folder)
    assert.equal([...log.records()].at(-1)!.offset, 600)
    rmSync(pathOf(600))
    assert.throws(() => [...log.records()], /600.log was deleted while it was being read/)
    log.close()
  })

  it('reports a segment that compaction has not put in place yet', () => {
    const path = join(folder, `${String(10).padStart(20, '0')}.log`)
    renameSync(path, `${path}.swap`)
    assert.match(summaryOf(folder, target), /10.log.swap.*records may be missing/)
  })

  it('continues after a batch whose length is corrupt', () => {
    const name = join(folder, `${String(10).padStart(20, '0')}.log`)
    const bytes = readFileSync(name)
    bytes.writeInt32BE(1_000_000, 8)
    writeFileSync(name, Buffer.concat([bytes, encodeBatch([RECORD], { baseOffset: 13 })]))
    assert.match(summaryOf(folder, target), /^orders:0: 2 records, offsets 13 to 13/)
  })

  it('skips the records below the log start offset, also within a batch', () => {
    const checkpoint = 'log-start-offset-checkpoint'
    writeFileSync(join(root, checkpoint), '0\n2\norders 1 99\norders 0 11\n')
    // The checkpoint next to a quarantined folder describes another log.
    assert.match(summaryOf(folder, target), /: 3 records, offsets 10 to 13/)
    const live = join(root, 'orders-0')
    renameSync(folder, live)
    const elsewhere = { topic: 'copy', partition: 1 }
    assert.match(summaryOf(live, elsewhere), /: 2 records, offsets 11 to 13.*\nSkipped 1 deleted/)
    renameSync(live, folder)
    writeFileSync(join(folder, checkpoint), '0\n1\norders 0 13\n')
    assert.match(summaryOf(folder, target), /: 1 records, offsets 13 to 13/)
  })

  describe('with transactions', () => {
    /** `A` is a record of producer A, `A+` and `A-` are its markers, and `.` is a plain record. */
    function writeLog(segments: Readonly<Record<number, string>>): void {
      rmSync(folder, { recursive: true })
      mkdirSync(folder)
      for (const [base, text] of Object.entries(segments)) {
        const batches = text.split(' ').flatMap((word, at) => {
          // `_` is an offset that compaction removed, and `!` makes a batch corrupt.
          if (word === '_') return []
          const producer = { producerId: word.charCodeAt(0), producerEpoch: 0 }
          const marker = { ...producer, coordinatorEpoch: 0, timestampMs: AT_MS }
          const options = word === '.' ? {} : { ...producer, isTransactional: true }
          const batch = /[+-]/.test(word)
            ? encodeMarker({ ...marker, isAbort: word.includes('-') })
            : encodeBatch([{ ...RECORD, value: Buffer.from(`${Number(base) + at}`) }], options)
          batch.writeBigInt64BE(BigInt(Number(base) + at), 0)
          if (word.endsWith('!')) batch[batch.length - 1]! ^= 1
          return [batch]
        })
        writeFileSync(join(folder, `${base.padStart(20, '0')}.log`), Buffer.concat(batches))
      }
    }

    it('sends neither aborted nor open transactions', async () => {
      writeLog({ 0: 'A B . A- A', 5: 'C B+ A+ B A A- .' })
      await using nodes = await startCluster(FOREVER)
      const options = { bootstrap: nodes.bootstrap, output: 'text', timeout: '20000' }
      await withCluster(options, async (cluster) => {
        await cluster.leaders('orders', true)
        await restore(cluster, folder, target)
        const consumer = new Fetcher(cluster, { startAt: 'earliest' })
        await consumer.assign([target])
        const found: string[] = []
        while (!found.includes('11')) {
          for (const { value } of await consumer.poll()) found.push(String(value))
        }
        assert.deepEqual(found, ['1', '2', '4', '11'])
      })
    })

    it('sends only the records that the partition lacks', async () => {
      await using nodes = await startCluster(FOREVER)
      const options = { bootstrap: nodes.bootstrap, output: 'text', timeout: '20000' }
      await withCluster(options, async (cluster) => {
        await cluster.leaders('orders', true)
        // The partition gets 0, 1 and 3. It then has another record than the folder at offset 2.
        for (const text of ['. . _ .', '. . .']) {
          writeLog({ 0: text })
          await restore(cluster, folder, target)
        }
        const consumer = new Fetcher(cluster, { startAt: 'earliest' })
        await consumer.assign([target])
        const found: string[] = []
        while (!found.includes('2')) {
          for (const { value } of await consumer.poll()) found.push(String(value))
        }
        assert.deepEqual(found, ['0', '1', '3', '2'])
      })
    })

    it('includes open transactions on request, but never aborted ones', () => {
      writeLog({ 0: 'A A- . B' })
      assert.match(summaryOf(folder, target), /: 1 records, offsets 2 to 2/)
      const all = summaryOf(folder, target, { includeUndecided: true })
      assert.match(all, /: 2 records, offsets 2 to 3/)
    })

    it('skips a transaction whose abort marker is corrupt or in a missing segment', () => {
      writeLog({ 0: 'A A-! A A+' })
      assert.match(summaryOf(folder, target), /: 1 records, offsets 2 to 2/)
      writeLog({ 0: 'A', 2: 'A A+' })
      assert.match(summaryOf(folder, target), /: 1 records, offsets 2 to 2/)
    })

    it('keeps committed transactions that span the gaps of a compacted log', () => {
      writeLog({ 0: 'A _ A', 9: 'A+' })
      assert.match(summaryOf(folder, target), /: 2 records, offsets 0 to 2/)
    })
  })

  it('produces the records unchanged, and skips corrupt ones', async () => {
    await using nodes = await startCluster(FOREVER)
    const options = { bootstrap: nodes.bootstrap, output: 'text', timeout: '20000' }
    await withCluster(options, async (cluster) => {
      await assert.rejects(restore(cluster, folder, target), /--partitions COUNT\n.*at least 1,/)
      const topic = { name: 'orders', numPartitions: 1, replicationFactor: 1 }
      const topics = [{ ...topic, assignments: [], configs: [] }]
      const request = { topics, timeoutMs: 5000, validateOnly: false }
      await cluster.request(undefined, createTopics, request)
      await restore(cluster, folder, target)
      const consumer = new Fetcher(cluster, { startAt: 'earliest' })
      await consumer.assign([target])
      const found: string[] = []
      while (found.length < 3) {
        for (const { key, value, timestampMs, headers } of await consumer.poll()) {
          found.push(`${key} ${value} ${timestampMs - AT_MS} ${headers[0]?.key}`)
        }
      }
      assert.deepEqual(found, ['k10 a 10 h', 'k11 b 11 h', 'k13 c 13 h'])
    })
  })
})
