/**
 * Starts real nodes from generated settings, and probes their ports as a stranger: from loopback,
 * and from another address of this machine. Either a node does not start, or no port gives more
 * than the most open client listener does.
 */
import assert from 'node:assert/strict'
import { type IncomingMessage, request as requestPlainly } from 'node:http'
import { request as requestByTls } from 'node:https'
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { realClock } from '../../base/real/clock.ts'
import { RealNetwork, realNetwork } from '../../base/real/network.ts'
import { realRandom } from '../../base/real/random.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { freePorts } from '../../base/testing/free-ports.ts'
import { assertCovered, seeds, shortOrLong } from '../../base/testing/test-run.ts'
import { until } from '../../base/testing/until.ts'
import { NONE } from '../../base/wire/errors.ts'
import { createTopics } from '../../base/wire/messages/19-create-topics.ts'
import { AUTHORIZER } from '../../kafka/config/security.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { setPassword } from '../../libraries/client/admin/users.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { ClientError } from '../../libraries/client/errors.ts'
import { certifiedLinks } from '../../proto/testing/certificates.ts'
import { acceptsPlainPeer, complaintsAbout } from '../../tools/rig/nodes.ts'
import type { Ports, ServerProcess } from '../../tools/rig/processes.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'

const LOCAL = '127.0.0.1'
const OWN_ADDRESS = Object.values(networkInterfaces())
  .flat()
  .find((one) => one?.family === 'IPv4' && !one.internal)?.address
const PLACES = [LOCAL, OWN_ADDRESS ?? []].flat()
const PROTOCOLS = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'] as const
const PASSWORD = 'secret'
const FIRST_USERS = [
  `SCRAM-SHA-512=[name=admin,password=${PASSWORD}]`,
  `SCRAM-SHA-512=[name=metrics,password=${PASSWORD},scrape=true]`,
].join()
const linksOf = certifiedLinks()
const TRUST = { authorities: pemOf(linksOf(1)['ssl.truststore.certificates']!), checksHost: false }

interface Plan {
  readonly count: number
  readonly clients: readonly { readonly protocol: string; readonly host: string }[]
  readonly controller: { readonly protocol: string; readonly host: string }
  readonly hosts: Readonly<Record<'http' | 'monitoring' | 'registry', string>>
  readonly settings: Readonly<Record<string, string>>
}

/** The ports of one node. */
interface Layout extends Ports {
  readonly clients: readonly number[]
  readonly monitoring: number
  readonly registry: number
}

function pemOf(inline: string): string {
  return inline.replace(/ (?!CERTIFICATE-)/g, '\n')
}

function planOf(random: SimRandom): Plan {
  const host = (chance: number) => (random.chance(chance) ? '' : LOCAL)
  const maybe = (chance: number, name: string, ...values: string[]) =>
    random.chance(chance) ? { [name]: random.pick(values) } : {}
  const protocols = new Set([random.pick(PROTOCOLS), random.pick(PROTOCOLS)].slice(random.below(2)))
  const hasSasl = [...protocols].some((one) => one.startsWith('SASL_'))
  return {
    count: random.chance(0.3) ? 2 : 1,
    clients: [...protocols].map((protocol) => ({ protocol, host: host(0.7) })),
    controller: { protocol: random.pick(['PLAINTEXT', 'SSL']), host: host(0.5) },
    hosts: { http: host(0.5), monitoring: host(0.5), registry: host(0.5) },
    settings: {
      ...maybe(0.9, 'sasl.first.users', FIRST_USERS),
      ...maybe(hasSasl ? 0.3 : 0.1, 'super.users', 'User:admin', 'User:admin;User:ANONYMOUS'),
      ...maybe(0.3, 'authorizer.class.name', AUTHORIZER),
      ...maybe(protocols.has('SSL') ? 0.5 : 0, 'ssl.client.auth', 'required', 'requested'),
      ...maybe(0.2, 'ssl.links.optional', 'true'),
      ...maybe(0.3, 'http.tls', 'none', 'node', 'proxy'),
      ...maybe(0.3, 'http.records', 'true'),
    },
  }
}

