/**
 * DNS resolution for outgoing connections.
 *
 * The system resolver (getaddrinfo) honors the hosts file and other local configuration. But a DNS
 * server can take ten seconds to respond for a stopped container, and the lookup occupies one of
 * the few threads that file I/O also needs. So only one system lookup per name is in flight at a
 * time. If it is slow, a DNS server is also queried directly, without a thread, in case the host is
 * back. If that fails, the last known addresses are used.
 */
import { promises as dns, type LookupAddress } from 'node:dns'
import { readFileSync } from 'node:fs'
import { isIP, type LookupFunction } from 'node:net'

export type { LookupAddress } from 'node:dns'

/** A hosts file or a nearby DNS server responds within this time. */
const WAIT_LIMIT_MS = 250
const SERVER_TIMEOUT_MS = 1000

export interface Directory {
  /** Rejects with ENOTFOUND if the name definitely does not exist. */
  lookup(host: string): Promise<LookupAddress[]>
}

export class Names implements Directory {
  readonly #system: Directory
  readonly #server: Directory
  readonly #asked = new Map<string, Promise<LookupAddress[]>>()
  readonly #known = new Map<string, LookupAddress[]>()

  constructor(system: Directory = systemDirectory, server: Directory = nameServer) {
    this.#system = system
    this.#server = server
  }

  /**
   * Resolves with all addresses of a host, best first. Rejects with the system resolver's error.
   */
  lookup(host: string): Promise<LookupAddress[]> {
    const family = isIP(host)
    if (family !== 0) return Promise.resolve([{ address: host, family }])
    return new Promise((resolve, reject) => {
      const answered = (addresses: LookupAddress[]) => {
        clearTimeout(timer)
        this.#known.set(host, addresses)
        resolve(addresses)
      }
      let other: Promise<void> | undefined
      const askOther = () => {
        other ??= this.#server.lookup(host).then(answered, () => {
          const known = this.#known.get(host)
          if (known !== undefined) resolve(known)
        })
        return other
      }
      const timer = setTimeout(askOther, WAIT_LIMIT_MS)
      this.#askSystem(host).then(answered, (error: NodeJS.ErrnoException) => {
        clearTimeout(timer)
        if (error.code === 'ENOTFOUND') reject(error)
        else void askOther().then(() => reject(error)) // no effect if already resolved
      })
    })
  }

  /** A `lookup` function for Node sockets that request all addresses. */
  readonly forSocket: LookupFunction = (host, _options, done) => {
    this.lookup(host).then(
      (addresses) => done(null, addresses),
      (error: NodeJS.ErrnoException) => done(error, []),
    )
  }

  #askSystem(host: string): Promise<LookupAddress[]> {
    let response = this.#asked.get(host)
    if (response === undefined) {
      response = this.#system.lookup(host).finally(() => this.#asked.delete(host))
      this.#asked.set(host, response)
    }
    return response
  }
}

const systemDirectory: Directory = {
  lookup: (host) => dns.lookup(host, { all: true }),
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
  const resolver = new dns.Resolver({ timeout: SERVER_TIMEOUT_MS, tries: 1 })
  const found = (family: number) => (addresses: string[]) =>
    addresses.map((address) => ({ address, family }))
  return resolver.resolve4(name).then(found(4), () => resolver.resolve6(name).then(found(6)))
}

/**
 * Reads resolv.conf, or returns ''. Synchronous, because lookups may be blocking the thread pool.
 */
function systemConfiguration(): string {
  try {
    return readFileSync('/etc/resolv.conf', 'utf8')
  } catch {
    return ''
  }
}

const nameServer = new SearchingDirectory(askServer, systemConfiguration)

export const realNames = new Names()
