/** Checks that the examples of docs/build/streams.md compile and behave as documented. */
import assert from 'node:assert/strict'
import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { freePorts } from '../../base/testing/free-ports.ts'
import { PROGRAM } from '../../base/testing/program.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { startCluster } from '../../testing/cluster.ts'
import { compileExamples, loadingCommands } from './examples.ts'

describe('docs/build/streams.md', () => {
  let folder = ''

  before(() => {
    folder = compileExamples()
  })
  after(() => rmSync(folder, { recursive: true, force: true }))

  it('the service answers from two processes, and through a deploy', async function () {
    if (process.platform === 'win32') skip(this, 'because its commands need a POSIX shell')
    await using nodes = await startCluster({ nodes: 1 })
    const npx = `npx() { shift; '${process.execPath}' '${PROGRAM}' "$@" -b $0; }`
    const shell = (script: string) =>
      promisify(execFile)('sh', ['-ec', `${npx}\n${script}`, nodes.bootstrap], { cwd: folder })
    const centsAt = async (port: number) => {
      const response = await fetch(`http://127.0.0.1:${port}/?category=tea&from=2026-12-01`)
      return ((await response.json()) as { cents: number }[]).map(({ cents }) => cents).join()
    }
    const reaches = (port: number, cents: string) =>
      until(`the sums are ${cents}`, async () => (await centsAt(port).catch(String)) === cents)
    const children: ChildProcess[] = []
    const ports = await freePorts(2)
    await shell(loadingCommands())
    try {
      for (const port of ports) {
        const env = { ...process.env, PORT: `${port}`, XDG_CACHE_HOME: folder }
        const args = ['analytics.mjs', nodes.bootstrap]
        children.push(spawn(process.execPath, args, { cwd: folder, env, stdio: 'ignore' }))
      }
      for (const port of ports) await reaches(port, '450,300')
      const old = children[0]!
      old.kill('SIGTERM')
      while ((old.exitCode ?? old.signalCode) === null)
        assert.equal(await centsAt(ports[1]!), '450,300')
      assert.equal(old.exitCode, 0)
      const sale = '{"cents":"5","at":"2026-12-01 10:06"}'
      await shell(`npx odradek produce sales '${sale}' -k 007 --timestamp-field at`)
      await reaches(ports[1]!, '450,305')
    } finally {
      for (const child of children) if (child.kill('SIGKILL')) await once(child, 'exit')
    }
  })

  it('the example test passes', () => {
    const args = [join(folder, 'test.mjs')]
    const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
    assert.equal(status, 0, stderr)
  })
})
