/**
 * DNS resolution for outgoing connections.
 *
 * The system resolver (getaddrinfo) honors the hosts file and other local configuration. But a DNS
 * server can take ten seconds to respond for a stopped container, and the lookup occupies one of
 * the few threads that file I/O also needs. So only one system lookup per name is in flight at a
 * time. If it is slow, a DNS server is also queried directly, without a thread, in case the host is
 * back. Until either responds, the last known addresses are used.
 */
import dns, { type LookupAddress } from 'node:dns'
import { isIP, type LookupFunction } from 'node:net'
import type { Clock } from '../clock.ts'
import { realClock } from './clock.ts'
import { systemText } from './system-text.ts'

export type { LookupAddress } from 'node:dns'

/** A hosts file or a nearby DNS server responds within this time. */
const WAIT_LIMIT_MS = 250
/** Less than the second after which a link to a peer gives up an attempt. */
const OVERDUE_MS = 600
const SERVER_TIMEOUT_MS = 1000

export interface Directory {
  /** Rejects with ENOTFOUND if the name definitely does not exist. */
  lookup(host: string): Promise<LookupAddress[]>
}

/** A system lookup in flight, which all callers share. */
interface Query {
  readonly startMs: number
  /** Settles with the first addresses that either resolver finds, or with the system's error. */
  readonly result: Promise<LookupAddress[]>
  /** Like `result`, but rejects with EAI_AGAIN once the lookup is overdue. */
  readonly timely: Promise<LookupAddress[]>
  /** Queries a DNS server again, if the lookup is slow and the previous query has ended. */
  retry(): void
}

export class Names implements Directory {
  readonly #system: Directory
  readonly #server: Directory
  readonly #clock: Clock
  readonly #queries = new Map<string, Query>()
  readonly #known = new Map<string, LookupAddress[]>()

  constructor(
    system: Directory = systemDirectory,
    server: Directory = nameServer,
    clock: Clock = realClock,
  ) {
    this.#system = system
    this.#server = server
    this.#clock = clock
  }

  /**
   * Resolves with all addresses of a host, best first. The name may point to another service by
   * now, so the known addresses are used only once the lookup is overdue or has failed. Without
   * any, this waits for the system resolver, and rejects with its error.
   */
  async lookup(host: string): Promise<LookupAddress[]> {
    const family = isIP(host)
    if (family !== 0) return [{ address: host, family }]
    const { timely, result } = this.#query(host)
    await timely.catch(() => {})
    return this.#known.get(host) ?? result
  }

  /**
   * Resolves the name of a peer, whose link checks whom it has reached and soon tries again. Known
   * addresses are returned immediately, and an overdue lookup of a new name rejects with EAI_AGAIN.
   * Either way, the lookup continues for the next attempt.
   */
  async lookupPeer(host: string): Promise<LookupAddress[]> {
    if (isIP(host) !== 0) return this.lookup(host)
    const { timely } = this.#query(host)
    return this.#known.get(host) ?? timely
  }

  readonly forSocket: LookupFunction = socketLookup((host) => this.lookup(host))
  readonly forPeerSocket: LookupFunction = socketLookup((host) => this.lookupPeer(host))

  get isIdle(): boolean {
    return this.#queries.size === 0
  }

  /** Whether an overdue lookup occupies a thread of the pool. */
  get isHung(): boolean {
    const nowMs = this.#clock.monotonicMs()
    return this.#queries.values().some(({ startMs }) => nowMs - startMs > OVERDUE_MS)
  }

