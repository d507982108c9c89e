/** Upgrades secured clusters from the previous release under load, and from 0.7.0 offline. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { until } from '../../base/testing/until.ts'
import { type Client, connect, json, string, topic } from '../../libraries/client/client.ts'
import { certifiedLinks } from '../../proto/testing/certificates.ts'
import { acceptsPlainPeer, complaintsAbout } from '../../tools/rig/nodes.ts'
import { NumberedWriter } from '../../tools/rig/numbered-writer.ts'
import { type Ports, type ServerProcess, sleep } from '../../tools/rig/processes.ts'
import { PREVIOUS_RELEASE, RELEASES } from '../../tools/rig/releases.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'
import { orSkip, prepareRelease } from '../../tools/rig/toolchains.ts'

type Lines = Record<string, string | undefined>

const numbers = topic('numbers', { key: string, value: json<number>() })
const CLUSTER_ID = 'dXBncmFkZS1zZWN1cml0eQ'
const PASSWORD = 'secret'
const WAIT = { timeoutMs: 120_000 }
const linksOf = certifiedLinks(CLUSTER_ID)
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

  async restart(node: ServerProcess, program: string | undefined) {
    await node.stop()
    node.options.program = program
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
    program: string,
    propertiesOf: (at: number, ports: Ports) => Record<string, string>,
  ) => ServerGroup.start({ peer: 'odradek', count, program, propertiesOf })

  it('upgrades and rolls back a secured cluster without a change', async () => {
    await using group = await start(3, old, (at, ports) => {
      // The previous release ignores the threads, so its sockets meet both kinds of peer.
      const threads = at > 0 && { 'num.network.threads': '2' }
      return { ...withPasswords(ports), ...linksOf(at + 1), ...threads }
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

  it('does not make the first users of 0.7.0 super users', async function () {
    const { commit } = RELEASES.find(({ name }) => name === '0.7.0')!
    const firstUsers = ['admin', 'intern'].map(
      (name) => `SCRAM-SHA-512=[name=${name},password=${PASSWORD}]`,
    )
    await using group = await start(1, await orSkip(this, prepareRelease(commit)), (_, ports) => ({
      ...withPasswords(ports),
      'sasl.first.users': firstUsers.join(),
    }))
    await (await prepare(group)).close()
    const node = group.nodes[0]!
    await expectStop(node, ['super.users=User:NAME'])
    change(node, undefined, { 'super.users': 'User:admin' })
    await node.start()
    await expectSecured(group)
  })
})
