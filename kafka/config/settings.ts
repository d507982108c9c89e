/**
 * The settings of a node: the values from the file, environment and flags, validated against the
 * definitions in `kafka/config/`, with dynamic changes layered on top.
 *
 * A Settings object is immutable. It stores values as text and parses them on access. The values
 * were validated on entry, so getters do not fail.
 */

import { type Address, isLoopbackHost, WILDCARDS } from '../../base/address.ts'
import { assert } from '../../base/assert.ts'
import { UserError } from '../../base/errors.ts'
import type { CertificateDemand } from '../../base/network.ts'
import { isMechanism, type Mechanism } from '../../base/security/mechanisms.ts'
import { BROKER_SETTINGS } from './broker-settings.ts'
import type { ParsedValue, Setting } from './definition.ts'
import { applyOverrides, overrideName, withoutPrefix } from './listener-overrides.ts'
import {
  type ListenerAddress,
  parseListeners,
  parseProtocolMap,
  parseVoters,
  type VoterAddress,
} from './listeners.ts'
import { storeConfigOf } from './object-store.ts'
import type { Problems } from './problems.ts'
import { checkSecurity, isReadAtStartup } from './security.ts'
import { parseValue } from './validators.ts'

type Overrides = ReadonlyMap<string, string>

const NOTHING: Overrides = new Map()
const LOOPBACK: readonly string[] = ['localhost', '127.0.0.1', '::1', '[::1]']
const byName = new Map(BROKER_SETTINGS.map((setting) => [setting.name, setting]))

/** Returns the definition of a broker setting, ignoring any listener or mechanism prefix. */
export function brokerSetting(name: string): Setting | undefined {
  return byName.get(name) ?? byName.get(withoutPrefix(name))
}

/** Whether a setting is for a plugin or another Kafka distribution, neither of which applies. */
export const isPluginSetting = (name: string): boolean =>
  /^(rsm\.config|rlmm\.config|confluent|cruise\.control\.metrics)\./.test(name)

/** Validates a value's type and constraints. Returns an error message, or undefined if valid. */
export function complaintOf(setting: Setting, value: string | null): string | undefined {
  const parsed = parseValue(setting.name, setting.type, value)
  if ('complaint' in parsed) return parsed.complaint
  return setting.validator?.check(setting.name, parsed.value)
}

/** The config source codes used in DescribeConfigs responses. */
export const SOURCE = {
  topic: 1,
  broker: 2,
  brokerDefault: 3,
  static: 4,
  default: 5,
  clientMetrics: 7,
  group: 8,
} as const

/** One source of broker settings. Layers are ordered from highest to lowest precedence. */
export interface Layer {
  readonly source: number
  get(name: string): string | undefined
}

/** Information about the settings that a node logs at startup. */
export interface SettingsOrigin {
  /** Log messages about settings that are accepted but have no effect. */
  readonly notes?: readonly string[]
  /** The file from which the settings were read, if any. */
  readonly file?: string | undefined
  readonly profile?: string | undefined
}

/** Replaces static settings. Undefined removes one. */
type Agreed = ReadonlyMap<string, string | undefined>

export class Settings {
  /** The static settings by name, including profile values and derived settings. */
  readonly statics: Overrides
  readonly origin: SettingsOrigin
  readonly #own: Overrides
  readonly #clusterDefaults: Overrides
  readonly #agreed: Agreed
  readonly layers: readonly Layer[]
  /** A cache of parsed values, by name. */
  readonly #values = new Map<string, ParsedValue | null>()

