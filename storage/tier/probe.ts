/** The counters of tiered storage, which `node/metrics/` reads. */

export type StoreOperation = 'put' | 'get' | 'list' | 'delete'

export class TierProbe {
  readonly requests: Record<StoreOperation, number> = { put: 0, get: 0, list: 0, delete: 0 }
  /** Requests that failed, apart from those for an object that does not exist. */
  readonly errors: Record<StoreOperation, number> = { put: 0, get: 0, list: 0, delete: 0 }
  writtenBytes = 0
  readBytes = 0
}
