/** Injects each fault over HTTP into a real `odradek dev`, and reads the result with `doctor`. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { until } from '../../base/testing/until.ts'
import { REQUEST_HEADER } from '../../http/api/common.ts'
import type { FaultAction } from '../../http/api/diagnosis.ts'
import { ApiClient } from '../../http/testing/api-client.ts'
import { planNodes } from './dev-node.ts'

const PROGRAM = fileURLToPath(new URL('../../node/odradek.cjs', import.meta.url))
const PORT = 16_000 + (process.pid % 40) * 2

describe('cli/dev/dev-faults', function () {
  this.timeout(300_000)
  const plans = planNodes('', 3, PORT)
  const api = new ApiClient(`http://127.0.0.1:${plans[0]!.httpPort}`)
  let dev: ChildProcess

  before(async () => {
    dev = spawn(process.execPath, [PROGRAM, 'dev', '--ephemeral', '--port', String(PORT)])
    let output = ''
    for (const stream of [dev.stdout!, dev.stderr!]) {
      stream.on('data', (chunk: Buffer) => {
        output += chunk
      })
    }
    await until('the cluster starts', () => output.includes('ready in') || dev.exitCode !== null)
    assert.equal(dev.exitCode, null, output)
  })
  after(async () => {
    if (dev.kill('SIGTERM')) await once(dev, 'exit')
  })

  const inject = (node: number, action: FaultAction) => api.call('injectFault', { node, action })
  const states = async () => (await api.call('faults', {})).nodes.map(({ state }) => state)
  const untilDown = (...expected: string[]) =>
    until(`the nodes that are down are [${expected}]`, async () => {
      const { findings, unreachableNodes } = await api.call('findings', {})
      const down = findings.filter(({ kind }) => kind === 'node-down').map((one) => one.resource)
      return down.join() === expected.join() && unreachableNodes.length === 0
    })

  it('rejects cross-site requests and impossible actions, and changes nothing', async () => {
    const kill = { node: 2, action: 'kill' } as const
    for (const headers of [{ [REQUEST_HEADER]: undefined }, { origin: 'http://other.example' }]) {
      const call = api.with(headers).call('injectFault', kill)
      await assert.rejects(call, { code: 'CROSS_SITE_REQUEST' })
    }
    await assert.rejects(inject(1, 'kill'), { status: 409 })
    await assert.rejects(inject(2, 'restart'), { status: 409 })
    await assert.rejects(inject(7, 'kill'), { status: 409 })
    assert.equal((await api.call('injectFault', { ...kill, dryRun: true })).isApplied, false)
    assert.deepEqual(await states(), ['running', 'running', 'running'])
  })

  for (const [action, state, undo] of [
    ['kill', 'killed', 'restart'],
    ['pause', 'paused', 'resume'],
    ['isolate', 'isolated', 'reconnect'],
  ] as const) {
    it(`can ${action} and ${undo} a node`, async () => {
      await inject(3, action)
      await untilDown('node-3')
      assert.deepEqual(await states(), ['running', 'running', state])
      await inject(3, undo)
      await untilDown()
      assert.deepEqual(await states(), ['running', 'running', 'running'])
    })
  }

  it('prints the findings with doctor, and stops although a node is paused', async () => {
    await inject(3, 'pause')
    await untilDown('node-3')
    const args = [PROGRAM, 'doctor', '-b', plans[1]!.kafka, '--timeout', '20000']
    const { stdout, status } = spawnSync(process.execPath, args, { encoding: 'utf8' })
    assert.match(stdout, /^node-down +fail /m)
    assert.equal(status, 7)
    dev.kill('SIGTERM')
    await once(dev, 'exit')
  })
})
