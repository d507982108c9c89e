/** Runs `odradek sql` as a child process, and compares its results with direct computations. */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SimRandom } from '../../base/sim/random.ts'
import { PROGRAM } from '../../base/testing/program.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { until } from '../../base/testing/until.ts'
import { bytes, type Client, connect, topic } from '../../libraries/client/client.ts'
import { parseJson, scaledBy } from '../../libraries/schemas/json-text.ts'
import { avro, protobuf, schemaRegistry } from '../../libraries/schemas/schemas.ts'
import { startCluster, type TestCluster } from '../../testing/start-cluster.ts'
import { EXIT } from '../client/session.ts'
import { PACKAGE_ROOT } from '../deploy/package-copy.ts'
import { DUCKDB_PACKAGE, DUCKDB_VERSION, withBoundedRowGroups } from './duckdb.ts'
import { AVRO_TYPES, PROTOBUF_HEAD, PROTOBUF_TYPES } from './testing/ordered-values.ts'

interface Sent {
  key?: string | Buffer
  value: string | Buffer | null
  timestampMs?: number
  partition?: number
  headers?: Record<string, string>
}

const CLOCK_JUMP = new URL('../testing/clock-jump.ts', import.meta.url).href

describe('cli/sql', () => {
  let cluster: TestCluster
  let client: Client
  let folder: string
  before(async () => {
    cluster = await startCluster({ nodes: 1, schemaRegistry: true })
    client = await connect({ brokers: cluster.brokers, handleSignals: false, log: () => {} })
    folder = mkdtempSync(join(tmpdir(), 'odradek-test-'))
  })
  after(async () => {
    await client.close()
    await cluster.stop()
    rmSync(folder, { recursive: true })
  })

  const raw = (name: string) => topic(name, { key: bytes, value: bytes })
  async function fill(name: string, records: Sent[]) {
    const configs = { 'retention.ms': -1 }
    await client.admin.createTopics([name], { partitions: 2, ifNotExists: true, configs })
    const binary = (one?: string | Buffer | null) => (one == null ? null : Buffer.from(one))
    await client.send(
      raw(name),
      records.map((one) => ({
        partition: 0,
        ...one,
        key: binary(one.key),
        value: binary(one.value),
      })),
    )
  }
  function startWith(flags: string[], ...words: string[]) {
    const shared = ['-b', cluster.bootstrap, '--registry', cluster.schemaRegistryUrl]
    const env = { ...process.env, TMPDIR: folder, TZ: 'Asia/Kolkata' }
    const child = spawn(process.execPath, [...flags, PROGRAM, ...words, ...shared], { env })
    const output = { out: '', err: '' }
    child.stdout.setEncoding('utf8').on('data', (text) => (output.out += text))
    child.stderr.setEncoding('utf8').on('data', (text) => {
      // A busy machine makes a read slow enough to report its progress.
      output.err = (output.err + text).replace(/^reading .*% of .*\n/gm, '')
    })
    return { child, output, done: once(child, 'close').then(([code]) => ({ code, ...output })) }
  }
  const start = (...words: string[]) => startWith([], ...words)
  const run = (...words: string[]) => start('sql', ...words).done
  async function rows(...words: string[]) {
    const { code, out, err } = await run('-o', 'json', ...words)
    assert.equal(code, 0, err)
    return JSON.parse(out)
  }

  it('installs the version of DuckDB that it is tested with', () => {
    const { devDependencies } = JSON.parse(readFileSync(join(PACKAGE_ROOT, 'package.json'), 'utf8'))
    assert.equal(devDependencies[DUCKDB_PACKAGE], DUCKDB_VERSION)
  })

  it('limits the row groups of Parquet files, and changes no other statement', () => {
    const limit = "ROW_GROUP_SIZE_BYTES '32MB')"
    assert.equal(withBoundedRowGroups("copy t to 'a.parquet';"), `copy t to 'a.parquet' (${limit};`)
    const partitioned = "COPY (from t) TO 'a' (FORMAT parquet, PARTITION_BY (c)"
    assert.equal(withBoundedRowGroups(`${partitioned})`), `${partitioned}, ${limit}`)
    const ends = ["'a.csv'", "'a.parquet' (format csv)", "'a.parquet' (row_group_size 9)"]
    const copies = ends.map((end) => `copy t to ${end}`)
    for (const sql of ["select 'a.parquet'", ...copies]) {
      assert.equal(withBoundedRowGroups(sql), sql)
    }
  })

  it('finds each COPY among other statements, comments and strings', () => {
    const copy = (end: string) => `copy t to 'a;--.parquet' with (compression zstd${end})`
    const others = [
      ...['', 'select count(*);', "-- it's; a copy\n", '/* ; ( */', 'from "a;\'b";'],
      ...["select e'\\';';", "select $x$;copy t to 'b.parquet';$x$;"],
    ]
    const bare = (sql: string) => sql.replace(/with |-- .*|\/\*.*?\*\/|\s/g, '')
    for (const before of others) {
      for (const after of others) {
        const script = (end: string) => `${before}${copy(end)};${after}${copy(end)} -- done`
        const bounded = bare(withBoundedRowGroups(script('')))
        assert.equal(bounded, bare(script(", ROW_GROUP_SIZE_BYTES '32MB'")))
      }
    }
  })

  it('infers types from all records, and fails for those that do not fit', async () => {
    const early = Array.from({ length: 3000 }, (_, at) => ({ value: `{"n":${at % 2}}` }))
    const late = ['{"n":0.25,"tags":["a"],\n"geo":{"x":1}}', '{"n":"500"}', 'no JSON', null]
    await fill('drift', [...early, ...late.map((value) => ({ value }))])
    const query =
      'select sum(n) n, max(tags) t, max(geo.x) x, count(*) c, count(_value) v from drift'
    const failed = await run(query)
    assert.deepEqual([failed.code, failed.out], [1, ''])
    assert.match(failed.err, /offset 3002.*--allow-invalid.*\n.* n::double/)
    const cast = query.replace('(n)', '(n::double)')
    const { out } = await run('-o', 'ndjson', '--allow-invalid', cast)
    assert.equal(out, '{"n":2000.25,"t":["a"],"x":1,"c":3004,"v":3003}\n')
  })

  it('keeps values of several kinds exact at any depth', async () => {
    const odd = ['true', '"0x10"', '"1e99"', '[1]', '{}']
    const values = [...odd, ...Array(6).fill('12345678901234567.25')]
    await fill(
      'mixed',
      values.map((n) => ({ value: `{"n":${n},"o":{"l":[${n}],"__p":1}}` })),
    )
    const { out } = await run('-o', 'ndjson', 'select n, o.l from mixed')
    assert.equal(out, values.map((n) => `{"n":${n},"l":[${n}]}\n`).join(''))
    const sum = 'select sum(o.l[1]::decimal(38, 2)) l from mixed where _offset > 4'
    assert.equal((await run('-o', 'csv', sum)).out, 'l\n74074073407407403.50\n')
  })

  it('keeps objects whose keys are data as JSON, with exact numbers', async () => {
    const valueAt = (at: number) => `{"o":{"sku${at}":{"a":12345678901234567.25,"b":2}}}`
    await fill(
      'sparse',
      Array.from({ length: 400 }, (_, at) => ({ value: valueAt(at) })),
    )
    const { out } = await run('-o', 'ndjson', 'select o from sparse where _offset = 7')
    assert.equal(out, `${valueAt(7)}\n`)
  })

  it('has the usual columns if the range has no records', async () => {
    await fill('quiet', [{ value: '{"country":"NO"}', timestampMs: 1 }])
    assert.deepEqual(
      await rows('--since', '15m', 'select country, count(*) from quiet group by all'),
      [],
    )
  })

  it('keeps generated numbers exact', async () => {
    const random = new SimRandom(SEED)
    const digits = (most: number) =>
      Array.from({ length: 1 + random.below(most) }, () => 1 + random.below(9)).join('')
    const shapes = [
      [18, 0],
      [30, 0],
      [6, 2],
      [6, 9],
      [12, 6],
      [1, 14],
      [15, 20],
      [45, 5],
    ] as const
    const records = Array.from({ length: 300 }, () =>
      shapes.map(([whole, scale]) => {
        return `${random.pick(['', '-'])}${digits(whole)}${scale > 0 ? `.${digits(scale)}` : ''}`
      }),
    )
    // Each column has a record of its own, so that a long number does not help a short one.
    const values = records.flatMap((row) =>
      row.map((text, at) => ({ value: `{"c${at}":${text}}` })),
    )
    await fill('numbers', values)
    const { out, err } = await run(
      '-o',
      'ndjson',
      "select columns('^c') from numbers order by _offset",
    )
    assert.equal(err, '')
    const found = out
      .trim()
      .split('\n')
      .map((line, at) => {
        return String((parseJson(line) as Record<string, unknown>)[`c${at % shapes.length}`])
      })
    const exact = (text: string) => scaledBy(text, 20)
    assert.deepEqual(found.map(exact), records.flat().map(exact), `seed ${SEED}`)
  })

  it('treats any name and value as text', async () => {
    const names = ['a"; drop view t; --', "it's", 'ID', 'id', '_key', 'a/b~', '\x1b[2J', 'x.y']
    const texts = ['\x1b[31m', 'a\nb\r\x1f', '"', "'", '\\', '😀', '', '\u202e']
    const value = JSON.stringify(Object.fromEntries(names.map((name, at) => [name, texts[at]])))
    const key = Buffer.from([0, 0xff, 0x5c])
    await fill('odd.names', [{ key, value, headers: { h: 'one\ntwo' }, timestampMs: 1500 }])
    await fill('odd.names', [{ value: '{"id":"\\ud800","":1,"\\u0000":2,"ID":"x"}', partition: 1 }])
    const query = 'select * replace (hex(_key::blob) as _key) from "odd.names" order by _partition'
    assert.match((await run(query)).err, /2 values in fields that have no column/)
    const [first, second] = await rows('--allow-invalid', query)
    assert.deepEqual(
      Object.values(first)
        .filter((one) => one !== null)
        .slice(0, names.length),
      texts,
    )
    assert.deepEqual(
      [first._key, first._headers, first._value],
      ['00FF5C', { h: 'one\ntwo' }, value],
    )
    assert.deepEqual([first._time, second.id_], ['1970-01-01 00:00:01.5+00', '\ufffd'])
    assert.doesNotMatch((await run('--allow-invalid', query)).out, /[^\P{Cc}\n]|\u202e/u)
  })

  it('gives the types of registered schemas, also across versions', async () => {
    const registry = schemaRegistry({ url: cluster.schemaRegistryUrl })
    const fields = [
      { name: 'price', type: { type: 'bytes', logicalType: 'decimal', precision: 24, scale: 2 } },
      { name: 'at', type: { type: 'long', logicalType: 'timestamp-millis' } },
      { name: 'blobs', type: { type: 'map', values: 'bytes' } },
    ]
    const price = '1234567890123456789012.34'
    const paid = { price, at: new Date(1000), blobs: { a: Buffer.from([0, 0x5c]) } }
    for (const more of [[], [{ name: 'note', type: ['null', 'long'], default: null }]]) {
      const schema = { type: 'record', name: 'Paid', fields: [...fields, ...more] }
      const value = await avro(registry, { subject: 'paid-value', schema, register: true })
      await client.send(topic('paid', { value }), { value: paid, partition: 0 })
    }
    const query = `select price::varchar p, epoch_ms("at") t,
      hex(blobs['a']) b, typeof(note) n from paid`
    const row = { p: price, t: 1000, b: '005C', n: 'BIGINT' }
    assert.deepEqual(await rows(query), [row, row])
    await fill('paid', [{ value: '{"price":"n/a","at":5}' }])
    const mixed = await run('-o', 'csv', 'select count(price) p, typeof(max("at")) t from paid')
    assert.deepEqual([mixed.code, mixed.out], [1, ''])
    assert.match(mixed.err, /at has values of several types/)
    assert.deepEqual(await rows('select price from paid where _offset = 2'), [{ price: 'n/a' }])

    const schema =
      'syntax = "proto3"; message V { uint64 user_id = 1; repeated sint32 n = 2; bool b = 3; }'
    const value = await protobuf(registry, { subject: 'views-value', schema, register: true })
    await client.send(topic('views', { value }), { value: { user_id: 2n ** 64n - 1n, n: [-1] } })
    const { out } = await run('-o', 'csv', 'select user_id, n, b from views')
    assert.equal(out, 'user_id,n,b\n18446744073709551615,[-1],false\n')
  })

  it('joins with the newest record of each key, and selects a range of time', async () => {
    const customer = (key: string, name: string | null, timestampMs: number, partition = 0) => {
      return { key, value: name && `{"name":"${name}","id":"${key}"}`, timestampMs, partition }
    }
    await fill('customers', [
      ...[customer('a', 'old', 9), customer('a', 'Ann', 1), customer('b', 'Bob', 1)],
      ...[customer('b', null, 2), customer('c', 'Cy', 5, 1), customer('c', 'old', 4)],
    ])
    await fill(
      'customers',
      [...Array(9).fill('{"name":1}'), null].map((value) => ({ key: 'z', value })),
    )
    const times = [1000, 2000, 1999, 3000, 2999, 2500]
    await fill(
      'orders',
      times.map((timestampMs, at) => ({
        timestampMs,
        value: `{"id":"${'aaaabc'[at]}","n":${at}}`,
      })),
    )
    const range = ['--since', '1970-01-01T00:00:02Z', '--until', '1970-01-01T00:00:03Z']
    const query =
      'select name, sum(n) n from Orders join customers using (id) group by all order by 1'
    assert.deepEqual(await rows('--latest', 'customers', ...range, query), [
      { name: 'Ann', n: 1 },
      { name: 'Cy', n: 5 },
    ])
    const [pivoted] = await rows('pivot (select id, n from orders) on id using sum(n)')
    assert.deepEqual(pivoted, { a: 6, b: 4, c: 5 })
    const { out } = await start('consume', 'orders', ...range).done
    assert.deepEqual(out.match(/\d/g), ['1', '4', '5'])
  })

  for (const policy of ['compact', 'compact,delete']) {
    it(`has the current row of each key of a topic with cleanup.policy=${policy}`, async () => {
      const name = policy.replace(',', '_')
      await client.admin.createTopics([name], { configs: { 'cleanup.policy': policy } })
      const random = new SimRandom(SEED)
      const changes = Array.from({ length: 200 }, (_, n) => ({
        key: `k${random.below(20)}`,
        value: n % 5 === 4 ? null : `{"n":${n}}`,
      }))
      await fill(name, changes)
      const current = [...new Map(changes.map(({ key, value }) => [key, value])).values()]
      const query = `select _value v from "${name}" order by v`
      const values = async (...words: string[]) =>
        (await rows(...words, query)).map(({ v }: { v: string | null }) => v)
      assert.deepEqual(await values(), current.filter((one) => one !== null).sort())
      assert.equal((await values('--history', name, '--since', '1h')).length, changes.length)
      for (const words of [
        ['--since', '1h'],
        ['--history', name, '--latest', name],
      ]) {
        const { code, out } = await run(...words, query)
        assert.deepEqual([code, out], [2, ''])
      }
    })
  }

  it('finds out whether a topic is compacted with only Read', async () => {
    const settings = {
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'allow.everyone.if.no.acl.found': 'true',
    }
    const guarded = await startCluster({ nodes: 1, settings, topics: ['hidden'] })
    const exitCodeOf = async (...words: string[]) => {
      const line = [PROGRAM, ...words, '-b', guarded.bootstrap]
      return (await once(spawn(process.execPath, line, { stdio: 'ignore' }), 'close'))[0]
    }
    try {
      await exitCodeOf(...'acl allow read --user ANONYMOUS --topic hidden'.split(' '))
      const query = ['sql', 'select count(*) from hidden']
      assert.equal(await exitCodeOf(...query), EXIT.ok)
    } finally {
      await guarded.stop()
    }
  })

  it('rejects --latest for a topic whose name is in the query, but not as a table', async () => {
    for (const name of ['user', 'users']) await fill(name, [{ key: 'a', value: '{"n":1}' }])
    const { code, out } = await run('--latest', 'user', 'from users')
    assert.deepEqual([code, out], [2, ''])
  })

  it('takes a time without a zone for UTC, and warns of a start in the future', async () => {
    const records = [0, 1].map((n) => ({ value: `{"n":${n}}`, timestampMs: 86_400_000 + n }))
    await fill('zoned', records)
    const since = ['--since', '1970-01-02 00:00:00.001']
    assert.deepEqual(await rows(...since, 'select n from zoned'), [{ n: 1 }])
    const { code, out, err } = await start('consume', 'zoned', '-e', '--since', '2999-01-01').done
    assert.deepEqual([code, out], [0, ''])
    assert.match(err, /^warning: --since 2999-01-01 /)
  })

  it('reads only committed records, writes Parquet, and creates nothing', async () => {
    await fill('ledger', [{ value: '{"n":1}' }])
    const producer = client.transactional('clerk')
    const send = (n: number, end: () => Promise<unknown>) =>
      producer.transaction(async (tx) => {
        await tx.send(raw('ledger'), { value: Buffer.from(`{"n":${n}}`), partition: 0 })
        await end()
      })
    await send(2, async () => {})
    await assert.rejects(send(4, () => Promise.reject(new Error('abort'))))
    const file = join(folder, 'ledger.parquet')
    await rows(`copy (from ledger) to '${file}'`)
    assert.deepEqual(await rows(`select sum(n) n from '${file}'`), [{ n: 3 }])
    rmSync(file)
    assert.equal((await run('from missing')).code, 4)
    assert.ok(!(await client.admin.listTopics()).includes('missing'))
    assert.deepEqual(await client.admin.listGroups(), [])
  })

  it('waits for an open transaction that hides records, as consume does', async () => {
    await fill('held', [{ value: '1' }])
    const consume = ['consume', 'held', '--from-beginning', '-e']
    let readers: ReturnType<typeof start>[] = []
    const aborted = client.transactional('holder').transaction(async (tx) => {
      await tx.send(raw('held'), { value: Buffer.from('2'), partition: 0 })
      await fill('held', [{ value: '3' }])
      readers = [start('sql', '-o', 'csv', 'select _value from held'), start(...consume)]
      await until('both wait', () => readers.every(({ output }) => /transaction/.test(output.err)))
      assert.equal((await start(...consume, '-p', '1').done).err, '')
      throw new Error('abort')
    })
    await assert.rejects(aborted, /abort/)
    const outputs = await Promise.all(readers.map(async ({ done }) => (await done).out))
    assert.deepEqual(outputs, ['_value\n1\n3\n', '1\n3\n'])
  })

  it('writes a formula to CSV only with --exact, and changes no value', async () => {
    const file = join(folder, 'formula.csv')
    for (const [cell, text] of [
      ["'+1 555-0100' a", 'a\n+1 555-0100\n'],
      ['1 "@a()"', '@a()\n1\n'],
    ] as const) {
      for (const query of [`select ${cell}`, `copy (select ${cell}) to '${file}'`]) {
        const { code, out, err } = await run('-o', 'csv', query)
        assert.deepEqual([code, out, /--exact/.test(err), readdirSync(folder)], [1, '', true, []])
        const exact = await run('-o', 'csv', '--exact', query)
        assert.equal(query.includes(file) ? readFileSync(file, 'utf8') : exact.out, text)
        rmSync(file, { force: true })
      }
    }
    const { out } = await run('-o', 'csv', "select -1 b, '-2.5' c, '-inf'::double e")
    assert.equal(out, 'b,c,e\n-1,-2.5,-Infinity\n')
  })

  it('quotes a formula after a semicolon or a tab, where a spreadsheet may split', async () => {
    const { out } = await run('-o', 'csv', "select 'a;=1' a, 'a\t+b' b, 'a; b' c, 'a;-1' d")
    assert.equal(out, 'a,b,c,d\n"a;=1","a\t+b",a; b,a;-1\n')
  })

  it('reads a query as editors save it, lists topics, and explains quotes', async () => {
    await fill('my-topic', [{ value: '1' }])
    const text = '\ufeff-- é\r\nshow tables;\r\n'
    const file = join(folder, 'query.sql')
    writeFileSync(file, text, 'utf16le')
    assert.match((await run('-f', file)).out, /^my-topic$/m)
    rmSync(file)
    const { child, done } = start('sql')
    child.stdin.end(text.replace('show tables', 'from my-topic'))
    assert.match((await done).err, /my-topic .* double quotes/)
    assert.match((await run('-- nothing\n;')).err, /is empty/)
  })

  it('fails if exact decimals overflow, and shows the cast to doubles', async () => {
    const values = [0.1 + 0.2, ...Array(5000).fill(0.5), 1000]
    await fill(
      'prices',
      values.map((one) => ({ value: `{"price":${one},"rate":${one}}` })),
    )
    const sum = await run('-o', 'csv', 'select sum(price * 2) s from prices')
    assert.deepEqual(sum, { code: 0, out: 's\n7000.60000000000000008\n', err: '' })
    const { code, err } = await run('select price * rate from prices')
    assert.deepEqual([code, /price::double/.test(err)], [1, true])
    const { out } = await run('-o', 'csv', 'select price::double * rate::double from prices')
    assert.deepEqual(
      out.trim().split('\n').slice(1).map(Number),
      values.map((one) => one * one),
    )
  })

  it('gives each record the names and defaults of all versions', async () => {
    const registry = schemaRegistry({ url: cluster.schemaRegistryUrl })
    const record = (...fields: object[]) => JSON.stringify({ type: 'record', name: 'O', fields })
    const message = (fields: string) => `syntax = "proto3"; message O { ${fields} }`
    const total = { name: 'total', type: 'long', aliases: ['amount'] }
    for (const [name, codec, first, second] of [
      [
        'in_avro',
        avro,
        record({ name: 'amount', type: 'int' }),
        record(total, { name: 'refunded', type: 'boolean', default: false }),
      ],
      [
        'in_proto',
        protobuf,
        message('int32 amount = 1;'),
        message('int64 total = 1; bool refunded = 2;'),
      ],
    ] as const) {
      const version = async (schema: string) =>
        topic(name, { value: await codec(registry, { topic: name, schema, register: true }) })
      await client.send(await version(first), { value: { amount: 100 }, partition: 0 })
      const later = await version(second)
      const query = `select columns('^[^_]') from ${name}`
      assert.deepEqual(await rows(query), [{ amount: 100 }])
      await client.send(later, { value: { total: 2 ** 40, refunded: true }, partition: 0 })
      assert.deepEqual(await rows(query), [
        { amount: 100, total: 100, refunded: false },
        { amount: 2 ** 40, total: 2 ** 40, refunded: true },
      ])
    }
  })

  it('sorts every logical and well-known type by its value', async () => {
    const registry = schemaRegistry({ url: cluster.schemaRegistryUrl })
    const names = (types: readonly unknown[]) => types.map((_, at) => `f${at}`)
    const fields = AVRO_TYPES.map(([type], at) => ({ name: `f${at}`, type }))
    const declared = PROTOBUF_TYPES.map(([type], at) => `${type} f${at} = ${at + 1};`).join(' ')
    for (const [name, codec, types, schema] of [
      ['logical', avro, AVRO_TYPES, JSON.stringify({ type: 'record', name: 'L', fields })],
      ['well_known', protobuf, PROTOBUF_TYPES, `${PROTOBUF_HEAD} message W { ${declared} }`],
    ] as const) {
      const value = await codec(registry, { topic: name, schema, register: true })
      const records = [3, 1, 2].map((rank) => ({
        partition: 0,
        value: Object.fromEntries(types.map((one, at) => [`f${at}`, one[rank]])),
      }))
      await client.send(topic(name, { value }), records)
      const orders = names(types).map((one) => `list(_offset order by ${one}) ${one}`)
      const { out, err } = await run('-o', 'json', `select ${orders} from ${name}`)
      assert.equal(err, '')
      assert.deepEqual(JSON.parse(out), [
        Object.fromEntries(names(types).map((one) => [one, [1, 2, 0]])),
      ])
    }
    assert.deepEqual(
      await rows('select f0, f1.value from well_known where f2 > 2.555 and f0 in ($$10s$$)'),
      [{ f0: '10s', value: '1e1' }],
    )
    const ranked = `select f0, rank() over (partition by f0 order by _offset) r from well_known
      where f0 != '' and _offset = 0 qualify r = 1`
    assert.deepEqual(await rows(ranked), [{ f0: '10s', r: 1 }])
    assert.match((await run('from well_known order by 1')).err, /f0 is a duration/)
  })

  it('reads all rows of a pipe, however often DuckDB binds the statement', async () => {
    await fill('piped', [{ value: '{"a":1}' }])
    const csv = "read_csv('/dev/stdin')"
    for (const query of [
      `select count(*) n from ${csv} left join piped using (a)`,
      `create view v as from ${csv}; select (count(*) / 2)::int n from v, read_csv(['/dev/fd/0'])`,
      `select "1" + "2" n from (pivot ${csv} on a using count(*))`,
      `set variable p = '/dev/stdin'; create view v as from read_csv(getvariable('p'));
        select count(*) n from v`,
      `-- A report\nbegin; create macro m(p) as table from read_csv(p);
        select "1" + "2" n from (pivot m(p := ['/dev/' || 'stdin']) on a); -- done`,
    ]) {
      const { child, done } = start('sql', '-o', 'csv', query)
      child.stdin.end('a\n1\n2\n')
      assert.deepEqual(await done, { code: 0, out: 'n\n2\n', err: '' }, query)
    }
  })

  it('reads a named pipe, also through a computed path', async () => {
    const fifo = join(folder, "it's.csv")
    const path = `'${fifo.replace("'", "''")}'`
    execFileSync('mkfifo', [fifo])
    for (const source of [path, `read_csv(getvariable('p'))`]) {
      const writer = spawn('sh', ['-c', 'printf "a\\n1\\n2\\n" > "$0"', fifo])
      const query = `set variable p = ${path}; select 'é', count(*) n, ${path} p from ${source}`
      const [{ n, p }] = await rows(query).finally(() => writer.kill())
      assert.deepEqual([n, p], [2, fifo])
    }
    rmSync(fifo)
  })

  it('streams the result of a query with a computed path', async () => {
    const query = `select *, (select count(*) from read_text('${folder}/' || '*.none'))
      from range(1000000000000)`
    const { child, output, done } = start('sql', '-o', 'csv', query)
    try {
      await until('the first rows', () => output.out !== '' || output.err !== '')
    } finally {
      child.kill('SIGINT')
    }
    assert.equal((await done).err, '')
  })

  it('fails for a topic that only a string names', async () => {
    await fill('hidden', [{ value: '{"n":1}' }])
    const { code, out, err } = await run("from query('from hidden')")
    assert.deepEqual([code, out, /directly after FROM/.test(err)], [4, '', true])
  })

  it('fails if an error occurs after the first rows', async () => {
    const query =
      "select case when i = 900000 then error('late') else i end from range(1000000) r(i)"
    const { code, err } = await run('-o', 'csv', query)
    assert.deepEqual([code, /late/.test(err)], [1, true])
  })

  it('watches records enter and leave the range, and cleans up after Ctrl-C', async () => {
    await fill('live', [{ value: '{"n":1}', timestampMs: Date.now() + 3_600_000 - 60_000 }])
    const words = ['sql', '--since', '1s', '--watch', '100ms', '-o', 'ndjson']
    const query = 'select sum(n) n from live'
    const { child, output, done } = startWith(['--import', CLOCK_JUMP], ...words, query)
    try {
      await until('the first result', () => output.out.endsWith('{"n":1}\n'))
      await fill('live', [{ value: '{"n":0.5}', timestampMs: Date.now() + 600_000 }])
      await until('the second record enters', () => output.out.includes('{"n":1.5}\n'))
      child.kill('SIGUSR2')
      await until('the second record leaves', () => output.out.endsWith('{"n":1.0}\n'))
      assert.equal(readdirSync(folder).length, 1)
    } finally {
      child.kill('SIGINT')
    }
    await done
    assert.deepEqual(readdirSync(folder), [])
  })

  it('starts each round of a watch with an empty database', async () => {
    const query = "attach ':memory:' as m; create table t as select 1 n; from t"
    const { child, output, done } = start('sql', '--watch', '100ms', '-o', 'ndjson', query)
    try {
      await until('two rounds', () => output.err !== '' || output.out.split('\n').length > 2)
    } finally {
      child.kill('SIGINT')
    }
    assert.equal((await done).err, '')
  })

  it('leaves no partial file if a COPY is interrupted', async () => {
    const target = mkdtempSync(join(folder, 'copy-'))
    writeFileSync(join(target, 'old.csv'), 'old')
    for (const name of ['new.csv', 'new.parquet', 'old.csv']) {
      const rows = 'from range(1000000000000) r(i) where i < 200000 or hash(i) = 1'
      const copy = `copy (${rows}) to '${join(target, name)}'`
      const { child, done } = start('sql', copy)
      try {
        await until('the file exists', () => readdirSync(target).length > 1)
      } finally {
        child.kill('SIGINT')
      }
      assert.deepEqual(await done, { code: 130, out: '', err: '' })
      assert.deepEqual(readdirSync(target), ['old.csv'])
    }
    assert.equal(readFileSync(join(target, 'old.csv'), 'utf8'), 'old')
    rmSync(target, { recursive: true })
  })
})