function propertiesOf(plan: Plan, nodeId: number, ports: Layout): Record<string, string> {
  const { clients, controller, hosts } = plan
  const listenersAt = (host?: string) =>
    clients.map((one, at) => `${one.protocol}://${host ?? one.host}:${ports.clients[at]}`).join()
  const protocols = PROTOCOLS.map((one) => `${one}:${one}`)
  return {
    ...linksOf(nodeId),
    listeners: `${listenersAt()},CONTROLLER://${controller.host}:${ports.controller}`,
    'advertised.listeners': listenersAt(LOCAL),
    'listener.security.protocol.map': `${protocols},CONTROLLER:${controller.protocol}`,
    'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
    'http.address': `${hosts.http}:${ports.http}`,
    'http.monitoring.address': `${hosts.monitoring}:${ports.monitoring}`,
    'schema.registry.address': `${hosts.registry}:${ports.registry}`,
    ...plan.settings,
  }
}

function clientOf(protocol: string, address: string, user?: string): Cluster {
  const network = protocol.endsWith('SSL') ? new RealNetwork({ trust: TRUST }) : realNetwork
  const mechanism = 'SCRAM-SHA-512' as const
  const login =
    user === undefined ? user : { mechanism, user, password: PASSWORD, random: realRandom }
  const options = { bootstrap: [address], clientId: 'rules', timeoutMs: 3000, login }
  return new Cluster({ network, clock: realClock }, options)
}

/** Whether the client may create a topic. It closes the client. */
async function mayCreate(client: Cluster): Promise<boolean> {
  const topic = { name: 'probe', numPartitions: 1, replicationFactor: 1 }
  const topics = [{ ...topic, assignments: [], configs: [] }]
  try {
    const request = { topics, timeoutMs: 3000, validateOnly: true }
    return (await client.request(undefined, createTopics, request)).topics[0]!.errorCode === NONE
  } catch (error) {
    if (error instanceof ClientError) return false
    throw error
  } finally {
    await client.close()
  }
}

/** Resolves with the status of the response, or 0 if there is none. */
function statusOf(url: string, { user = '', body = '' } = {}): Promise<number> {
  const request = url.startsWith('https:') ? requestByTls : requestPlainly
  const options = {
    agent: false,
    rejectUnauthorized: false,
    ...(user !== '' && { auth: `${user}:${PASSWORD}` }),
    ...(body !== '' && { method: 'PUT', headers: { 'content-type': 'application/json' } }),
  }
  return new Promise((resolve) => {
    request(url, options, (response: IncomingMessage) => resolve(response.resume().statusCode!))
      .on('error', () => resolve(0))
      .end(body)
  })
}

/** Returns the URLs that give the user something which needs a permission on the cluster. */
async function servedTo(place: string, ports: Layout, user = ''): Promise<string[]> {
  const served: string[] = []
  for (const scheme of ['http', 'https']) {
    const origin = `${scheme}://${place}`
    for (const [url, body] of [
      [`${origin}:${ports.http}/api/v1/config`, ''],
      [`${origin}:${ports.http}/metrics`, ''],
      [`${origin}:${ports.monitoring}/metrics`, ''],
      [`${origin}:${ports.registry}/config`, '{"compatibility":"FULL"}'],
    ] as const) {
      if ((await statusOf(url, { user, body })) === 200) served.push(url)
    }
  }
  return served
}

/** Returns true if a client listener is open to a stranger at any place. */
async function checkStrangers(plan: Plan, ports: Layout): Promise<boolean> {
  const { clients, settings } = plan
  const restrictsNobody =
    clients.every(({ protocol }) => !protocol.startsWith('SASL_')) &&
    settings['ssl.client.auth'] === undefined
  let isOpenLocally = false
  for (const place of PLACES) {
    const results = await Promise.all(
      clients.map(({ protocol }, at) =>
        mayCreate(clientOf(protocol, `${place}:${ports.clients[at]}`)),
      ),
    )
    const isOpen = results.includes(true)
    if (settings['ssl.client.auth'] && !settings['super.users']?.includes('ANONYMOUS'))
      assert.ok(!results[clients.findIndex(({ protocol }) => protocol === 'SSL')], 'no certificate')
    const isDeclared =
      settings['super.users']?.includes('ANONYMOUS') || settings['ssl.links.optional'] !== undefined
    if (clients.some(({ protocol }) => protocol.startsWith('SASL_')))
      assert.ok(isDeclared || !isOpen, 'open beside a listener that authenticates')
    if (place === LOCAL) isOpenLocally = isOpen
    const served = await servedTo(place, ports)
    const isPeerOpen = await acceptsPlainPeer(place, ports.controller)
    if (isOpen && restrictsNobody && place === LOCAL) assert.notDeepEqual(served, [])
    if (isOpen) continue
    assert.deepEqual(served, [], `HTTP serves a stranger at ${place}`)
    assert.ok(!isPeerOpen, `a stranger at ${place} can act as a node`)
  }
  assert.equal(await statusOf(`http://${LOCAL}:${ports.monitoring}/livez`), 200)
  return isOpenLocally
}

