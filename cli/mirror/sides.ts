/** Connects a mirror command to both clusters and to their schema registries. */
import { resolve } from 'node:path'
import { messageOf, UserError } from '../../base/errors.ts'
import { realClock } from '../../base/real/clock.ts'
import type { ClientSecurity } from '../../base/security/client-security.ts'
import type { MirrorSource, MirrorStatus, MirrorTopic } from '../../base/wire/messages/mirror.ts'
import { hidesLogEnd, mirrorStatus } from '../../libraries/client/admin/mirror.ts'
import { type AdminRequests, remoteRequests } from '../../libraries/client/admin/requests.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { ClientError, KafkaError } from '../../libraries/client/errors.ts'
import { textOf } from '../../libraries/client/options/config-file.ts'
import { isTransient, persist } from '../../libraries/client/retry.ts'
import type { RestClient } from '../../libraries/schemas/rest-client.ts'
import { accessOf, securityOf } from '../client/client-properties.ts'
import { DEFAULT_URLS, type RegistryOptions, withRegistry } from '../client/registry.ts'
import { EXIT, exitCodeOf, type SharedOptions } from '../client/session.ts'

/** Replaces the credentials in a URL that is stored. */
const HIDDEN = '***@'
/** A request is retried for this many times `--timeout`. */
const PATIENT_TIMEOUTS = 4

export interface SourceOptions extends SharedOptions {
  readonly yes?: boolean
  readonly sourceConfig?: string
  readonly sourceRegistry?: string
  readonly registry?: string
}

export interface Side {
  /** 'the source' or 'this cluster', for messages. */
  readonly name: string
  readonly isSource: boolean
  readonly cluster: Cluster
  readonly requests: AdminRequests
}

export interface Sides {
  readonly here: Side
  readonly source: Side
  /** The definition to store, which has no credentials. */
  readonly definition: MirrorSource
  readonly registries: { readonly here: RegistryOptions; readonly source: string } | undefined
}

/** A long command outlasts a restart on either side. `onFailure` sees each final error. */
export function patientRequests(
  cluster: Cluster,
  onFailure?: (error: unknown) => void,
): AdminRequests {
  const remote = remoteRequests(cluster)
  return {
    ...remote,
    async retried(attempt, isChange) {
      const deadlineMs = cluster.clock.monotonicMs() + PATIENT_TIMEOUTS * remote.timeoutMs
      try {
        return await persist(cluster, deadlineMs, () => remote.retried(attempt, isChange))
      } catch (error) {
        onFailure?.(error)
        throw error
      }
    },
  }
}

/** Throws UserError if the cluster has no mirror. */
export async function expectStatus(requests: AdminRequests, checksSource = false) {
  const status: MirrorStatus | null = await mirrorStatus(requests, checksSource)
  if (status !== null) return status
  const hint = 'create one with `odradek mirror create HOST:PORT`'
  throw new UserError(`this cluster has no mirror; ${hint}`, EXIT.notFound)
}

/** Whether a cluster has rejected a request for good. */
export const isRejection = (error: unknown): error is Error =>
  error instanceof KafkaError
    ? !isTransient(error)
    : error instanceof ClientError && error.code === 'unsupported'

/** Returns a topic of an AlterMirror request. */
export function namedTopic(
  name: string,
  values: Readonly<Record<string, string>> = {},
): MirrorTopic {
  const configs = Object.entries(values).map(([name, value]) => ({ name, value }))
  return { name, sourceTopicId: '', partitionCount: 0, configs, ranges: [] }
}

/** The options replace what `stored` has. Its cluster ID is '' if the mirror is new. */
export async function withSides(
  cluster: Cluster,
  stored: MirrorSource,
  options: SourceOptions,
  work: (sides: Sides) => Promise<void>,
): Promise<void> {
  const configFile = options.sourceConfig ? resolve(options.sourceConfig) : stored.configFile
  const registries = registriesOf(stored, options)
  const { network, login } = accessFrom(configFile, options)
  const { bootstrap } = stored
  const { clientId, timeoutMs } = cluster.options
  const client = new Cluster(
    { network, clock: realClock },
    { login, bootstrap, clientId, timeoutMs },
  )
  const failures = new Set<unknown>()
  const requests = patientRequests(client, (error) => failures.add(error))
  try {
    const clusterId = await clusterIdOf(client, stored.clusterId === '')
    if (stored.clusterId !== '' && stored.clusterId !== clusterId) {
      throw new UserError(
        `${bootstrap} is cluster ${clusterId}, but the mirror copies cluster ${stored.clusterId}`,
      )
    }
    if (clusterId === (await cluster.metadata([])).clusterId) {
      throw new UserError(`${bootstrap} is this cluster; name the new cluster with --bootstrap`)
    }
    // A promotion could miss acknowledged records of such a source.
    if (hidesLogEnd(await requests.retried(() => client.any()))) {
      throw new UserError(
        `${bootstrap} runs a release of Odradek that is too old; upgrade it first`,
      )
    }
    const hide = (urls = '') => urls.replace(/\/\/[^/]*@/g, `//${HIDDEN}`)
    const urls = {
      sourceRegistry: hide(registries?.source),
      registry: hide(registries?.here.registry),
    }
    await work({
      here: { name: 'this cluster', isSource: false, cluster, requests: patientRequests(cluster) },
      source: {
        name: 'the source',
        isSource: true,
        cluster: client,
        requests,
      },
      definition: { ...stored, ...urls, clusterId, configFile },
      registries,
    })
  } catch (error) {
    if (!failures.has(error) || error instanceof UserError) throw error
    throw new UserError(`a request to the source failed: ${messageOf(error)}`, exitCodeOf(error))
  } finally {
    await client.close()
  }
}

