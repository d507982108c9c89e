/** Objects in the store are immutable, so a backup's summary is completed whenever it is read. */

/** The backups of release 0.2.0 lack the optional fields. */
interface Origin {
  readonly clusterId: string
  readonly originId?: string
  readonly isComplete?: boolean
  readonly isContested?: boolean
}

/**
 * Release 0.2.0 always named its directory after the cluster ID. It also recorded neither `stamp`
 * nor the catalog's `writers`, which have no substitute: the history of such a backup is unknown.
 */
export function completeSummary<T extends Origin>(stored: T): T & Required<Origin> {
  const { clusterId, originId = clusterId, isComplete = true, isContested = false } = stored
  return { ...stored, originId, isComplete, isContested }
}

interface StoredCatalog {
  readonly isSecured?: boolean
  /** Release 0.8.0 listed the clients that could read each topic without an ACL. */
  readonly topics: readonly (object & { readonly audiences?: readonly string[] })[]
}

/** Whether a catalog shows that its cluster was secured. `types` are those of its records. */
export function wasSecured(
  { isSecured, topics }: StoredCatalog,
  types: readonly string[],
): boolean {
  if (isSecured !== undefined) return isSecured
  if (types.includes('AccessControlEntryRecord')) return true
  // An open cluster can have users, so they count only if nothing better is known.
  const hasUsers = types.includes('UserScramCredentialRecord')
  return topics.some(({ audiences }) => (audiences ? !audiences.includes('users') : hasUsers))
}
