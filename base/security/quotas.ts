/**
 * Quota entities and lookup. As in Kafka, each quota is resolved separately to the most specific of
 * eight entity levels, and that level determines which clients share it.
 */
import { isIP, SocketAddress } from 'node:net'

export type QuotaName =
  | 'producer_byte_rate'
  | 'consumer_byte_rate'
  | 'request_percentage'
  | 'controller_mutation_rate'
  | 'connection_creation_rate'

/** A null field is the default entity of that type. An absent field is not part of the entity. */
export interface QuotaEntity {
  readonly user?: string | null
  readonly 'client-id'?: string | null
  readonly ip?: string | null
}

/** The per-second limits of one entity, by quota name. */
export type Limits = ReadonlyMap<string, number>

export const isEntityType = (type: string): type is keyof QuotaEntity =>
  type === 'user' || type === 'client-id' || type === 'ip'

/** Returns a canonical key for an entity, whatever characters its names contain. */
export const quotaKey = (entity: QuotaEntity): string =>
  JSON.stringify(Object.entries(entity).sort(([one], [other]) => (one < other ? -1 : 1)))

/** The inverse of `quotaKey`. */
export const parseQuotaKey = (key: string): QuotaEntity =>
  Object.fromEntries(JSON.parse(key) as [string, string | null][])

/** The name of a principal such as `User:alice`. */
export const userOf = (principal: string): string => principal.slice(principal.indexOf(':') + 1)

/** Returns the canonical form of an IP address, or undefined if the text is not one. */
export function normalAddress(text: string): string | undefined {
  const family = isIP(text)
  if (family === 4) return text
  if (family === 0 || text.includes('%')) return undefined
  const { address } = new SocketAddress({ address: text, family: 'ipv6' })
  return address.replace(/^::ffff:(?=\d+\.)/, '')
}

/** The limit that applies, and the key of the entity whose clients share it. */
export interface Match {
  readonly perSecond: number
  readonly sharedBy: string
}

/** A lookup table of all quotas in the cluster. */
export class QuotaTable {
  readonly #limits: ReadonlyMap<string, Limits>
  readonly #names = new Set<string>()

  /** Takes the limits of each entity, keyed by `quotaKey`. */
  constructor(quotas: Iterable<readonly [key: string, limits: Limits]>) {
    const limits = new Map<string, Limits>()
    for (const [key, one] of quotas) {
      // The table is rebuilt after every change, so it parses only the keys that it must.
      const { ip } = key.startsWith('[["ip",') && key.includes(':') ? parseQuotaKey(key) : {}
      const address = typeof ip === 'string' ? normalAddress(ip) : undefined
      limits.set(address === undefined ? key : quotaKey({ ip: address }), one)
      for (const name of one.keys()) this.#names.add(name)
    }
    this.#limits = limits
  }

  /** Returns true if any entity has this quota. */
  has(name: QuotaName): boolean {
    return this.#names.has(name)
  }

  /** Resolves a client's quota. If `clientId` is '', only user quotas apply. */
  ofClient(name: QuotaName, user: string, clientId: string): Match | undefined {
    if (!this.has(name)) return undefined
    const both = { user, 'client-id': clientId }
    const candidates: readonly (readonly [QuotaEntity, sharedBy: QuotaEntity])[] = [
      [both, both],
      [{ user, 'client-id': null }, both],
      [{ user }, { user }],
      [{ user: null, 'client-id': clientId }, both],
      [{ user: null, 'client-id': null }, both],
      [{ user: null }, { user }],
      [{ 'client-id': clientId }, { 'client-id': clientId }],
      [{ 'client-id': null }, { 'client-id': clientId }],
    ]
    for (const [entity, sharedBy] of candidates) {
      if (clientId === '' && 'client-id' in entity) continue
      const perSecond = this.#limits.get(quotaKey(entity))?.get(name)
      if (perSecond !== undefined) return { perSecond, sharedBy: quotaKey(sharedBy) }
    }
    return undefined
  }

  /** Resolves the connection creation rate quota of an IP address. */
  ofAddress(ip: string): Match | undefined {
    const name = 'connection_creation_rate'
    if (!this.has(name)) return undefined
    for (const entity of [{ ip }, { ip: null }]) {
      const perSecond = this.#limits.get(quotaKey(entity))?.get(name)
      if (perSecond !== undefined) return { perSecond, sharedBy: quotaKey({ ip }) }
    }
    return undefined
  }
}