function accessFrom(file: string, { sourceConfig }: SourceOptions) {
  try {
    return accessOf(file || undefined)
  } catch (error) {
    if (sourceConfig !== undefined || !(error instanceof UserError)) throw error
    const hint = 'the mirror was created with that file, so pass a copy with --source-config'
    throw new UserError(`${error.message}; ${hint}`, error.exitCode)
  }
}

async function clusterIdOf(client: Cluster, isNew: boolean): Promise<string> {
  try {
    return (await client.metadata([])).clusterId ?? ''
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
    const hint =
      error.code === 'denied' || !isNew ? '' : '; for TLS or SASL, pass --source-config FILE'
    throw new UserError(`cannot use the source: ${messageOf(error)}${hint}`, exitCodeOf(error))
  }
}

/** Returns this cluster's registry, if the mirror copies schemas. */
export function ownRegistryOf(
  stored: MirrorSource,
  options: SourceOptions,
): RegistryOptions | undefined {
  if (options.sourceRegistry === 'none') return undefined
  if (!options.sourceRegistry && stored.sourceRegistry === '') return undefined
  const urls = options.registry ?? (stored.registry || DEFAULT_URLS)
  return { ...options, registry: revealed(urls, '--registry') }
}

function registriesOf(stored: MirrorSource, options: SourceOptions): Sides['registries'] {
  const here = ownRegistryOf(stored, options)
  if (here === undefined) return undefined
  const source = revealed(options.sourceRegistry ?? stored.sourceRegistry, '--source-registry')
  return { here, source }
}

function revealed(urls: string, option: string): string {
  if (!urls.includes(HIDDEN)) return urls
  throw new UserError(`the password of ${urls} is not stored; pass ${option} again`, EXIT.usage)
}

/** Does nothing unless the mirror copies schemas. */
export async function withRegistries<T>(
  { registries }: Sides,
  work: (source: RestClient, here: RestClient) => Promise<T>,
): Promise<T | undefined> {
  if (registries === undefined) return undefined
  return withRegistry(registries.source, (source) =>
    withRegistry(registries.here, (here) => work(source, here)),
  )
}

/** Returns the settings with which the nodes connect. They read no file that a client names. */
export function nodeSecurityOf(configFile: string): ClientSecurity {
  const { trust, login } = securityOf(configFile || undefined)
  if (login?.mechanism !== 'OAUTHBEARER') return { trust, login }
  const { source } = login
  if (!('tokenFile' in source)) return { trust, login: { ...login, source } }
  const token = textOf(source.tokenFile).trim()
  return { trust, login: { ...login, source: { token } } }
}

/** Returns a test for topic names. In a pattern, `*` matches any characters. */
export function matcherOf(patterns: readonly string[]): (name: string) => boolean {
  const matches = (name: string, pattern: string) => {
    const [first, ...rest] = pattern.split('*') as [string, ...string[]]
    const last = rest.pop()
    if (last === undefined) return name === first
    let at = name.startsWith(first) ? first.length : Number.POSITIVE_INFINITY
    for (const part of rest) {
      at = name.includes(part, at) ? name.indexOf(part, at) + part.length : Number.POSITIVE_INFINITY
    }
    return at + last.length <= name.length && name.endsWith(last)
  }
  return (name) => patterns.some((pattern) => matches(name, pattern))
}

/** Joins the first few names. */
export function listed(names: readonly string[], limit = 5): string {
  const more = names.length > limit ? ` and ${names.length - limit} more` : ''
  return `${names.slice(0, limit).join(', ')}${more}`
}
