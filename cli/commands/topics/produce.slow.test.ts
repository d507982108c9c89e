/** Runs `produce` and `consume` as child processes, and compares bytes. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { PROGRAM } from '../../../base/testing/program.ts'
import { skip } from '../../../base/testing/skip.ts'
import { variants } from '../../../base/testing/test-run.ts'
import { until } from '../../../base/testing/until.ts'
import { TransactionalProducer } from '../../../libraries/client/transactional-producer.ts'
import { startCluster, type TestCluster } from '../../../testing/start-cluster.ts'
import { EXIT, withCluster } from '../../client/session.ts'

const BINARY = Buffer.from([0x00, 0x96, 0xff])
const FIELDS = { id: 'string', count: 'int', paid: 'boolean', tip: ['null', 'double'] }
const SCHEMAS = {
  AVRO: JSON.stringify({
    type: 'record',
    name: 'Sale',
    fields: Object.entries(FIELDS).map(([name, type]) => ({ name, type })),
  }),
  JSON: JSON.stringify({
    properties: { count: { type: 'integer' }, paid: { type: 'boolean' }, tip: { type: 'number' } },
  }),
  PROTOBUF: `syntax = "proto3";
    message Sale { string id = 1; int32 count = 2; bool paid = 3; optional double tip = 4; }`,
}

describe('cli/commands/topics/produce and consume', () => {
  let nodes: TestCluster
  before(async () => {
    const settings = { 'num.partitions': 2, 'message.max.bytes': 10_000 }
    nodes = await startCluster({ nodes: 1, settings, schemaRegistry: true })
  })
  after(() => nodes.stop())

  async function run(words: string, input: Buffer | string = '', wrapper: string[] = []) {
    const [file, ...args] = [...wrapper, process.execPath, PROGRAM]
    const child = spawn(file!, [...args, ...words.split(' '), '-b', nodes.bootstrap])
    child.stdin.on('error', () => {}).end(input)
    const [out, err, code] = await Promise.all([
      child.stdout.toArray(),
      child.stderr.toArray(),
      new Promise((resolve) => child.once('close', resolve)),
    ])
    return { code, out: Buffer.concat(out), err: err.join('') }
  }
  const read = async (words: string) => (await run(`consume ${words} --from-beginning -e`)).out

  it('reads \\t in a key separator as a tab', async () => {
    await run('produce tabbed -K \\t', 'ann\thello\n')
    assert.match(String(await read('tabbed -o json')), /"key":"ann","value":"hello"/)
  })

  it('sends the rows of CSV up to a bad one', async () => {
    const file = 'id;at\r\n007;2020-01-02\r\n008;2020-01-02\r\n009;soon\r\n'
    const { code, err } = await run(
      'produce rows -p 0 -i csv --key-field id --timestamp-field at',
      file,
    )
    assert.equal(code, 1)
    assert.match(err, /^the columns are "id", "at"\nodradek: line 4: .*sent 2 records/)
    const { key, value, timestamp } = JSON.parse(String(await read('rows -o json -n 1')))
    assert.deepEqual(
      [key, value, timestamp],
      ['007', '{"id":"007","at":"2020-01-02"}', Date.UTC(2020, 0, 2)],
    )
  })

  it('sends no record if a comment hides the header that has --key-field', async () => {
    const file = '# by ann,today\nsku,count\ntea,1\n'
    const { code, err } = await run('produce commented -i csv --key-field sku', file)
    assert.equal(code, 1)
    assert.match(err, /line 2: .*sent 0 records/)
  })

  for (const schemaType of variants(['AVRO', 'JSON', 'PROTOBUF'] as const)) {
    it(`gives the cells of CSV the types of a schema in ${schemaType}`, async () => {
      const url = nodes.schemaRegistryUrl
      const register = (part: string, body: object) =>
        fetch(`${url}/subjects/${schemaType}-${part}/versions`, {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify(body),
        })
      await register('value', { schemaType, schema: SCHEMAS[schemaType] })
      await register('key', { schema: '"string"' })
      const target = `${schemaType} --schema --registry ${url}`
      const file = 'id,count,paid,tip\n007,007,TRUE,\n008,"1,5",TRUE,\n'
      const { err } = await run(`produce ${target} -i csv --key-field id`, file)
      assert.match(err, /line 3: .*count.*sent 1 record/)
      const { key, value } = JSON.parse(String(await read(`${target} -o json`)))
      assert.equal(key, '"007"')
      assert.deepEqual(
        { tip: null, ...JSON.parse(value) },
        { id: '007', count: 7, paid: true, tip: null },
      )
    })
  }

  it('reads a partition that is added while it consumes in a group', async () => {
    await run('topic create growing -p 1')
    const consuming = run('consume growing -g growers --from-beginning -n 1')
    const isStable = async () => (await run('group describe growers')).err.includes('Stable')
    await until('the consumer has joined', isStable)
    await run('topic alter growing -p 2')
    await run('produce growing -p 1 added')
    assert.equal(String((await consuming).out), 'added\n')
  })

  it('commits only the records that --count lets it print', async () => {
    await run('produce counted -p 0', 'a\nb\nc\n')
    assert.equal(String(await read('counted -g counters -n 2')), 'a\nb\n')
    assert.equal(String(await read('counted -g counters')), 'c\n')
  })

  it('copies binary records, tombstones, headers, partitions and timestamps', async () => {
    await run('produce from -p 1 -H a=b', Buffer.concat([BINARY, Buffer.from('\n')]))
    await run('produce from -p 1 -k gone --tombstone')
    assert.deepEqual(await read('from --raw'), BINARY)
    const original = await read('from -o json')
    assert.match(String(original), /"key":"gone","value":null/)
    await run('produce to', original)
    const copy = String(await read('to -o json'))
    assert.equal(copy.replaceAll('"topic":"to"', '"topic":"from"'), String(original))
  })

  it('sends a tombstone to each partition of a compacted topic that has its key', async () => {
    await run('topic create people -p 5 --config cleanup.policy=compact')
    for (const [key, partitions] of Object.entries({ ann: [0], bob: [1], eve: [2, 4] })) {
      for (const partition of partitions) await run(`produce people -k ${key} -p ${partition} x`)
      await run(`produce people -k ${key} --tombstone`)
      const lines = String(await read('people -o json')).trim()
      const records = lines.split('\n').map((line) => JSON.parse(line))
      const tombstones = records.filter((one) => one.key === key && one.value === null)
      assert.deepEqual(tombstones.map((one) => one.partition).sort(), partitions)
    }
    assert.match((await run('produce people -k joe --tombstone')).err, /no record .*sent 0/s)
  })

  it('advises no partitioner for a copy if the keys do not prove one', async () => {
    // Every partitioner fits a single partition, and both hashes put this key into the same of two.
    for (const count of [1, 2]) {
      await run(`topic create few${count} -p ${count} --config cleanup.policy=compact`)
      await run(`produce few${count} -k bob row --partitioner librdkafka`)
      const { err } = await run(`topic alter few${count} --partitions 5`)
      assert.match(err, /--repartition`.*add the --partitioner/)
    }
  })

  it('keeps the keys of librdkafka in their partitions, also in the advised copy', async () => {
    const keys = Array.from({ length: 30 }, (_, at) => `key${at}`)
    const lines = keys.map((key) => `${key}:row\n`).join('')
    await run('topic create rows-v1 -p 3 --config cleanup.policy=compact')
    await run('produce rows-v1 -K : --partitioner librdkafka', lines)
    assert.equal((await run('produce rows-v1 -K :', `${lines}new:row\n`)).code, 0)
    const { err } = await run('topic alter rows-v1 --partitions 5')
    const [create, , copy] = err.match(/(?<=npx odradek ).*?(?= &&| \||`)/g)!
    await run(create!)
    const records = await read('rows-v1 -o json')
    assert.match((await run('produce rows-v1-v2 --repartition', records)).err, /--partitioner/)
    await run(copy!, records)
    const copied = String(await read('rows-v1-v2 -o json'))
    for (const [text, count] of [
      [String(records), 3],
      [copied, 5],
    ] as const) {
      const all = text
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line))
      assert.equal(all.length, 61)
      for (const { key, partition } of all) assert.equal(partition, crc32(key) % count)
    }
  })

  it('sends a value that follows a header', async () => {
    await run('produce headed -H a=b c=d hello')
    const { value, headers } = JSON.parse(String(await read('headed -o json')))
    assert.deepEqual([value, headers.flat()], ['hello', ['a', 'b', 'c', 'd']])
  })

  it('rejects a key or header that is not UTF-8, wherever the value comes from', async () => {
    // Node turns the invalid bytes of an argument into U+FFFD.
    for (const words of ['-k \uFFFD --tombstone', '-k \uFFFD', '-H a=\uFFFD']) {
      const { code, err } = await run(`produce garbled ${words}`, 'value\n')
      assert.equal(code, EXIT.usage, words)
      assert.match(err, /not valid UTF-8/)
    }
  })

  it('stops at an oversized line, and reports its number and what was sent', async () => {
    const { code, err } = await run('produce large', `a\nb\nc\n${'x'.repeat(20_000)}\nd\ne\n`)
    assert.equal(code, EXIT.failure)
    assert.match(err, /line 4 .*sent 3 records/)
    const lines = String(await read('large')).split('\n')
    assert.equal(lines.sort().join(''), 'abc')
  })

  it('writes no line after a batch that the broker has rejected', async () => {
    await run('topic create keyed -p 1 -c cleanup.policy=compact -c max.message.bytes=1000000')
    const lines = Array.from({ length: 9000 }, (_, at) => `${at + 1}:`.padEnd(1000, 'x'))
    // A compacted topic rejects a record without a key.
    for (const bad of [5000, 5700]) {
      const input = lines.with(bad - 1, '-:').join('\n')
      const before = String(await read('keyed -k')).length
      const { code, err } = await run('produce keyed -K : --null-marker -', input)
      assert.equal(code, EXIT.failure)
      const [first, last, sent] = /lines (\d+) to (\d+) .* sent (\d+) /
        .exec(err)!
        .slice(1)
        .map(Number)
      const written = String(await read('keyed -k'))
        .slice(before)
        .split('\n')
        .slice(0, -1)
      assert.ok(
        first === sent! + 1 && sent! <= written.length && written.length < bad && bad <= last!,
        err,
      )
      assert.ok(written.every((line, at) => line.startsWith(`${at + 1}\t`)))
    }
  })

  it('reports a failed line while its input is still open', async () => {
    const child = spawn(process.execPath, [PROGRAM, 'produce', 'open', '-b', nodes.bootstrap])
    child.stdin.write(`a\n${'x'.repeat(20_000)}\nunfinished`)
    const [err, [code]] = await Promise.all([child.stderr.toArray(), once(child, 'close')])
    assert.equal(code, EXIT.failure)
    assert.match(err.join(''), /line 2 .*sent 1 record/)
    assert.equal(String(await read('open')), 'a\n')
  })

  it('does not commit records that it failed to write', async function () {
    if (process.platform === 'win32') skip(this, 'the test needs ulimit')
    const line = `${'x'.repeat(5000)}\n`
    await run('produce full', line)
    const folder = mkdtempSync(join(tmpdir(), 'odradek-consume-'))
    try {
      // The file size limit causes a short write and then an error, as a full disk does.
      const limited = ['sh', '-c', 'ulimit -f 1; exec "$@" >"$0"', join(folder, 'out')]
      const failed = await run('consume full -g g --from-beginning -e', '', limited)
      assert.equal(failed.code, EXIT.failure, failed.err)
    } finally {
      rmSync(folder, { recursive: true })
    }
    assert.equal(String(await read('full -g g')), line)
  })

  it('omits aborted records, and starts a new group at the beginning', async () => {
    const options = { bootstrap: nodes.bootstrap, output: 'text', timeout: '15000' }
    await run('produce aborted -p 0 kept')
    await withCluster(options, async (cluster) => {
      const producer = new TransactionalProducer(cluster, { transactionalId: 'id' })
      await producer.open()
      producer.begin()
      await producer.send('aborted', [{ value: Buffer.from('dropped'), partition: 0 }])
      await producer.abort()
    })
    assert.equal(String(await read('aborted')), 'kept\n')
    assert.equal(
      String(await read('aborted --isolation-level read_uncommitted')),
      'kept\ndropped\n',
    )
    for (const expected of ['kept\n', ''])
      assert.equal(String((await run('consume aborted -g new -e')).out), expected)
  })

  it('rejects a position that it would not use', async () => {
    assert.equal((await run('consume t -g g -p 0 -e')).code, EXIT.usage)
    await run('produce short -p 0 one')
    assert.equal((await run('consume short -p 0 --offset 2 -e')).code, EXIT.notFound)
  })
})