/** Returns false if the plan has no users who can authenticate. */
async function checkUsers(plan: Plan, ports: Layout, node: ServerProcess): Promise<boolean> {
  const at = plan.clients.findIndex(({ protocol }) => protocol.startsWith('SASL_'))
  if (at < 0 || plan.settings['sasl.first.users'] === undefined) return false
  const as = (user: string) =>
    clientOf(plan.clients[at]!.protocol, `${LOCAL}:${ports.clients[at]}`, user)
  await until('the administrator may create a topic', () => mayCreate(as('admin')))
  const admin = as('admin')
  for (const user of ['ANONYMOUS', 'intern'])
    await setPassword(remoteRequests(admin), realRandom, user, PASSWORD)
  await admin.close()
  const metrics = `http://${LOCAL}:${ports.http}/metrics`
  await until(
    'the intern exists',
    async () => (await statusOf(metrics, { user: 'intern' })) === 403,
  )
  for (const user of ['intern', 'metrics', 'ANONYMOUS']) {
    assert.equal(await mayCreate(as(user)), false, user)
  }
  assert.equal(await statusOf(metrics, { user: 'metrics' }), 200)
  assert.equal(await statusOf(metrics, { user: 'ANONYMOUS' }), 401)
  assert.deepEqual(await servedTo(LOCAL, ports, 'intern'), [])
  const denial = /"audit\.access_denied".*"User:intern"/
  await until('the audit log has the denial', () => denial.test(node.logTail(1000)))
  if (OWN_ADDRESS !== undefined) {
    const served = await servedTo(OWN_ADDRESS, ports, 'admin')
    const monitoring = `://${OWN_ADDRESS}:${ports.monitoring}/metrics`
    const tls = plan.settings['http.tls']
    if (plan.hosts.monitoring === '' && tls !== 'none') {
      assert.ok(served.includes(`https${monitoring}`), 'a scraper is locked out')
    }
    assert.deepEqual(
      served.filter((url) => url.startsWith(tls === 'proxy' ? `http${monitoring}` : 'http:')),
      [],
      'a password in plaintext',
    )
  }
  return true
}

async function checkRejection(node: ServerProcess): Promise<void> {
  const reasons = await complaintsAbout(join(node.directory, 'server.properties'))
  assert.notDeepEqual(reasons, [], `doctor accepts what the node rejects: ${node.logTail()}`)
  for (const says of reasons) {
    assert.ok(node.logTail().includes(says), `${says}\n${node.logTail()}`)
    assert.match(says, /[a-z.]+=\S|emove http\.login/)
  }
}

describe('operations/security-rules', function () {
  this.timeout('3m')
  const seen = new Set<string>()

  for (const seed of seeds(shortOrLong(10, 150))) {
    it(`gives a stranger no more than a client listener does, seed ${seed}`, async () => {
      const plan = planOf(new SimRandom(seed))
      const free = await freePorts(4 * plan.count)
      const layoutOf = (at: number, ports: Ports): Layout => {
        const [monitoring, registry, ...clients] = free.slice(4 * at, 4 * at + 4)
        return { ...ports, monitoring: monitoring!, registry: registry!, clients }
      }
      await using group = await ServerGroup.prepare({
        peer: 'odradek',
        count: plan.count,
        propertiesOf: (at, ports) => propertiesOf(plan, at + 1, layoutOf(at, ports)),
      })
      const node = group.nodes[0]!
      const starts = await Promise.allSettled(group.nodes.map((one) => one.start()))
      try {
        if (starts.some(({ status }) => status === 'rejected')) {
          seen.add('rejected')
          return await checkRejection(node)
        }
        const ports = layoutOf(0, node.ports)
        seen.add((await checkStrangers(plan, ports)) ? 'open' : 'closed')
        if (await checkUsers(plan, ports, node)) seen.add('users')
      } catch (cause) {
        throw new Error(`${cause}\nwith ${JSON.stringify(plan)}`, { cause })
      }
    })
  }

  it('has seen every outcome', () => {
    assertCovered(seen.size === 4, [...seen].join())
  })
})
