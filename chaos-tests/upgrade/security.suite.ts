/** Upgrades clusters with each kind of security from the previous release, under load. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { until } from '../../base/testing/until.ts'
import { AUTHORIZER } from '../../kafka/config/security.ts'
import { type Client, connect, json, string, topic } from '../../libraries/client/client.ts'
import { certifiedLinks } from '../../proto/testing/certificates.ts'
import { runCommand } from '../../tools/rig/command.ts'
import { acceptsPlainPeer, complaintsAbout } from '../../tools/rig/nodes.ts'
import { NumberedWriter } from '../../tools/rig/numbered-writer.ts'
import { type Ports, type ServerProcess, sleep } from '../../tools/rig/processes.ts'
import { PREVIOUS_RELEASE } from '../../tools/rig/releases.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'
import { orSkip, prepareRelease } from '../../tools/rig/toolchains.ts'

type Lines = Record<string, string | undefined>

const numbers = topic('numbers', { key: string, value: json<number>() })
const CLUSTER_ID = 'dXBncmFkZS1zZWN1cml0eQ'
const PASSWORD = 'secret'
const WAIT = { timeoutMs: 120_000 }
const linksOf = certifiedLinks(CLUSTER_ID)
/** What the previous release needs besides passwords and certificates. */
const SWITCHES = {
  'authorizer.class.name': AUTHORIZER,
  'super.users': 'User:admin',
  'http.login': 'true',
  'http.tls': 'node',
}

function withPasswords({ kafka, controller }: Ports): Record<string, string> {
  const listener = `SASL_PLAINTEXT://127.0.0.1:${kafka}`
  return {
    'cluster.id': CLUSTER_ID,
    listeners: `${listener},CONTROLLER://127.0.0.1:${controller}`,
    'advertised.listeners': listener,
    'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
    'sasl.first.users': `SCRAM-SHA-512=[name=admin,password=${PASSWORD}]`,
  }
}

function connectAs({ bootstrap }: ServerGroup, user?: string): Promise<Client> {
  const sasl = user && ({ mechanism: 'SCRAM-SHA-512', user, password: PASSWORD } as const)
  return connect({ brokers: bootstrap, handleSignals: false, log() {}, ...(sasl && { sasl }) })
}

/** Creates the topic and the users `app` and `intern`, and returns the administrator's client. */
async function prepare(group: ServerGroup): Promise<Client> {
  let admin: Client | undefined
  const isConnected = async () => {
    admin = await connectAs(group, 'admin').catch(() => undefined)
    return admin !== undefined
  }
  await until('the first user exists', isConnected, WAIT)
  for (const user of ['intern', 'app']) await admin!.admin.setPassword(user, PASSWORD)
  await admin!.admin.createTopics([numbers], { partitions: 3 })
  return admin!
}

const grant = ({ admin }: Client) =>
  admin.createAcls(
    (['read', 'write'] as const).map((operation) => {
      return { principal: 'User:app', operation, resource: 'topic', name: numbers.name } as const
    }),
  )

/** Writes numbers without a pause in service, while nodes are restarted one at a time. */
class Load {
  readonly #client: Client
  readonly #writer: NumberedWriter<unknown>

  constructor(client: Client) {
    this.#client = client
    const send = (value: number) => client.send(numbers, { key: `k${value % 9}`, value })
    this.#writer = new NumberedWriter(send, () => sleep(10))
  }

