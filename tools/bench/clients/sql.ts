/**
 * Groups a million JSON records of 200 bytes with `odradek sql`, and with `kcat` piped into
 * DuckDB's command line. It needs `kcat`, `duckdb` and GNU `time`.
 */
import assert from 'node:assert/strict'
import { PROGRAM } from '../../../base/testing/program.ts'
import { connect, string, topic } from '../../../libraries/client/client.ts'
import { prepareServer } from '../../rig/processes.ts'
import { requireCommands, run } from '../../rig/toolchains.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'

const RECORDS = 1_000_000
const PER_SEND = 10_000
const VALUE_BYTES = 200
const ROUNDS = 3
const queryOf = (table: string) =>
  `select country, count(*) n, sum(items) items from ${table} group by all order by 1`

function orderText(id: number): string {
  const amount = ((id * 7919) % 100_000) / 100
  const order = { id, customer: `c${id % 9973}`, country: `C${id % 50}`, amount, items: id % 7 }
  const head = `${JSON.stringify({ ...order, isPaid: id % 3 === 0 }).slice(0, -1)},"note":"`
  return `${head.padEnd(VALUE_BYTES - 2, 'lorem ipsum ')}"}`
}

async function timed(command: string) {
  const { code, stdout, stderr } = await run('time', ['-f', '%e %U %S %M', 'sh', '-c', command])
  if (code !== 0) throw new Error(`${command} failed: ${stderr}`)
  const [seconds, user, system, peakKb] = stderr.trim().split('\n').at(-1)!.split(' ').map(Number)
  return { stdout, seconds: seconds!, cpuSeconds: user! + system!, peakMb: peakKb! / 1000 }
}

export async function sqlBenchmark({ target }: BenchmarkContext): Promise<Results> {
  requireCommands('kcat', 'duckdb', 'time')
  const server = await prepareServer(target.options)
  try {
    await server.start()
    const orders = topic('orders', { value: string })
    await using client = await connect({ brokers: server.bootstrap, handleSignals: false })
    await client.admin.createTopics([orders], { partitions: 6 })
    for (let first = 0; first < RECORDS; first += PER_SEND) {
      const records = Array.from({ length: PER_SEND }, (_, at) => ({
        value: orderText(first + at),
      }))
      await client.send(orders, records)
    }
    const program = `"${process.execPath}" "${PROGRAM}"`
    const piped = queryOf("read_json('/dev/stdin')")
    const rounds = []
    for (let round = 0; round < ROUNDS; round++) {
      const ours = await timed(
        `${program} sql -b ${server.bootstrap} -o csv "${queryOf('orders')}"`,
      )
      const theirs = await timed(
        `kcat -Ceq -b ${server.bootstrap} -t orders | duckdb -csv -c "${piped}"`,
      )
      assert.equal(ours.stdout, theirs.stdout.replaceAll('\r', ''))
      rounds.push({ ours, theirs, ratio: ours.cpuSeconds / theirs.cpuSeconds })
    }
    const { ours, theirs, ratio } = rounds.sort((a, b) => a.ratio - b.ratio)[ROUNDS >> 1]!
    return {
      s: ours.seconds,
      'pipe s': theirs.seconds,
      ratio: ours.seconds / theirs.seconds,
      'CPU s': ours.cpuSeconds,
      'pipe CPU s': theirs.cpuSeconds,
      'CPU ratio': ratio,
      'peak MB': ours.peakMb,
    }
  } finally {
    await server.remove()
  }
}
