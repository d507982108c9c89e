/** Times the commands, and the console's search and export, beside kcat and DuckDB. */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { copyPackage } from '../../../cli/deploy/package-copy.ts'
import { connect } from '../../../libraries/client/client.ts'
import { startServer } from '../../rig/processes.ts'
import type { BenchmarkContext } from '../harness/benchmark.ts'
import type { Row, Rows } from './rows.ts'

const PARTITIONS = 6
const CITIES = ['Zürich', 'Oslo', '東京', 'Lima', 'Cairo']
/** One record in this many has the word that is searched for. */
const RARE = 10_000
/** By default, kcat pauses for a second when its queue is full, and for half of one at the end. */
const NO_PAUSES = [
  'fetch.wait.max.ms=10',
  'queued.min.messages=1000000',
  'queued.max.messages.kbytes=1000000',
]
  .map((setting) => `-X ${setting}`)
  .join(' ')
const DUCKDB = fileURLToPath(import.meta.resolve('@duckdb/node-api'))
/** A program that prints the first column of a query's rows. */
const RUN_QUERY = `require(process.argv[2]).DuckDBConnection.create()
  .then((connection) => connection.runAndReadAll(process.argv[3]))
  .then((result) => result.getRows().forEach(([first]) => console.log(String(first))))`

/** Bash reads `.bashrc` if its input is a socket, which would add the same time to both sides. */
const BASH_FLAGS = ['--norc', '-o', 'pipefail', '-c']

/** Small records are flat. Half of a large one is a list of objects, and half is one long text. */
interface Input {
  readonly count: number
  readonly recordBytes: 100 | 10_000
}

const INPUTS: readonly Input[] = [
  { count: 50_000, recordBytes: 100 },
  { count: 500_000, recordBytes: 100 },
  { count: 10_000, recordBytes: 10_000 },
]
const SHORT_INPUTS: readonly Input[] = [
  { count: RARE, recordBytes: 100 },
  { count: 100, recordBytes: 10_000 },
]
const DETAILS = {
  items: Array.from({ length: 100 }, (_, at) => ({ sku: `item-${at}`, count: at, tags: ['new'] })),
  terms: ''.padEnd(5400, 'Goods may be returned within 30 days. '),
}

const orderAt = (index: number, { recordBytes }: Input) => ({
  id: `order-${index}`,
  customer: (31 * index) % 5003,
  city: CITIES[index % CITIES.length],
  amount: (index % 9973) / 100,
  note: index % RARE === 7 ? 'Fragile, do not ring' : 'left at the door, ring twice',
  ...(recordBytes > 100 && DETAILS),
})

function cellOf(value: unknown): string {
  const text = typeof value === 'string' ? value : JSON.stringify(value)
  return text.includes(',') ? `"${text.replaceAll('"', '""')}"` : text
}

/** The lines of each input file. */
const LINES: Readonly<Record<string, (index: number, input: Input) => string>> = {
  text: (index, { recordBytes }) =>
    `${index} GET /orders/${(7919 * index) % 100_003} 200 `.padEnd(recordBytes - 1, 'abcdefghij'),
  json: (index, input) => JSON.stringify(orderAt(index, input)),
  keyed: (index, input) => `order-${index}\t${JSON.stringify(orderAt(index, input))}`,
  csv(index, input) {
    const order = orderAt(index, input)
    return `${index === 0 ? `${Object.keys(order)}\n` : ''}${Object.values(order).map(cellOf)}`
  },
}

/** Starts a node, and installs the package as npm does, without the build's code cache. */
async function startRig({ target }: BenchmarkContext) {
  if (spawnSync('kcat', ['-V']).error) throw new Error('kcat is missing; .ci/tools installs it')
  const server = await startServer(target.options)
  const cwd = server.directory
  copyPackage(join(cwd, 'package'))
  rmSync(join(cwd, 'package/dist/node/program.v8'))
  writeFileSync(join(cwd, 'query.cjs'), RUN_QUERY)
  writeFileSync(join(cwd, 'empty.cjs'), '')
  const client = await connect({ brokers: server.bootstrap, handleSignals: false })
  const env = {
    ...process.env,
    ODRADEK_BOOTSTRAP: server.bootstrap,
    XDG_CACHE_HOME: join(cwd, 'cache'),
    // DuckDB is not a part of the package.
    NODE_PATH: DUCKDB.slice(0, DUCKDB.lastIndexOf('@duckdb')),
  }
  const node = `'${process.execPath}'`
  const run = async (script: string) =>
    (await promisify(execFile)('bash', [...BASH_FLAGS, script], { cwd, env })).stdout
  return {
    node,
    odradek: `${node} package/cli/bin.cjs`,
    kcat: `kcat -q -b ${server.bootstrap}`,
    duckDb: `${node} query.cjs '${DUCKDB}'`,
    topicsUrl: `http://127.0.0.1:${server.ports.http}/api/v1/cluster/topics`,
    admin: client.admin,
    run,
    /** Returns a side of a row, which runs a script and checks what it prints. */
    printing: (expected: unknown, script: string) => async () =>
      assert.equal((await run(script)).trim(), String(expected)),
    write(name: string, input: Input) {
      const lines = Array.from({ length: input.count }, (_, index) => LINES[name]!(index, input))
      writeFileSync(join(cwd, name), `${lines.join('\n')}\n`)
    },
    async [Symbol.asyncDispose]() {
      await client.close()
      await server.kill()
      await server.remove()
    },
  }
}

type Rig = Awaited<ReturnType<typeof startRig>>

