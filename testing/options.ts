/** The options of `startCluster`, and their validation. */
import { UserError } from '../base/errors.ts'
import { checkOptionNames, type OptionNames } from '../base/option-names.ts'

export interface TestClusterOptions {
  /** Number of nodes, from 1 to 9. Defaults to 3. */
  readonly nodes?: number | undefined
  /** Settings for every node, named as in a properties file. */
  readonly settings?: Readonly<Record<string, string | number | boolean>> | undefined
  /**
   * Seed for elections, latencies and other random choices. Defaults to 1. A cluster that reopens
   * a `directory` makes different choices each time.
   */
  readonly seed?: number | undefined
  /** Directory for the nodes' files, created if it is missing. By default, files are in memory. */
  readonly directory?: string | undefined
  /** Whether each node serves the schema registry's REST API. It excludes `users` and ACLs. */
  readonly schemaRegistry?: boolean | undefined
  /**
   * Gives the cluster an object store, for tiered topics and backups. It is in memory, or below
   * `directory`. Retention is checked every second.
   */
  readonly tiered?: boolean | undefined
  /** The first node's port on 127.0.0.1; each further node adds 100. Defaults to free ports. */
  readonly port?: number | undefined
  /** Topics that exist when the cluster has started. Those in `directory` stay as they are. */
  readonly topics?: readonly (string | TestTopic)[] | undefined
  /**
   * Passwords by user name. Clients must then authenticate with SASL/PLAIN or SCRAM. The first user
   * that is not in `file` is the administrator, and the others have only what their ACLs allow.
   */
  readonly users?: Readonly<Record<string, string>> | undefined
  /**
   * The path of a cluster file to apply, as `odradek apply` does. Its users and roles apply only
   * with `users`. The password of a user who is not listed there is the user's name.
   */
  readonly file?: string | undefined
  /** Whether Kafka clients must connect with TLS. They need to trust `cluster.ca`. */
  readonly tls?: boolean | undefined
}

export interface TestTopic {
  readonly name: string
  /** Defaults to the setting `num.partitions`. */
  readonly partitions?: number | undefined
  /** Defaults to the number of nodes, up to three. */
  readonly replicationFactor?: number | undefined
  /** Topic settings, such as `{ 'cleanup.policy': 'compact' }`. */
  readonly configs?: Readonly<Record<string, string | number | boolean>> | undefined
}

export const NODES_DEFAULT = 3
/** As in `odradek dev`, so that the default addresses of the command line apply to port 9092. */
export const NODE_PORT_STEP = 100
const NODES_MAX = 9
const PORT_MAX = 65_535
const PARTITIONS_MAX = 0x7fff_ffff

const OPTIONS: OptionNames<TestClusterOptions> = {
  nodes: true,
  settings: true,
  seed: true,
  directory: true,
  schemaRegistry: true,
  tiered: true,
  port: true,
  topics: true,
  users: true,
  file: true,
  tls: true,
}
const TOPIC_OPTIONS: OptionNames<TestTopic> = {
  name: true,
  partitions: true,
  replicationFactor: true,
  configs: true,
}

/** Throws UserError. */
export function checkOptions(options: TestClusterOptions): void {
  checkOptionNames('startCluster()', options, OPTIONS)
  const { nodes = NODES_DEFAULT, port, topics = [], users } = options
  if (!Number.isInteger(nodes) || nodes < 1 || nodes > NODES_MAX) {
    throw new UserError(`startCluster takes one to ${NODES_MAX} nodes, not ${String(nodes)}`)
  }
  for (const name of ['tiered', 'tls'] as const) {
    const value = options[name]
    if (value === undefined || typeof value === 'boolean') continue
    throw new UserError(`${name} of startCluster must be true or false, not '${String(value)}'`)
  }
  for (const name of ['directory', 'file'] as const) {
    const value = options[name]
    if (value === undefined || (typeof value === 'string' && value !== '')) continue
    throw new UserError(`the ${name} of startCluster must be a path, not '${String(value)}'`)
  }
  checkCount('port of startCluster', port, PORT_MAX - NODE_PORT_STEP * (nodes - 1))
  if (!Array.isArray(topics)) throw new UserError('topics of startCluster must be an array')
  for (const topic of topics) if (typeof topic !== 'string') checkTopic(topic, nodes)
  if (users !== undefined) checkUsers(users)
}

function checkTopic(topic: TestTopic, nodes: number): void {
  checkOptionNames('a topic of startCluster', topic, TOPIC_OPTIONS)
  if (typeof topic.name !== 'string') throw new UserError('a topic of startCluster needs a name')
  checkCount(`partitions of topic ${topic.name}`, topic.partitions, PARTITIONS_MAX)
  checkCount(`replicationFactor of topic ${topic.name}`, topic.replicationFactor, nodes)
}

function checkUsers(users: unknown): void {
  const isRecord = typeof users === 'object' && users !== null && !Array.isArray(users)
  const passwords = isRecord ? Object.values(users) : []
  if (passwords.length > 0 && passwords.every((one) => typeof one === 'string' && one !== ''))
    return
  throw new UserError("users of startCluster must give each user a password: { alice: 'secret' }")
}

function checkCount(what: string, value: number | undefined, max: number): void {
  if (value === undefined || (Number.isInteger(value) && value >= 1 && value <= max)) return
  throw new UserError(`${what} must be a number from 1 to ${max}, not ${JSON.stringify(value)}`)
}