  async restart(node: ServerProcess, program: string | undefined, lines: Lines = {}) {
    await node.stop()
    change(node, program, lines)
    await node.start()
    await until('all replicas are in sync', () => this.#isInSync(), WAIT)
    await this.#writer.untilMore(20)
  }

  async check(): Promise<void> {
    await this.#writer.stop()
    const values: number[] = []
    for await (const { value } of this.#client.read(numbers, { until: 'latest' }))
      values.push(value!)
    assert.deepEqual(
      values.sort((a, b) => a - b),
      [...Array(this.#writer.count).keys()],
    )
  }

  async #isInSync(): Promise<boolean> {
    const { partitions } = await this.#client.admin.describeTopic(numbers)
    return partitions.every(({ isr, replicas }) => isr.length === replicas.length)
  }

  [Symbol.asyncDispose](): Promise<void> {
    void this.#writer.stop()
    return this.#client.close()
  }
}

function change({ options }: ServerProcess, program: string | undefined, lines: Lines): void {
  const all = Object.entries({ ...options.properties, ...lines })
  options.properties = Object.fromEntries(all.filter(([, value]) => value)) as Record<
    string,
    string
  >
  options.program = program
}

const fileOf = ({ directory }: ServerProcess): string => join(directory, 'server.properties')

/** Expects that the upgrade stops at this node, as `doctor` predicts, and names these lines. */
async function expectStop(node: ServerProcess, lines: readonly string[]): Promise<void> {
  const complaints = await complaintsAbout(fileOf(node))
  assert.equal(complaints.length, lines.length, complaints.join('\n'))
  await node.stop()
  change(node, undefined, {})
  await assert.rejects(node.start())
  for (const [at, line] of lines.entries()) {
    assert.ok(complaints[at]!.includes(line), complaints[at])
    assert.ok(node.logTail().includes(complaints[at]!), node.logTail())
  }
}

async function expectSecured(group: ServerGroup): Promise<void> {
  await using intern = await connectAs(group, 'intern')
  await assert.rejects(intern.admin.deleteTopics([numbers]), /AUTHORIZATION_FAILED|not authorized/i)
  for (const { ports } of group.nodes) {
    assert.equal(await acceptsPlainPeer('127.0.0.1', ports.controller), false)
    assert.equal(await metricsStatus(ports), 401)
  }
}

async function metricsStatus({ http }: Ports): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${http}/metrics`)
  await response.arrayBuffer()
  return response.status
}

describe('chaos-tests/upgrade: security', function () {
  this.timeout('15m')
  let old: string
  before(async function () {
    old = await orSkip(this, prepareRelease(PREVIOUS_RELEASE.commit))
  })
  const start = (
    count: number,
    propertiesOf: (at: number, ports: Ports) => Record<string, string>,
  ) => ServerGroup.start({ peer: 'odradek', count, program: old, propertiesOf })

  it('upgrades an open cluster without a change', async () => {
    await using group = await start(3, () => ({ 'http.insecure': 'true' }))
    const client = await connectAs(group)
    await client.admin.createTopics([numbers], { partitions: 3 })
    await using load = new Load(client)
    assert.deepEqual(await complaintsAbout(fileOf(group.nodes[0]!)), [])
    for (const node of group.nodes) await load.restart(node, undefined)
    await load.check()
    assert.equal(await metricsStatus(group.nodes[0]!.ports), 200)
  })

  it('upgrades and rolls back a cluster with all switches without a change', async () => {
    await using group = await start(3, (at, ports) => {
      return { ...withPasswords(ports), ...linksOf(at + 1), ...SWITCHES }
    })
    await using admin = await prepare(group)
    await grant(admin)
    await using load = new Load(await connectAs(group, 'app'))
    assert.deepEqual(await complaintsAbout(fileOf(group.nodes[0]!)), [])
    for (const program of [undefined, old]) {
      for (const node of group.nodes) {
        await load.restart(node, program)
        await expectSecured(group)
      }
    }
    await load.check()
  })

  it('stops at the first node of a cluster with passwords only, until it is prepared', async () => {
    await using group = await start(3, (_, ports) => withPasswords(ports))
    await using admin = await prepare(group)
    await using load = new Load(await connectAs(group, 'app'))
    const { nodes } = group
    await expectStop(nodes[0]!, ['CONTROLLER:SSL', 'super.users=User:admin', 'http.tls=node'])
    const meanwhile = { 'ssl.links.optional': 'true', 'super.users': 'User:admin;User:app' }
    for (const [at, node] of nodes.entries()) {
      await load.restart(node, old, { ...linksOf(at + 1), ...SWITCHES, ...meanwhile })
    }
    await grant(admin)
    const gone = [...Object.keys(SWITCHES), 'ssl.links.optional', 'sasl.first.users']
    const lines = Object.fromEntries(gone.map((name) => [name, undefined]))
    for (const node of nodes)
      await load.restart(node, undefined, {
        ...lines,
        'super.users': 'User:admin',
        'http.tls': 'node',
      })
    await expectSecured(group)
    await load.check()
  })

  it('does not cut off a broker from a single voter without a certificate', async () => {
    await using group = await ServerGroup.prepare({
      peer: 'odradek',
      count: 2,
      program: old,
      propertiesOf: (_, ports) => ({ ...withPasswords(ports), ...SWITCHES, 'http.tls': 'none' }),
    })
    const [voter, broker] = group.nodes as [ServerProcess, ServerProcess]
    const voters = { 'controller.quorum.voters': `1@127.0.0.1:${voter.ports.controller}` }
    change(voter, old, voters)
    change(broker, old, { ...voters, 'process.roles': 'broker' })
    await group.start()
    const { output } = await runCommand(['doctor', fileOf(voter), '--timeout', '200'])
    assert.match(output, /security +warn +skipped the check for other nodes/)
    await voter.stop()
    change(voter, undefined, {})
    await assert.rejects(voter.start(), /other nodes \(2\).*CONTROLLER:SSL/)
    change(voter, old, {})
    await voter.start()
  })

  it('upgrades a secured broker and its dedicated controller without a change', async () => {
    await using group = await ServerGroup.prepare({
      peer: 'odradek',
      count: 2,
      program: old,
      propertiesOf: (at, ports) => ({ ...withPasswords(ports), ...linksOf(at + 1), ...SWITCHES }),
    })
    const [controller, broker] = group.nodes as [ServerProcess, ServerProcess]
    const address = `127.0.0.1:${controller.ports.controller}`
    const voters = { 'controller.quorum.voters': `1@${address}` }
    const listeners = `CONTROLLER://${address}`
    const own = { 'process.roles': 'controller', listeners, 'advertised.listeners': listeners }
    change(controller, old, { ...voters, ...own })
    change(broker, old, { ...voters, 'process.roles': 'broker' })
    await group.start()
    await (await prepare(group)).close()
    for (const node of group.nodes) {
      await node.stop()
      change(node, undefined, {})
      await node.start()
    }
    await expectSecured(group)
  })

  it('does not lock out the users of a single node whose file breaks no rule', async () => {
    await using group = await start(1, (_, ports) => withPasswords(ports))
    await (await prepare(group)).close()
    const node = group.nodes[0]!
    await expectStop(node, ['super.users=User:admin', 'http.tls=none'])
    change(node, undefined, { 'super.users': 'User:admin;User:app', 'http.tls': 'none' })
    await node.start()
    await using app = await connectAs(group, 'app')
    await app.send(numbers, { key: 'k', value: 1 })
    await expectSecured(group)
    // Only the first start needs the lines.
    await node.stop()
    change(node, undefined, { 'super.users': undefined, 'http.tls': undefined })
    await node.start()
  })
})