const inputsOf = ({ isShort }: BenchmarkContext) => (isShort ? SHORT_INPUTS : INPUTS)
const rowOf = (name: string, { count, recordBytes }: Input, peer: string) => ({
  name: `${name}, ${count.toLocaleString('en-US')} x ${recordBytes} B, ${peer}`,
  clock: 'elapsed' as const,
  rounds: 3,
})

/** Fills a topic with the lines of `keyed`, and returns its name. */
async function ordersTopic(rig: Rig, input: Input): Promise<string> {
  const topic = `orders${input.count}`
  rig.write('keyed', input)
  await rig.admin.createTopics([topic], { partitions: PARTITIONS })
  await rig.run(`${rig.kcat} -P -t ${topic} -K '\\t' <keyed`)
  return topic
}

function* produceRows(rig: Rig, input: Input): Generator<Row> {
  const { count } = input
  const { odradek, kcat, duckDb, admin } = rig
  const asKeyed = `copy (select id, to_json(t) from read_csv('csv', all_varchar = true) t)
    to '/dev/stdout' (delimiter '\t', quote '', escape '', header false)`
  const cases = [
    ['lines', 'kcat', '<text', `${kcat} -P -t TOPIC <text`],
    ['JSON lines', 'kcat', '--key-field id <json', `${kcat} -P -t TOPIC -K '\\t' <keyed`],
    [
      'CSV',
      'DuckDB into kcat',
      '-i csv --key-field id <csv',
      `${duckDb} "${asKeyed}" | grep order- | ${kcat} -P -t TOPIC -K '\\t'`,
    ],
  ] as const
  let turn = 0
  const topic = () => `produced${count}-${turn}`
  const producing = (script: string) => async () => {
    await rig.run(script.replace('TOPIC', topic()))
    const ends = await admin.listOffsets(topic())
    assert.equal(
      ends.reduce((sum, { latest }) => sum + latest, 0),
      count,
    )
  }
  for (const [format, peer, options, script] of cases) {
    yield {
      ...rowOf(`produce of ${format}`, input, peer),
      async prepare() {
        if (turn > 0) await admin.deleteTopics([topic()])
        turn++
        await admin.createTopics([topic()], { partitions: PARTITIONS })
      },
      ours: producing(`${odradek} produce TOPIC ${options}`),
      peer: producing(script),
    }
  }
}

export const commandRows: Rows = async function* (context) {
  await using rig = await startRig(context)
  const { odradek, kcat, printing } = rig
  yield {
    name: 'start of `topic list`, bare Node',
    clock: 'elapsed',
    ours: () => rig.run(`${odradek} topic list`),
    peer: () => rig.run(`${rig.node} empty.cjs`),
  }
  for (const input of inputsOf(context)) {
    const { count } = input
    const topic = await ordersTopic(rig, input)
    for (const name of ['text', 'json', 'csv']) rig.write(name, input)
    yield* produceRows(rig, input)
    const [ours, peer] = [
      `${odradek} consume ${topic} --from-beginning -n ${count}`,
      `${kcat} -C ${NO_PAUSES} -t ${topic} -c ${count}`,
    ]
    yield {
      ...rowOf('consume as lines', input, 'kcat'),
      ours: printing(count, `${ours} | wc -l`),
      peer: printing(count, `${peer} | wc -l`),
    }
    yield {
      ...rowOf('consume as JSON', input, 'kcat'),
      ours: printing(count, `${ours} -o json | wc -l`),
      peer: printing(count, `${peer} -J | wc -l`),
    }
    const query = (table: string) => `"select count(*), city, sum(amount) from ${table} group by 2"`
    const counts = CITIES.map(() => count / CITIES.length).join('\n')
    yield {
      ...rowOf('sql with group by', input, 'DuckDB on a file'),
      ours: printing(counts, `${odradek} sql -o csv ${query(topic)} | tail -n +2 | cut -d, -f1`),
      peer: printing(counts, `${rig.duckDb} ${query("read_json('json')")}`),
    }
  }
}

export const consoleRows: Rows = async function* (context) {
  await using rig = await startRig(context)
  for (const input of inputsOf(context)) {
    const { count } = input
    const topic = await ordersTopic(rig, input)
    const [url, peer] = [
      `${rig.topicsUrl}/${topic}`,
      `${rig.kcat} -C ${NO_PAUSES} -t ${topic} -c ${count}`,
    ]
    const rareCount = Math.ceil(count / RARE)
    for (const [kind, query, grep] of [
      ['text', { text: 'fragile' }, '-ci fragile'],
      ['an expression', { filter: 'value.note contains "Fragile"' }, `-c '"note":"Fragile'`],
    ] as const) {
      yield {
        ...rowOf(`the console's search by ${kind}`, input, 'kcat and grep'),
        async ours() {
          const events = await (await fetch(`${url}/search?${new URLSearchParams(query)}`)).text()
          const { matches, scannedRecords } = JSON.parse(events.split('data:').at(-1)!)
          assert.deepEqual([matches, scannedRecords], [rareCount, count])
        },
        peer: rig.printing(rareCount, `${peer} | grep ${grep}`),
      }
    }
    yield {
      ...rowOf("the console's export", input, 'kcat'),
      async ours() {
        const { headers, body } = await fetch(`${url}/export?limit=${count}`)
        assert.equal(headers.get('x-odradek-records'), String(count))
        // A body that is shorter than it was announced fails.
        await body!.pipeTo(new WritableStream())
      },
      peer: rig.printing(count, `${peer} -J | wc -l`),
    }
  }
}
