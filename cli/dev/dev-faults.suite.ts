/** Injects each fault over HTTP into a real `odradek dev`, and reads the result with `doctor`. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { HANG_MS } from '../../base/timings.ts'
import { deleteRecords } from '../../base/wire/messages/21-delete-records.ts'
import { REQUEST_HEADER } from '../../http/api/common.ts'
import type { FaultAction } from '../../http/api/diagnosis.ts'
import { ApiClient } from '../../http/testing/api-client.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { planNodes } from './dev-node.ts'
import { PROBE_TOPIC } from './loss-probe.ts'

const PORT = Number(process.env['TEST_PORT'] ?? 16_000 + (process.pid % 40) * 2)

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
  const probe = async () => (await api.call('faults', {})).probe
  const topics = async () => (await api.call('topics', {})).items.map(({ name }) => name)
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
    assert.deepEqual([await probe(), await topics()], [null, []])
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

  it('has read back every acknowledged record, and then deletes its topic', async () => {
    assert.deepEqual(await topics(), [PROBE_TOPIC])
    await until('the probe finishes', async () => !(await probe())!.isRunning)
    const { acknowledged, readBack, lost } = (await probe())!
    assert.ok(acknowledged > 100, `${acknowledged} records`)
    assert.deepEqual([readBack, lost], [acknowledged, 0])
    await until('the topic is deleted', async () => (await topics()).length === 0)
  })

  it('counts records that disappear after they were read', async () => {
    await inject(3, 'isolate')
    await inject(3, 'reconnect')
    await untilDown()
    await until('records are read back', async () => (await probe())!.readBack > 30)
    const options = { bootstrap: [plans[0]!.kafka], clientId: 'test', timeoutMs: 20_000 }
    const client = new Cluster({ network: realNetwork, clock: realClock }, options)
    const partitions = [{ partitionIndex: 0, offset: 2 }]
    const body = { topics: [{ name: PROBE_TOPIC, partitions }], timeoutMs: 5000 }
    await until('two records are deleted', async () => {
      const { partitions: leaders } = await client.refresh(PROBE_TOPIC)
      const { topics } = await client.request(leaders[0]!.leaderId, deleteRecords, body)
      return topics[0]!.partitions[0]!.errorCode === 0
    }).finally(() => client.close())
    await until('they are reported as lost', async () => (await probe())!.lost === 2)
  })

  it('does not demote a node for having been isolated', async () => {
    await inject(3, 'isolate')
    await untilDown('node-3')
    await sleep(2 * HANG_MS)
    await inject(3, 'reconnect')
    await untilDown()
    const { findings } = await api.call('findings', {})
    const slow = findings.filter(({ kind }) => kind === 'slow-node')
    // A busy machine may starve a node, but it does not make the loopback interface slow.
    assert.doesNotMatch(slow.map(({ evidence }) => evidence).join(), /network is slow|is cut/)
  })

  it('prints the findings with doctor, and stops although a node is paused', async () => {
    await inject(3, 'pause')
    await untilDown('node-3')
    const args = [PROGRAM, 'doctor', '-b', plans[1]!.kafka, '--timeout', '20000']
    const { stdout, status } = spawnSync(process.execPath, args, { encoding: 'utf8' })
    assert.match(
      stdout,
      /^node-down +fail .*\nunder-replicated-partitions +warn +because of node 3: /m,
    )
    assert.equal(status, 7)
    dev.kill('SIGTERM')
    await once(dev, 'exit')
  })
})