  #query(host: string): Query {
    const query = this.#queries.getOrInsertComputed(host, () => this.#start(host))
    query.retry()
    return query
  }

  #start(host: string): Query {
    const result = Promise.withResolvers<LookupAddress[]>()
    const overdue = Promise.withResolvers<never>()
    const found = (addresses: LookupAddress[]) => {
      this.#known.set(host, addresses)
      result.resolve(addresses)
    }
    let isSlow = false
    let direct: Promise<void> | undefined
    const askServer = () => {
      isSlow = true
      direct ??= this.#server
        .lookup(host)
        .then(found, () => {})
        .finally(() => (direct = undefined))
      return direct
    }
    const slowTimer = this.#clock.after(WAIT_LIMIT_MS, () => void askServer())
    const overdueTimer = this.#clock.after(OVERDUE_MS, () => {
      const fields = { code: 'EAI_AGAIN', syscall: 'getaddrinfo' }
      overdue.reject(Object.assign(new Error(`lookup EAI_AGAIN ${host}`), fields))
    })
    const end = () => {
      slowTimer.cancel()
      overdueTimer.cancel()
      this.#queries.delete(host)
    }
    this.#system.lookup(host).then(
      (addresses) => {
        end()
        found(addresses)
      },
      async (error: NodeJS.ErrnoException) => {
        if (error.code === 'ENOTFOUND') this.#known.delete(host)
        else await askServer()
        end()
        result.reject(error)
      },
    )
    const timely = Promise.race([result.promise, overdue.promise])
    timely.catch(() => {})
    const retry = () => void (isSlow && askServer())
    return { startMs: this.#clock.monotonicMs(), result: result.promise, timely, retry }
  }
}

/** Returns a `lookup` function for Node sockets that request all addresses. */
function socketLookup(lookup: Directory['lookup']): LookupFunction {
  return (host, _options, done) => {
    lookup(host).then(
      (addresses) => done(null, addresses),
      (error: NodeJS.ErrnoException) => done(error, []),
    )
  }
}

const systemDirectory: Directory = {
  lookup: (host) => dns.promises.lookup(host, { all: true }),
}

/**
 * Returns the names to query, in order, following the search list in resolv.conf(5). In a
 * Kubernetes pod, a name with few dots is first tried in the cluster's domains.
 */
export function wholeNames(host: string, configuration: string): string[] {
  if (host.endsWith('.')) return [host]
  const lastOf = (expression: RegExp) => [...configuration.matchAll(expression)].at(-1)?.[1]
  const domains =
    lastOf(/^(?:search|domain)\s+(.+)$/gm)
      ?.trim()
      .split(/\s+/) ?? []
  const dotsMin = Number(lastOf(/^options\s.*\bndots:(\d+)/gm) ?? 1)
  const within = domains.map((domain) => `${host}.${domain}`)
  const dots = host.split('.').length - 1
  return dots >= dotsMin ? [host, ...within] : [...within, host]
}

/** Queries DNS servers directly and applies the system's search list, which they do not know. */
export class SearchingDirectory implements Directory {
  readonly #ask: (name: string) => Promise<LookupAddress[]>
  readonly #configuration: () => string

  constructor(ask: (name: string) => Promise<LookupAddress[]>, configuration: () => string) {
    this.#ask = ask
    this.#configuration = configuration
  }

  async lookup(host: string): Promise<LookupAddress[]> {
    let error: unknown
    for (const name of wholeNames(host, this.#configuration())) {
      try {
        return await this.#ask(name)
      } catch (reason) {
        error = reason
        if (!UNKNOWN_NAME.has((reason as NodeJS.ErrnoException).code ?? '')) break
      }
    }
    throw error
  }
}

const UNKNOWN_NAME: ReadonlySet<string> = new Set(['ENOTFOUND', 'ENODATA'])

/** Tries IPv4 first, because a host that listens on only one family more likely uses IPv4. */
function askServer(name: string): Promise<LookupAddress[]> {
  const resolver = new dns.promises.Resolver({ timeout: SERVER_TIMEOUT_MS, tries: 1 })
  const found = (family: number) => (addresses: string[]) =>
    addresses.map((address) => ({ address, family }))
  return resolver.resolve4(name).then(found(4), () => resolver.resolve6(name).then(found(6)))
}

/**
 * Reads resolv.conf, or returns ''. Synchronous, because lookups may be blocking the thread pool.
 */
const systemConfiguration = () => systemText('/etc/resolv.conf') ?? ''

const nameServer = new SearchingDirectory(askServer, systemConfiguration)

export const realNames = new Names()

/**
 * Makes `realNames` the default of all sockets, because `fetch` has no option for that. Otherwise
 * each of its attempts would queue another system lookup, in front of those of all other names.
 * Only a program that owns its process may call this.
 */
export function useNamesByDefault(): void {
  const system = dns.lookup as LookupFunction
  const lookup: LookupFunction = (host, options, done) =>
    (options?.all && !options.family ? realNames.forSocket : system)(host, options, done)
  Object.assign(dns, { lookup })
}
