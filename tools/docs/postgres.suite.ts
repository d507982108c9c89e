/** Runs the manual's recipe for PostgreSQL against a real server. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../base/testing/free-ports.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { connect, json, string, topic } from '../../libraries/client/client.ts'
import { startCluster } from '../../testing/cluster.ts'
import { temporaryDirectory } from '../rig/processes.ts'
import { ROOT } from '../test/files.ts'
import { printedExamples } from './examples.ts'
import { PRINTED_BROKER } from './program.ts'

/** PostgreSQL refuses to run as root. */
const NOBODY = 65_534

describe('tools/docs/postgres', () => {
  it('keeps a table equal to the newest results, through a restart', async function () {
    const bin = spawnSync('pg_config', ['--bindir'], { encoding: 'utf8' }).stdout?.trim()
    if (!bin) skip(this, 'because PostgreSQL is not installed')
    const data = temporaryDirectory('postgres')
    const user = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : undefined
    if (user) chownSync(data, NOBODY, NOBODY)
    const created = spawnSync(join(bin, 'initdb'), ['-NU', 'postgres', data], {
      ...user,
      cwd: data,
    })
    assert.equal(created.status, 0, String(created.stderr))
    const [port] = await freePorts(1)
    const env = { ...process.env, PGHOST: '127.0.0.1', PGPORT: `${port}`, PGUSER: 'postgres' }
    const flags = ['-D', data, '-k', data, '-h', env.PGHOST]
    const startServer = () => spawn(join(bin, 'postgres'), flags, { ...user, env, stdio: 'ignore' })
    const children = [startServer()]
    const ask = (sql: string) =>
      spawnSync(join(bin, 'psql'), ['-Atc', sql], { env }).stdout.toString()
    // The folder is inside the package, so that `odradek/client` resolves by self-reference.
    mkdirSync(join(ROOT, 'dist/examples'), { recursive: true })
    const cwd = mkdtempSync(join(ROOT, 'dist/examples/postgres-'))
    await using cluster = await startCluster({ nodes: 1 })
    await using client = await connect({ brokers: cluster.brokers, handleSignals: false })
    try {
      const totals = topic('totals', { key: string, value: json<number>() })
      const updates = [
        ['ann', 1],
        ["o'neil", 1],
        ['bob', 1],
        ['bob', null],
        ['ann', 2],
      ] as const
      await client.send(
        totals,
        updates.map(([key, value]) => ({ key, value })),
      )
      await until('PostgreSQL has started', () => ask('select 1') === '1\n')
      const { file, code } = printedExamples().find((one) => one.file === 'postgres.mjs')!
      writeFileSync(join(cwd, file), code.replace(PRINTED_BROKER, cluster.bootstrap))
      children.unshift(spawn(process.execPath, [file], { cwd, env, stdio: 'ignore' }))
      await until(
        'the table is complete',
        () => ask('table totals order by 1') === "ann|2\no'neil|1\n",
      )
      children[1]!.kill('SIGINT')
      await once(children[1]!, 'exit')
      await client.send(totals, { key: 'ann', value: 3 })
      children[1] = startServer()
      await until('the update has arrived', () => ask('select max(total) from totals') === '3\n')
    } finally {
      for (const child of children) if (child.kill('SIGINT')) await once(child, 'exit')
      for (const path of [data, cwd]) rmSync(path, { recursive: true, force: true })
    }
  })
})