  /** The values must already be validated, as `loadSettings` does. */
  constructor(
    statics: Overrides,
    origin: SettingsOrigin = {},
    clusterDefaults: Overrides = NOTHING,
    own: Overrides = NOTHING,
    agreed: Agreed = NOTHING,
  ) {
    this.statics = statics
    this.origin = origin
    this.#clusterDefaults = clusterDefaults
    this.#own = own
    this.#agreed = agreed
    this.layers = [
      { source: SOURCE.broker, get: (name) => this.#own.get(name) },
      { source: SOURCE.brokerDefault, get: (name) => this.#clusterDefaults.get(name) },
      { source: SOURCE.static, get: (name) => (agreed.has(name) ? agreed : statics).get(name) },
      { source: SOURCE.default, get: (name) => brokerSetting(name)?.default ?? undefined },
    ]
  }

  get notes(): readonly string[] {
    return this.origin.notes ?? []
  }

  /**
   * Returns a copy with the given cluster-wide and per-broker dynamic settings. Older releases
   * stored values that are read only at startup. Those are left out, since they are not in effect.
   */
  withDynamic(clusterDefaults: Overrides, own: Overrides): Settings {
    const effective = (values: Overrides) =>
      new Map([...values].filter(([name]) => !isReadAtStartup(name)))
    const { statics, origin } = this
    return new Settings(statics, origin, effective(clusterDefaults), effective(own), this.#agreed)
  }

  /** Returns a copy with the values of shared-defaults.ts in place of the file's. */
  withAgreed(agreed: Agreed): Settings {
    return new Settings(this.statics, this.origin, this.#clusterDefaults, this.#own, agreed)
  }

  /** Returns the static settings as they apply to a listener, or to one of its SASL mechanisms. */
  forListener(listener: string, mechanism?: string): Settings {
    return new Settings(applyOverrides(this.statics, listener, mechanism), this.origin)
  }

  /** The names of the settings that are set for a single listener, from all sources. */
  get listenerOverrideNames(): string[] {
    const names = [...this.#own.keys(), ...this.#clusterDefaults.keys(), ...this.statics.keys()]
    return [...new Set(names)].filter((name) => !byName.has(name) && brokerSetting(name))
  }

  /** Returns the names of unknown dynamic settings, which Kafka stores for plugins. */
  unknownDynamicNames(isDefault: boolean): Set<string> {
    const own = isDefault ? [] : [...this.#own.keys()]
    const names = [...own, ...this.#clusterDefaults.keys()]
    return new Set(names.filter((name) => brokerSetting(name) === undefined))
  }

  /** Returns the effective value as text, or null if there is none. The setting must exist. */
  raw(name: string): string | null {
    assert(brokerSetting(name) !== undefined, `${name} is a setting`)
    for (const layer of this.layers) {
      const value = layer.get(name)
      if (value !== undefined) return value
    }
    return null
  }

  /** Whether any source sets a value, rather than leaving the default. */
  isSet(name: string): boolean {
    return this.layers.slice(0, -1).some((layer) => layer.get(name) !== undefined)
  }

  optionalText(name: string): string | null {
    const value = this.#value(name)
    return value === null ? null : String(value)
  }

  text(name: string): string {
    const value = this.optionalText(name)
    assert(value !== null, `${name} has a value`)
    return value
  }

  /** Returns a numeric setting. LONG values are clamped to the safe integer range. */
  number(name: string): number {
    const value = this.#value(name)
    if (typeof value === 'bigint') {
      return value < 0n ? Number.MIN_SAFE_INTEGER : Number.MAX_SAFE_INTEGER
    }
    assert(typeof value === 'number', `${name} is a number`)
    return value
  }

  boolean(name: string): boolean {
    const value = this.#value(name)
    assert(typeof value === 'boolean', `${name} is true or false`)
    return value
  }

  list(name: string): readonly string[] {
    const value = this.#value(name)
    if (value === null) return []
    assert(typeof value === 'object', `${name} is a list`)
    return value
  }

  get nodeId(): number {
    return this.number('node.id')
  }

  get isBroker(): boolean {
    return this.list('process.roles').includes('broker')
  }

  get isController(): boolean {
    return this.list('process.roles').includes('controller')
  }

  get logDirectories(): readonly string[] {
    const directories = this.list('log.dirs')
    const given = directories.length > 0 ? directories : this.list('log.dir')
    return [...new Set(given.map(withoutSlash))]
  }

  get metadataDirectory(): string {
    const given = this.optionalText('metadata.log.dir')
    return given === null ? this.logDirectories[0]! : withoutSlash(given)
  }

  /** The listeners that clients can use. */
  get clientListeners(): ListenerAddress[] {
    const internal = this.#controllerNames()
    return this.#listeners().filter((listener) => !internal.has(listener.name))
  }

  /** Returns the security requirements of a client listener. */
  securityOf(listener: string): {
    readonly isEncrypted: boolean
    readonly mechanisms: readonly Mechanism[]
    /** As in Kafka, a SASL listener asks for certificates only if it has its own setting. */
    readonly certificates: CertificateDemand
  } {
    const protocol = this.#protocols().get(listener) ?? 'PLAINTEXT'
    const own = this.forListener(listener)
    const mechanisms = own.list('sasl.enabled.mechanisms').filter(isMechanism)
    const hasClientAuth =
      protocol === 'SSL' ||
      (protocol === 'SASL_SSL' && this.statics.has(overrideName(listener, 'ssl.client.auth')))
    assert(
      !protocol.startsWith('SASL_') || mechanisms.length > 0,
      'a SASL listener has a mechanism',
    )
    return {
      isEncrypted: protocol.endsWith('SSL'),
      mechanisms: protocol.startsWith('SASL_') ? mechanisms : [],
      certificates: hasClientAuth ? (own.text('ssl.client.auth') as CertificateDemand) : 'none',
    }
  }

  /** The listener for traffic between nodes. */
  get controllerListener(): ListenerAddress | undefined {
    const internal = this.#controllerNames()
    const listener = this.#listeners().find(({ name }) => internal.has(name))
    if (listener === undefined || !WILDCARDS.includes(listener.host)) return listener
    // A cluster whose clients and voters are all local must not admit nodes from other machines.
    const { clientListeners, voters } = this
    const others = [...clientListeners, ...voters]
    if (clientListeners.length === 0 || !others.every(({ host }) => isLoopbackHost(host))) {
      return listener
    }
    return { ...listener, host: (voters.find(({ id }) => id === this.nodeId) ?? others[0]!).host }
  }

  /** The listeners advertised to clients. Hosts are as configured, and a port may still be 0. */
  get advertisedListeners(): ListenerAddress[] {
    const internal = this.#controllerNames()
    const given = this.list('advertised.listeners')
    const all = given.length > 0 ? parseListeners('advertised.listeners', given) : this.#listeners()
    return all.filter((listener) => !internal.has(listener.name))
  }

  /** The configured voters. If the list is empty, this node is the only voter. */
  get voters(): VoterAddress[] {
    return parseVoters('controller.quorum.voters', this.list('controller.quorum.voters'))
  }

  /** The address of the HTTP server, or undefined if it is disabled. */
  get httpAddress(): Address | undefined {
    return this.address('http.address')
  }

  /** Returns the value of a `host:port` setting, or undefined if it is empty. */
  address(name: string): Address | undefined {
    const address = this.text(name)
    if (address === '') return undefined
    const colon = address.lastIndexOf(':')
    const host = address.slice(0, colon).replace(/^\[|\]$/g, '')
    return { host, port: Number(address.slice(colon + 1)) }
  }

  /**
   * Checks the constraints between settings, and returns notes about those that have no effect.
   * Throws UserError for a problem that prevents the remaining checks.
   */
  checkTogether(problems: Problems): string[] {
    const hasId = this.optionalText('node.id') !== null
    if (!hasId) problems.add('node.id is missing; set it, for example node.id=1')
    const controllers = this.#controllerNames()
    const protocols = this.#protocols()
    const listeners = this.#listeners()
    for (const { name } of listeners)
      problems.check(() => checkProtocol(name, protocols, controllers))
    problems.check(() => checkPorts(listeners))
    problems.check(() => storeConfigOf(this))
    const secured = listeners.map(({ name }) => ({
      name,
      protocol: protocols.get(name) ?? 'PLAINTEXT',
      isController: controllers.has(name),
    }))
    const known = new Set([...protocols.keys(), ...controllers])
    const notes = checkSecurity(this, secured, known, problems)
    const names = new Set(listeners.map((listener) => listener.name))
    for (const { name, host } of this.advertisedListeners) {
      if (!names.has(name)) {
        problems.add(
          `advertised.listeners contains ${name}, which is not in listeners; add it to listeners`,
        )
      }
      if (host === '0.0.0.0' || host === '::') {
        problems.add(
          `advertised.listeners cannot use the nonroutable address ${host}; use an address ` +
            `of this machine, for example ${name}://127.0.0.1:9092`,
        )
      }
    }
    if (this.isBroker && this.clientListeners.length === 0) {
      problems.add('listeners has no client listener; add one, for example PLAINTEXT://:9092')
    }
    if (!hasId) return notes
    this.#checkNumbers(problems)
    this.#checkMultiNode()
    return notes
  }

  /**
   * Kafka 4 discovers voters through the bootstrap servers, but Odradek needs them listed with
   * their IDs. A node that started without that list would form a separate cluster.
   */
  #checkBootstrap(): void {
    const servers = this.list('controller.quorum.bootstrap.servers')
    if (servers.length === 0 || this.voters.length > 0) return
    if (this.isController && servers.length === 1 && this.#isItself(servers[0]!)) return
    const example = servers.map((server, at) => `${at + 1}@${server}`).join(',')
    throw new UserError(
      'controller.quorum.bootstrap.servers is not supported, because it has no node IDs; set ' +
        `controller.quorum.voters=${example} on all nodes instead, using the node.id of each ` +
        'controller',
    )
  }

  /** Whether an address refers to this node, according to its listeners. */
  #isItself(server: string): boolean {
    const [, host, port] = /^(.*):(\d+)$/.exec(server) ?? []
    const advertised = parseListeners('advertised.listeners', this.list('advertised.listeners'))
    const own = [...this.#listeners(), ...advertised].map((listener) => listener.host)
    const isHere = LOOPBACK.includes(host ?? '') || own.includes(host ?? '')
    return isHere && Number(port) === this.controllerListener?.port
  }

  /**
   * Checks the settings for a multi-node cluster. Every node needs a controller listener, even if
   * it is not a voter, because replication uses that listener too.
   */
  #checkMultiNode(): void {
    this.#checkBootstrap()
    if (!this.isController && this.voters.length === 0) {
      throw new UserError(
        'controller.quorum.voters is missing, and is required on a node that is not a ' +
          'controller; set it, for example controller.quorum.voters=1@10.0.0.1:9093',
      )
    }
    const hasOthers = this.voters.some((voter) => voter.id !== this.nodeId)
    if (hasOthers && this.controllerListener === undefined) {
      const [name = 'CONTROLLER'] = this.list('controller.listener.names')
      throw new UserError(
        `listeners has no controller listener; add ${name}://:9093 to match ` +
          'controller.listener.names',
      )
    }
  }

  #checkNumbers(problems: Problems): void {
    const old = this.number('broker.id')
    if (old !== -1 && old !== this.nodeId) {
      problems.add(`broker.id (${old}) differs from node.id (${this.nodeId}); remove broker.id`)
    }
    if (this.isController) {
      const { voters } = this
      if (voters.length > 0 && !voters.some((voter) => voter.id === this.nodeId)) {
        problems.add(
          `controller.quorum.voters does not include node ${this.nodeId}, which is a ` +
            'controller; add it, or remove controller from process.roles',
        )
      }
    }
    if (this.number('broker.heartbeat.interval.ms') >= this.number('broker.session.timeout.ms')) {
      problems.add('broker.heartbeat.interval.ms must be less than broker.session.timeout.ms')
    }
    if (this.number('group.min.session.timeout.ms') > this.number('group.max.session.timeout.ms')) {
      problems.add('group.min.session.timeout.ms must not exceed group.max.session.timeout.ms')
    }
    if (this.boolean('unstable.api.versions.enable')) {
      problems.add('unstable.api.versions.enable must be false; remove this setting')
    }
  }

  #listeners(): ListenerAddress[] {
    return parseListeners('listeners', this.list('listeners'))
  }

  #controllerNames(): Set<string> {
    return new Set(this.list('controller.listener.names').map((name) => name.toUpperCase()))
  }

  #protocols(): Map<string, string> {
    const setting = 'listener.security.protocol.map'
    return parseProtocolMap(setting, this.text(setting))
  }

  #value(name: string): ParsedValue | null {
    const known = this.#values.get(name)
    if (known !== undefined) return known
    const setting = brokerSetting(name)
    assert(setting !== undefined, `${name} is a setting`)
    const parsed = parseValue(name, setting.type, this.raw(name))
    assert('value' in parsed, `${name} was checked before`)
    this.#values.set(name, parsed.value)
    return parsed.value
  }
}

/** Strips trailing slashes, so that a directory has one spelling and is locked only once. */
const withoutSlash = (path: string): string => path.replace(/(?<=[^/\\:])[/\\]+$/, '')

/** Checks a listener's protocol. As in Kafka, a controller listener needs no entry in the map. */
function checkProtocol(
  name: string,
  protocols: ReadonlyMap<string, string>,
  controllers: ReadonlySet<string>,
): void {
  const protocol = protocols.get(name) ?? (controllers.has(name) ? 'PLAINTEXT' : undefined)
  if (protocol === undefined) {
    const isProtocol = /^(SASL_)?(PLAINTEXT|SSL)$/.test(name)
    const choices = ', where PROTOCOL is SASL_SSL, SSL, SASL_PLAINTEXT or PLAINTEXT'
    throw new UserError(
      `listener ${name} has no security protocol; add ${name}:${isProtocol ? name : 'PROTOCOL'} ` +
        `to listener.security.protocol.map${isProtocol ? '' : choices}`,
    )
  }
  if (controllers.has(name) && protocol.startsWith('SASL_')) {
    throw new UserError(
      `controller listener ${name} cannot use ${protocol}, because nodes authenticate with ` +
        `certificates; use ${name}:SSL in listener.security.protocol.map`,
    )
  }
}

function checkPorts(listeners: readonly ListenerAddress[]): void {
  const taken = new Map<number, string>()
  for (const { name, port } of listeners) {
    const other = taken.get(port)
    if (port !== 0 && other !== undefined) {
      throw new UserError(`listeners ${other} and ${name} both use port ${port}; change one`)
    }
    taken.set(port, name)
  }
}
