/** odradek chaos: only the processes that hold a node's directory are touched. */

import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PROGRAM } from '../../base/testing/program.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { freeDevPort } from '../dev/testing/free-port.ts'

const AS_WINDOWS = new URL('../testing/as-windows.ts', import.meta.url).href
const LOCK = new URL('../../base/real/lock.ts', import.meta.url).href

const chaos = (...words: readonly string[]) =>
  spawnSync(process.execPath, [PROGRAM, 'chaos', ...words], { encoding: 'utf8' })

describe('cli/commands/chaos', () => {
  let data: string
  let node: ChildProcess

  beforeEach(async () => {
    data = mkdtempSync(join(tmpdir(), 'odradek-'))
    mkdirSync(join(data, '1'))
    writeFileSync(join(data, 'node-1.properties'), '')
    // Holds the directory as a node does.
    const lock = JSON.stringify(join(data, '1', '.lock'))
    const program = `const { lockFile } = await import('${LOCK}')
      lockFile(${lock})
      console.log('held')
      setInterval(() => {}, 1000)`
    node = spawn(process.execPath, ['--input-type=module', '-e', program])
    await once(node.stdout!, 'data')
  })
  afterEach(async () => {
    if (node.exitCode === null && node.signalCode === null) {
      node.kill('SIGKILL')
      await once(node, 'exit')
    }
    rmSync(data, { recursive: true })
  })

  it('pauses a node, heals it, and kills it', async function () {
    if (process.platform !== 'linux') skip(this, 'the state of a process is read from /proc')
    const isStopped = () => / T /.test(readFileSync(`/proc/${node.pid}/stat`, 'utf8'))
    assert.match(chaos('pause', '1', '--data', data).stdout, /node 1 \(process \d+\) is paused/)
    assert.ok(isStopped())
    assert.match(chaos('heal', '--data', data).stdout, /node 1 .* is running/)
    assert.ok(!isStopped())
    const ended = once(node, 'exit')
    assert.equal(chaos('kill', '1', '--data', data).status, 0)
    assert.deepEqual(await ended, [null, 'SIGKILL'])
    assert.match(chaos('heal', '--data', data).stdout, /node 1 is not running/)
  })

  it('does not mistake a reused process ID for a node', () => {
    const other = { pid: process.pid, started: 'long ago', nonce: 'ab' }
    writeFileSync(join(data, '1', '.lock'), JSON.stringify(other))
    const { status, stderr } = chaos('kill', '1', '--data', data)
    assert.equal(status, 1)
    assert.match(stderr, /is not running/)
  })

  it('does not signal a process whose start time is missing from the lock file', () => {
    const stranger = { pid: node.pid, started: '', nonce: 'ab' }
    writeFileSync(join(data, '1', '.lock'), JSON.stringify(stranger))
    const { status, stderr } = chaos('kill', '1', '--data', data)
    assert.equal(status, 1)
    assert.match(stderr, new RegExp(`cannot verify that process ${node.pid} is node 1`))
    assert.equal(node.exitCode ?? node.signalCode, null)
  })

  it('suggests a network partition on Windows, which cannot pause a process', () => {
    const onWindows = (...words: readonly string[]) => {
      const args = ['--import', AS_WINDOWS, PROGRAM, 'chaos', ...words, '--data', data]
      return spawnSync(process.execPath, args, { encoding: 'utf8' })
    }
    assert.match(onWindows('pause', '1').stderr, /^odradek: .*Windows.* `odradek chaos cut 1`\n$/)
    assert.equal(onWindows('heal').status, 0)
  })

  it('reports an unknown node', () => {
    const { status, stderr } = chaos('kill', '7', '--data', data)
    assert.equal(status, 4)
    assert.match(stderr, /has no node 7/)
  })

  it('partitions two nodes from each other until healed', () => {
    const listeners = (port: number) => `listeners=PLAINTEXT://a:1,CONTROLLER://127.0.0.1:${port}\n`
    for (const id of [1, 2, 3]) {
      writeFileSync(join(data, `node-${id}.properties`), listeners(7000 + id))
    }
    const cutsOf = (id: number) => readFileSync(join(data, `node-${id}.cuts`), 'utf8')
    assert.match(chaos('cut', '1', '2', '--data', data).stdout, /node 1 is partitioned from node 2/)
    assert.deepEqual([cutsOf(1), cutsOf(2)], ['127.0.0.1:7002\n', '127.0.0.1:7001\n'])
    assert.equal(chaos('cut', '3', '--data', data).status, 0)
    assert.equal(cutsOf(1), '127.0.0.1:7002\n127.0.0.1:7003\n')
    assert.equal(cutsOf(3), '127.0.0.1:7001\n127.0.0.1:7002\n')
    assert.equal(chaos('cut', '1', '1', '--data', data).status, 2)
    assert.equal(chaos('cut', '1', '5', '--data', data).status, 4)
    assert.match(chaos('heal', '--data', data).stdout, /removed .* of node 1/)
    assert.throws(() => cutsOf(1), /ENOENT/)
  })
})

describe('cli/commands/chaos of a running odradek dev', () => {
  it('replaces an isolated controller, which rejoins after healing', async () => {
    const data = mkdtempSync(join(tmpdir(), 'odradek-'))
    const firstPort = await freeDevPort(3)
    const dev = spawn(process.execPath, [PROGRAM, 'dev', '--data', data, '--port', `${firstPort}`])
    const ended = once(dev, 'exit')
    try {
      let output = ''
      dev.stderr.on('data', (chunk: Buffer) => {
        output += chunk
      })
      const ready = new Promise<void>((resolve) => {
        dev.stdout.on('data', (chunk: Buffer) => {
          if (String(chunk).includes('ready in')) resolve()
        })
      })
      await Promise.race([ready, ended.then(() => assert.fail(output))])
      const quorumOf = async (id: number) => {
        const url = `http://127.0.0.1:${firstPort + 100 * (id - 1) + 552}/api/v1/quorum`
        // The node may close a keep-alive connection just as it is reused.
        const response = await fetch(url).catch(() => fetch(url))
        return (await response.json()) as { leader: number; epoch: number }
      }
      const first = (await quorumOf(1)).leader
      const other = first === 1 ? 2 : 1
      const withOutput = (condition: string) => () => `${condition}:\n${output}`
      const wait = { timeoutMs: 50_000 }
      assert.equal(chaos('cut', String(first), '--data', data).status, 0)
      await until(
        withOutput('another node leads'),
        async () => ![first, -1, 0].includes((await quorumOf(other)).leader),
        wait,
      )
      const { epoch } = await quorumOf(other)
      assert.equal(chaos('heal', '--data', data).status, 0)
      await until(
        withOutput('the node has rejoined'),
        async () => (await quorumOf(first)).epoch >= epoch,
        wait,
      )
    } finally {
      dev.kill('SIGTERM')
      await ended
      rmSync(data, { recursive: true })
    }
  })
})
