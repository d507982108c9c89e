/** Starts nodes that use TLS for clients, for replication and for their quorum. */
import assert from 'node:assert/strict'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../../base/testing/free-ports.ts'
import { until } from '../../../base/testing/until.ts'
import { TOPIC_AUTHORIZATION_FAILED } from '../../../base/wire/errors.ts'
import { MECHANISM, newPassword } from '../../../cli/deploy/init/secure-settings.ts'
import { prepareSecurity } from '../../../cli/dev/dev-security.ts'
import { AUTHORIZER } from '../../../kafka/config/security.ts'
import { connect } from '../../../libraries/client/client.ts'
import { type ServerOptions, temporaryDirectory } from '../../rig/processes.ts'
import { ServerGroup } from '../../rig/server-group.ts'

export interface ClientAccess {
  readonly group: ServerGroup
  readonly bootstrap: string
  /** The settings that a Java client needs, each as `NAME=VALUE`. */
  readonly properties: readonly string[]
}

export interface TlsAccess extends ClientAccess {
  /** The file with the CA certificate. */
  readonly authority: string
}

const USER = 'bench'
const LOGIN_MODULE = 'org.apache.kafka.common.security.scram.ScramLoginModule required'
const QUIET = { handleSignals: false, log: () => {} }

/** The nodes keep their plaintext listeners, through which a benchmark creates its topics. */
export async function startWithTls(
  options: ServerOptions,
  count: number,
  protocol: 'SSL' | 'SASL_SSL' = 'SSL',
): Promise<TlsAccess> {
  const folder = temporaryDirectory('tls')
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
  const { authority, clusterId } = prepareSecurity(folder, [1, 2, 3])
  const trust = { 'ssl.truststore.type': 'PEM', 'ssl.truststore.location': authority }
  const addresses = (await freePorts(2 * count)).map((port) => `127.0.0.1:${port}`)
  const isKafka = options.peer === 'kafka'
  const group = await ServerGroup.start({
    ...options,
    count,
    propertiesOf: (at, { kafka, controller }) => {
      // Odradek replicates on the controller listener, and its certificates name the cluster.
      const replication = isKafka ? `,REPLICATION://${addresses[count + at]}` : ''
      const advertised = `PLAINTEXT://127.0.0.1:${kafka},CLIENTS://${addresses[at]}${replication}`
      const protocols = `PLAINTEXT:PLAINTEXT,CLIENTS:${protocol},REPLICATION:SSL,CONTROLLER:SSL`
      return {
        ...trust,
        'ssl.keystore.type': 'PEM',
        'ssl.keystore.location': join(folder, 'security', `node-${at + 1}.pem`),
        listeners: `${advertised},CONTROLLER://127.0.0.1:${controller}`,
        'advertised.listeners': advertised,
        'listener.security.protocol.map': protocols,
        ...(isKafka
          ? { 'inter.broker.listener.name': 'REPLICATION' }
          : { 'cluster.id': clusterId }),
      }
    },
  })
  const settings = Object.entries({ 'security.protocol': protocol, ...trust })
  return {
    group,
    authority,
    bootstrap: addresses.slice(0, count).join(','),
    properties: settings.map((one) => one.join('=')),
  }
}

/**
 * Starts three nodes that are secured as by `odradek cluster init`. Clients authenticate with SCRAM
 * over TLS, as a user whose ACLs allow only reading and writing `topics`, in any group.
 */
export async function startSecure(
  options: ServerOptions,
  topics: readonly string[],
): Promise<TlsAccess> {
  const jaas = `listener.name.clients.${MECHANISM.toLowerCase()}.sasl.jaas.config`
  const properties = {
    ...options.properties,
    'sasl.enabled.mechanisms': MECHANISM,
    'authorizer.class.name': AUTHORIZER,
    // This covers the setup on the plaintext listener, and the requests between Kafka's nodes.
    'super.users': 'User:ANONYMOUS',
    ...(options.peer === 'kafka' && { [jaas]: `${LOGIN_MODULE};` }),
  }
  const access = await startWithTls({ ...options, properties }, 3, 'SASL_SSL')
  const password = newPassword()
  try {
    await addUser(access, password, topics)
  } catch (error) {
    await access.group.remove()
    throw error
  }
  const sasl = [
    `sasl.mechanism=${MECHANISM}`,
    `sasl.jaas.config=${LOGIN_MODULE} username="${USER}" password="${password}";`,
  ]
  return { ...access, properties: [...access.properties, ...sasl] }
}

/** Rejects unless the ACLs are enforced, because the benchmark would then measure less work. */
async function addUser(
  { group, bootstrap, authority }: TlsAccess,
  password: string,
  topics: readonly string[],
): Promise<void> {
  const principal = `User:${USER}`
  await using setup = await connect({ ...QUIET, brokers: group.bootstrap })
  await setup.admin.createAcls([
    { principal, operation: 'read', resource: 'group', name: '*' },
    ...topics.flatMap((name) => [
      { principal, operation: 'read', resource: 'topic', name } as const,
      { principal, operation: 'write', resource: 'topic', name } as const,
    ]),
  ])
  await setup.admin.setPassword(USER, password)
  const tls = { ca: readFileSync(authority, 'utf8') }
  const connectTo = (brokers: string) =>
    connect({ ...QUIET, brokers, tls, sasl: { user: USER, password } })
  for (const address of bootstrap.split(',')) {
    await until(`the node at ${address} accepts the user`, async () => {
      const client = await connectTo(address).catch(() => undefined)
      await client?.close()
      return client !== undefined
    })
  }
  await using client = await connectTo(bootstrap)
  await assert.rejects(client.admin.describeTopic('other'), { code: TOPIC_AUTHORIZATION_FAILED })
}
