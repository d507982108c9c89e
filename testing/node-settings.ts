/**
 * Derives the settings of a test cluster's nodes from its options. The nodes listen on a simulated
 * network, and a bridge connects one listener of each to a real port. A setting that cannot apply
 * there causes a warning.
 */
import { hostPort } from '../base/address.ts'
import { UserError } from '../base/errors.ts'
import type { ClusterFile } from '../kafka/cluster-file/cluster-file.ts'
import { withoutPrefix } from '../kafka/config/listener-overrides.ts'
import { parseListeners, parseProtocolMap } from '../kafka/config/listeners.ts'
import { brokerSetting } from '../kafka/config/settings.ts'
import { NODES_DEFAULT, type TestClusterOptions } from './options.ts'

/** The ports on the simulated network. */
export const KAFKA_PORT = 9092
const CLUSTER_PORT = 9093
const PROTOCOLS = 'listener.security.protocol.map'
const LOOPBACK = ['', 'localhost', '127.0.0.1']
/** One value of these cannot be right for several nodes. */
const IDENTITY = ['node.id', 'broker.id', 'controller.quorum.voters']

const WITHOUT_EFFECT: readonly (readonly [names: RegExp, advice: string])[] = [
  [
    /^schema\.registry\.address$/,
    'pass { schemaRegistry: true }, and use cluster.schemaRegistryUrl',
  ],
  [/^http\./, 'use `odradek dev` for the console and the HTTP API'],
  [/^ssl\./, 'the option tls takes no settings, so use `odradek start` to test them'],
  [
    /^(sasl\.oauthbearer|telemetry\.otlp)\./,
    'its nodes send no HTTP requests; use `odradek start`',
  ],
]

type Values = Record<string, string>
type Warn = (message: string) => void

interface Place {
  readonly id: number
  /** The real port of the node's bridge. */
  readonly port: number
}

export const hostOf = (id: number): string => `node-${id}`

/** Throws UserError. */
export function nodeSettings(
  options: TestClusterOptions,
  place: Place,
  warn: Warn,
  file?: ClusterFile,
): Values {
  const { nodes = NODES_DEFAULT, settings = {}, users } = options
  const voters = Array.from(
    { length: nodes },
    (_, at) => `${at + 1}@${hostOf(at + 1)}:${CLUSTER_PORT}`,
  )
  const values: Values = {
    'process.roles': 'broker,controller',
    'node.id': String(place.id),
    'controller.quorum.voters': voters.join(','),
    'controller.listener.names': 'CONTROLLER',
    'log.dirs': '/data',
    'http.address': '',
    ...(users && { 'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512' }),
  }
  for (const [name, value] of Object.entries(settings)) {
    const advice = WITHOUT_EFFECT.find(([names]) => names.test(withoutPrefix(name)))?.[1]
    if (advice !== undefined && value !== '') warn(`startCluster ignores ${name}; ${advice}`)
    if (nodes === 1 || !IDENTITY.includes(name)) values[name] = String(value)
    else warn(`startCluster ignores ${name}, which it sets for each of its ${nodes} nodes`)
  }
  const name = servedListener(options, values, place, warn)
  const [controller] = listOf(values['controller.listener.names'])
  const protocols = protocolSettings(options, values, name)
  return {
    ...permissionSettings({ ...values, ...protocols }, name, users, file),
    ...values,
    ...protocols,
    listeners: `${name}://:${KAFKA_PORT},${controller}://${hostOf(place.id)}:${CLUSTER_PORT}`,
    'advertised.listeners': `${name}://${advertisedAddress(values, name, place, warn)}`,
  }
}

const listOf = (text = ''): string[] => text.split(/[\s,]+/).filter((one) => one !== '')

/** Returns the name of the listener that clients reach: the one on Kafka's port, or the first. */
function servedListener(
  options: TestClusterOptions,
  values: Values,
  place: Place,
  warn: Warn,
): string {
  const { users, tls, port } = options
  const controllers = listOf(values['controller.listener.names']!.toUpperCase())
  const all = parseListeners('listeners', listOf(values['listeners']))
  const clients = all.filter(({ name }) => !controllers.includes(name))
  const on = (wanted?: number) => clients.find((one) => one.port === wanted)
  const served = on(port) ?? on(KAFKA_PORT) ?? clients[0]
  const name = served?.name ?? `${users ? 'SASL_' : ''}${tls ? 'SSL' : 'PLAINTEXT'}`
  const isAsGiven =
    clients.length === 1 &&
    LOOPBACK.includes(served!.host) &&
    [0, place.port].includes(served!.port)
  if (all.length > 0 && !isAsGiven) {
    warn(
      `startCluster ignores the addresses in listeners, and serves only ${name}, on 127.0.0.1; ` +
        'connect to cluster.brokers, or choose the port with the option port',
    )
  }
  return name
}

/** The bridge ends TLS, so the node's own listener is never encrypted. */
function protocolSettings(
  { users, tls }: TestClusterOptions,
  values: Values,
  name: string,
): Values {
  const protocols = parseProtocolMap(
    PROTOCOLS,
    values[PROTOCOLS] ?? brokerSetting(PROTOCOLS)!.default!,
  )
  const given = protocols.get(name) ?? ''
  if (given.endsWith('SSL') && !tls) {
    throw new UserError(`listener ${name} uses ${given}; pass { tls: true } to startCluster`)
  }
  if (!users && !tls) return {}
  protocols.set(name, users || given.startsWith('SASL_') ? 'SASL_PLAINTEXT' : 'PLAINTEXT')
  return { [PROTOCOLS]: [...protocols].map((pair) => pair.join(':')).join(',') }
}

/** Names the administrator, unless the test's settings decide who may do what. */
function permissionSettings(
  values: Values,
  name: string,
  users: TestClusterOptions['users'],
  file: ClusterFile | undefined,
): Values {
  const protocol = parseProtocolMap(PROTOCOLS, values[PROTOCOLS] ?? '').get(name) ?? name
  const isDecided = Boolean(values['super.users'] || values['authorizer.class.name'])
  if (!protocol.startsWith('SASL_') || isDecided) return {}
  // Users from the settings may do everything until the test creates an ACL.
  if (users === undefined) return { 'allow.everyone.if.no.acl.found': 'true' }
  const first = Object.keys(users).find((user) => !Object.hasOwn(file?.users ?? {}, user))
  return first === undefined ? {} : { 'super.users': `User:${first}` }
}

/** An address other than the node's own is right only if the test runs a proxy there. */
function advertisedAddress(values: Values, name: string, { port }: Place, warn: Warn): string {
  const all = parseListeners('advertised.listeners', listOf(values['advertised.listeners']))
  const given = all.find((one) => one.name === name)
  if (given === undefined || given.port === 0) {
    if (all.length > 0)
      warn(`startCluster ignores advertised.listeners, which has no port for ${name}`)
    return `127.0.0.1:${port}`
  }
  if (!LOOPBACK.includes(given.host) || given.port !== port) {
    warn(
      `advertised.listeners sends the clients of every node to ${hostPort(given)} instead of ` +
        'cluster.brokers; remove the setting unless a proxy listens there',
    )
  }
  return hostPort(given)
}
