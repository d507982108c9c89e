/** Bundles a program that uses every library, and runs it where no package can be resolved. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'
import { skip } from '../../base/testing/skip.ts'
import { startCluster, type TestCluster } from '../../testing/cluster.ts'
import { temporaryDirectory } from '../rig/processes.ts'

const REPOSITORY = join(import.meta.dirname, '../../')
const AS_PROCESS_1 = ['--map-root-user', '--pid', '--fork', '--kill-child', process.execPath]

describe('tools/release: the libraries in a bundle', () => {
  let cluster: TestCluster
  let directory: string
  before(async () => {
    directory = temporaryDirectory('bundling')
    cluster = await startCluster({ nodes: 1, settings: { 'group.initial.rebalance.delay.ms': 0 } })
  })
  after(async () => {
    await cluster.stop()
    rmSync(directory, { recursive: true })
  })

  async function bundle(format: 'cjs' | 'esm'): Promise<string> {
    const outfile = join(directory, format === 'cjs' ? 'program.cjs' : 'program.mjs')
    const contents = readFileSync(join(REPOSITORY, 'tools/release/testdata/bundled.txt'), 'utf8')
    const stdin = { contents, resolveDir: REPOSITORY }
    await build({ stdin, outfile, format, bundle: true, platform: 'node', logLevel: 'error' })
    return outfile
  }

  /** The program sends itself SIGTERM when it has used every library. */
  async function outcomeOf(command: string, words: readonly string[], name: string) {
    const child = spawn(command, [...words, cluster.bootstrap, name], { cwd: directory })
    let output = ''
    for (const pipe of [child.stdout, child.stderr]) pipe.on('data', (text) => (output += text))
    const timer = setTimeout(() => child.kill('SIGKILL'), 60_000)
    const [code, signal] = await once(child, 'close')
    clearTimeout(timer)
    assert.equal(output, 'ok\n')
    return code ?? signal
  }

  it('runs as an ES module', async () => {
    assert.equal(await outcomeOf(process.execPath, [await bundle('esm')], 'esm'), 'SIGTERM')
  })

  it('runs as CommonJS', async () => {
    assert.equal(await outcomeOf(process.execPath, [await bundle('cjs')], 'cjs'), 'SIGTERM')
  })

  it('ends on SIGTERM as process 1 of a container', async function () {
    if (spawnSync('unshare', [...AS_PROCESS_1, '--version']).status !== 0)
      skip(this, 'unshare cannot create a PID namespace')
    assert.equal(await outcomeOf('unshare', [...AS_PROCESS_1, await bundle('cjs')], 'first'), 143)
  })
})
