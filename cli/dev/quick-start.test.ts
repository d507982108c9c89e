/** One short pass through the commands of the README, against `odradek dev`. */
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { freeDevPort } from './testing/free-port.ts'

/** Compaction skips the active segment, so each write after the first begins a new one. */
const SETTINGS = [
  'log.roll.ms=1',
  'log.cleaner.backoff.ms=100',
  'log.cleaner.min.cleanable.ratio=0',
  'offsets.topic.num.partitions=1',
]

describe('cli/dev: the quick start', () => {
  let dev: ChildProcess
  let port: number
  let directory: string

  function odradek(words: string[], input = ''): string {
    const env = { ...process.env, ODRADEK_BOOTSTRAP: `127.0.0.1:${port}` }
    const options = { env, input, cwd: directory, encoding: 'utf8', stdio: 'pipe' } as const
    return execFileSync(process.execPath, [PROGRAM, ...words], options)
  }

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), 'odradek-quick-start-'))
    port = await freeDevPort(1)
    const words = ['dev', '--ephemeral', '--nodes', '1', '--port', `${port}`]
    const settings = SETTINGS.flatMap((setting) => ['--set', setting])
    dev = spawn(process.execPath, [PROGRAM, ...words, ...settings])
    let output = ''
    for (const stream of [dev.stdout!, dev.stderr!]) stream.on('data', (text) => (output += text))
    await until(
      () => `the cluster is ready: ${output}`,
      () => output.includes('ready in'),
    )
  })

  after(async () => {
    if (dev.kill('SIGTERM')) await once(dev, 'close')
    rmSync(directory, { recursive: true })
  })

  it('consumes what it has produced', () => {
    odradek(['topic', 'create', 'notes', '--partitions', '2'])
    odradek(['produce', 'notes'], 'hello\n')
    assert.equal(odradek(['consume', 'notes', '--from-beginning', '--exit']), 'hello\n')
  })

  it('queries a topic with SQL, and exports it to Parquet and CSV', () => {
    odradek(['produce', 'sales'], '{"amount":2}\n{"amount":40}\n')
    odradek(['sql', "COPY (SELECT amount FROM sales) TO 'sales.parquet'"])
    const total = odradek(['sql', '-o', 'csv', "SELECT sum(amount) AS total FROM 'sales.parquet'"])
    assert.match(total, /^total\r?\n42\r?\n$/)
  })

  it('keeps the newest value of a key in a compacted topic', async () => {
    odradek([
      'topic',
      'create',
      'prices',
      '--partitions',
      '1',
      '--config',
      'cleanup.policy=compact',
    ])
    for (const line of ['tea:1', 'tea:2', 'jam:3']) {
      odradek(['produce', 'prices', '--key-separator', ':'], `${line}\n`)
    }
    const values = () => odradek(['consume', 'prices', '--from-beginning', '--exit'])
    await until('the old value is gone', () => values() === '2\n3\n')
  })

  it('runs the demo without losing a record', () => {
    const rows = odradek(['demo', '--seconds', '1', '--rate', '50']).trim().split('\n')
    const [, acked, consumed, , lost] = rows.at(-1)!.trim().split(/ +/).map(Number)
    assert.ok(acked! > 0)
    assert.deepEqual({ consumed, lost }, { consumed: acked, lost: 0 })
  })
})
