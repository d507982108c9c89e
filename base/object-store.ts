/**
 * The interface to an object store: an S3-compatible service or a mounted directory. An operation
 * is attempted once, and ends in a bounded time. A put that fails may still take effect.
 */

export interface DirectoryLocation {
  readonly kind: 'directory'
  readonly root: string
}

export interface S3Location {
  readonly kind: 's3'
  readonly bucket: string
  /** If undefined, the region is taken from the environment. */
  readonly region: string | undefined
  /** If undefined, the service is the one that the environment names, or else AWS. */
  readonly endpoint: string | undefined
  /** If undefined, it depends on the endpoint and on the name of the bucket. */
  readonly isPathStyle: boolean | undefined
  readonly accessKeyId: string | undefined
  readonly secretAccessKey: string | undefined
  readonly credentialsFile: string | undefined
  /** Whether EC2's metadata service may be asked for credentials. */
  readonly usesInstanceProfile?: boolean
  /** If undefined, objects are encrypted as the bucket's default says. */
  readonly kmsKeyId?: string | undefined
}

export type StoreLocation = DirectoryLocation | S3Location

export interface ByteRange {
  readonly position: number
  readonly sizeBytes: number
}

export interface ObjectPage {
  /** The keys of a directory are adjacent, also across pages. */
  readonly keys: readonly string[]
  /** The size of each object, if it was asked for and is known. An archived object has size 0. */
  readonly sizes?: ReadonlyMap<string, number>
  /** The token for the next page, or undefined on the last one. */
  readonly next: string | undefined
}

/** Every method rejects only with ObjectStoreError. */
export interface ObjectStore {
  /** Names the store in messages. It contains no credentials. */
  readonly name: string
  /**
   * Stores the object atomically and durably, and verifies all of its bytes. They must not change
   * until this settles. A put that takes effect after it has failed never stores what the caller
   * has written to them since.
   */
  put(key: string, bytes: Buffer): Promise<void>
  /** The caller owns the result. It is shorter than `range` if the object ends earlier. */
  get(key: string, range?: ByteRange): Promise<Buffer>
  /** Lists all keys below `prefix`, which ends with a slash. */
  list(prefix: string, token?: string, withSizes?: boolean): Promise<ObjectPage>
  /** Succeeds if the object does not exist. */
  delete(key: string): Promise<void>
  /** Ends the operations in flight. */
  close(): void
}

export type ObjectStoreCode =
  /** The store works, and does not have the object. */
  | 'missing'
  /** The object does not match its checksum. */
  | 'corrupt'
  /** The store works, but does not return this object, which may be archived or forbidden. */
  | 'unreadable'
  /** The store did not respond, or asked for a retry. */
  | 'unavailable'
  /** The store asked for fewer requests, which it may do for the keys of one prefix only. */
  | 'throttled'
  /** The store rejected the request, which says nothing about the object. */
  | 'rejected'

export class ObjectStoreError extends Error {
  override readonly name = 'ObjectStoreError'
  readonly code: ObjectStoreCode

  constructor(code: ObjectStoreCode, message: string, options?: { cause?: unknown }) {
    super(message, options)
    this.code = code
  }
}

export const isMissing = (error: unknown): boolean =>
  error instanceof ObjectStoreError && error.code === 'missing'

/** Whether an object is missing or corrupt. */
export const isDamage = (error: unknown): error is ObjectStoreError =>
  error instanceof ObjectStoreError && (error.code === 'missing' || error.code === 'corrupt')

/** Whether the error concerns one object, rather than the whole store. */
export const isObjectError = (error: unknown): error is ObjectStoreError =>
  isDamage(error) || (error instanceof ObjectStoreError && error.code === 'unreadable')

export const missingObject = (store: string, key: string): ObjectStoreError =>
  new ObjectStoreError('missing', `Object ${key} is missing from ${store}`)
