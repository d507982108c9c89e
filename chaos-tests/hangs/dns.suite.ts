/**
 * The DNS server stops responding. The suite runs itself again in network and mount namespaces, in
 * which the system's resolver asks only the suite's server.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../base/testing/free-ports.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { TokenLogin } from '../../http/testing/token-login.ts'
import { sleep, temporaryDirectory } from '../../tools/rig/processes.ts'
import { ServerGroup, waitUntilInSync } from '../../tools/rig/server-group.ts'
import { clientOf } from '../upgrade/node.ts'
import {
  authenticate,
  expectRestart,
  expectService,
  httpServer,
  promptly,
  pushMetrics,
  withTokenListener,
} from './stage.ts'

const ROOT = join(import.meta.dirname, '../../')
const INSIDE = 'IN_DNS_NAMESPACE'
const FILES = {
  'resolv.conf': 'nameserver 127.0.0.1\noptions timeout:30 attempts:2\n',
  'nsswitch.conf': 'hosts: files dns\n',
  hosts: '127.0.0.1 localhost\n',
}

/** Resolves every name to 127.0.0.1, and to no IPv6 address (RFC 1035, 4.1). */
function responseTo(query: Buffer): Buffer {
  const question = query.subarray(12, query.indexOf(0, 12) + 5)
  const count = question.readUInt16BE(question.length - 4) === 1 ? 1 : 0
  const header = Buffer.from([query[0]!, query[1]!, 0x81, 0x80, 0, 1, 0, count, 0, 0, 0, 0])
  const record = Buffer.from([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 1])
  return Buffer.concat([header, question, ...(count === 1 ? [record] : [])])
}

function stagings(): void {
  let server: Socket
  let group: ServerGroup
  let delayMs: number
  const timers: NodeJS.Timeout[] = []

  beforeEach(async () => {
    delayMs = 0
    const socket = createSocket('udp4', (query, { port, address }) => {
      if (delayMs === Infinity) return
      const respond = () => delayMs < Infinity && server.send(responseTo(query), port, address)
      timers.push(setTimeout(respond, delayMs))
    })
    server = socket.bind(53, '127.0.0.1')
    await once(server, 'listening')
  })

  afterEach(async () => {
    delayMs = Infinity
    await Promise.all(group.nodes.map((node) => node.kill()))
    await group.remove()
    for (const timer of timers.splice(0)) clearTimeout(timer)
    server.close()
  })

  /** In `host`, `$1` stands for the node's ID. */
  async function start(host: string) {
    group = await ServerGroup.prepare({ peer: 'odradek', count: 3 })
    for (const { options } of group.nodes) {
      const [own, name] = [options.properties!, 'controller.quorum.voters']
      own[name] = own[name]!.replace(/(\d)@127\.0\.0\.1/g, `$1@${host}`)
    }
    await group.start()
    await expectService(group.nodes[0]!)
    return group.nodes
  }

  async function expectWholeCluster(): Promise<void> {
    await sleep(3000) // A node that has not reconnected must have time to leave the ISR.
    const cluster = clientOf(group.nodes[0]!.ports.kafka)
    await waitUntilInSync(cluster, null, 15_000).finally(() => cluster.close())
    for (const node of group.nodes) await expectService(node)
  }

  it('reconnects nodes that pause in turn, and stops one', async () => {
    const nodes = await start('node$1.test')
    delayMs = Infinity
    for (const node of nodes.slice(0, 2)) {
      node.signal('SIGSTOP')
      await sleep(2000) // The pause is long enough to break its connections.
      node.signal('SIGCONT')
    }
    await expectWholeCluster()
    await promptly('Stopping', nodes[0]!.stop())
  })

  it('serves beside a node that starts without addresses, which joins later', async () => {
    const nodes = await start('node$1.test')
    const late = nodes[2]!
    await late.stop()
    delayMs = Infinity
    for (const isLast of [false, true]) {
      writeFileSync(late.logFile, '')
      await late.launch()
      await until('it names DNS', () => /EAI_AGAIN/.test(late.logTail()), { timeoutMs: 20_000 })
      await expectService(nodes[0]!)
      if (!isLast) await promptly('Stopping', late.stop())
    }
    delayMs = 0
    await promptly('Joining', late.waitUntilReady(), 15_000)
    await expectWholeCluster()
  })

  it('forms a cluster although every lookup takes longer than a connection attempt', async () => {
    delayMs = 1800
    await start('node$1.test')
  })

  it('keeps the lookups of a collector from delaying those of other names', async () => {
    const login = new TokenLogin()
    let keySet = ''
    using provider = await httpServer((_, response) => response.end(keySet))
    const settings = login.settings((keys) => {
      keySet = keys
      return `http://localhost:${provider.port}`
    })
    const [port] = await freePorts(1)
    group = await ServerGroup.start({
      peer: 'odradek',
      count: 1,
      properties: { ...settings, 'telemetry.otlp.endpoint': 'http://collector.test:4318' },
      propertiesOf: (_, ports) => withTokenListener(ports, port!),
    })
    delayMs = Infinity
    await pushMetrics(group.nodes[0]!, 20)
    await expectService(group.nodes[0]!)
    await promptly('Authenticating', authenticate(login, port!))
    await expectRestart(group.nodes[0]!)
  })
}

describe('chaos-tests/hangs: DNS', function () {
  this.timeout('10m')
  if (process.env[INSIDE] !== undefined) return stagings()

  it('passes the stagings in a namespace', function () {
    const unshare = ['--net', '--mount', 'sh', '-ec']
    const steps = ['ip link set lo up']
    if (spawnSync('unshare', [...unshare, ...steps]).status !== 0) {
      skip(this, 'namespaces need root on Linux, and iproute2')
    }
    const directory = temporaryDirectory('dns')
    for (const [name, text] of Object.entries(FILES)) {
      writeFileSync(join(directory, name), text)
      steps.push(`mount --bind "$1/${name}" /etc/${name}`)
    }
    steps.push('exec "$0" tools/test/run.ts chaos-tests/hangs/dns.suite.ts')
    const args = [...unshare, steps.join('\n'), process.execPath, directory]
    const env = { ...process.env, [INSIDE]: 'true' }
    const { status, stdout, stderr } = spawnSync('unshare', args, { cwd: ROOT, env })
    rmSync(directory, { recursive: true })
    assert.equal(status, 0, `${stdout}${stderr}`)
  })
})
