/**
 * Error classes for I/O failures and user mistakes. Expected outcomes are returned as values
 * instead. After a `StorageError`, writes to the file that it names can no longer be trusted.
 */

export type StorageCode =
  | 'EIO' // the device failed
  | 'ENOSPC' // the device is full, or a disk quota is exceeded (EDQUOT)
  | 'EROFS'
  | 'EACCES'
  | 'ENOENT'
  | 'EEXIST'
  | 'EMFILE' // the process or the system (ENFILE) is out of file descriptors
  | 'ENOTEMPTY'
  | 'ENOTDIR'
  | 'EISDIR'
  | 'ENAMETOOLONG'
  | 'UNKNOWN'

/** The calls to a disk. Code may depend on these, whereas their wording is only for messages. */
export type StorageOperation =
  | ('open' | 'close' | 'read' | 'write' | 'truncate' | 'sync' | 'lock' | 'unlock')
  | ('stat' | 'resolve' | 'list' | 'rename' | 'remove' | `${'make' | 'remove' | 'sync'}Directory`)

const WORDING: Partial<Record<StorageOperation, string>> = {
  makeDirectory: 'create directory',
  removeDirectory: 'remove directory',
  syncDirectory: 'sync directory',
}

export class StorageError extends Error {
  override readonly name = 'StorageError'
  readonly code: StorageCode
  readonly path: string
  /** Undefined if the failure is not that of a single call. */
  readonly operation: StorageOperation | undefined
  /** See `rethrowAsScratch`. */
  isScratch = false
  /** `options.reason` is a human-readable description that replaces the code in the message. */
  constructor(
    code: StorageCode,
    path: string,
    action: StorageOperation | { readonly text: string },
    options?: { readonly cause?: unknown; readonly reason?: string },
  ) {
    const text = typeof action === 'string' ? (WORDING[action] ?? action) : action.text
    super(`${text} ${path}: ${options?.reason ?? code}`, options)
    this.code = code
    this.path = path
    this.operation = typeof action === 'string' ? action : undefined
  }
}

/** Declares that a failed fsync has lost nothing, because a retry writes the whole file again. */
export function rethrowAsScratch(error: unknown): never {
  if (error instanceof StorageError) error.isScratch = true
  throw error
}

/**
 * Returns true if the operation lacked disk space or a file descriptor and may be repeated later.
 * An fsync that reports ENOSPC does not qualify, because the kernel may have dropped the dirty
 * pages, unless it is that of a scratch file.
 */
export function isShortage(error: unknown): error is StorageError & { code: 'ENOSPC' | 'EMFILE' } {
  if (!(error instanceof StorageError)) return false
  if (error.code === 'EMFILE') return true
  const isSync = error.operation === 'sync' || error.operation === 'syncDirectory'
  return error.code === 'ENOSPC' && (!isSync || error.isScratch)
}

/**
 * Returns true if a read failed on the data itself, as it does on a bad sector or on a checksum
 * error of the file system. Those have several codes, such as EIO, EBADMSG and EUCLEAN.
 */
export function isUnreadable(error: unknown): error is StorageError {
  return isDamage(error) && error.operation === 'read'
}

/** Like `isUnreadable`, but for any operation. A corrupt inode makes `open` and `list` fail. */
export function isDamage(error: unknown): error is StorageError {
  return error instanceof StorageError && (error.code === 'EIO' || error.code === 'UNKNOWN')
}

/** Names the resource that ran out, for log messages. */
export function shortageOf(error: StorageError): 'disk space' | 'file descriptors' {
  return error.code === 'EMFILE' ? 'file descriptors' : 'disk space'
}

/** Data on disk has a bad checksum or format. Such data is always reported and never served. */
export class CorruptionError extends Error {
  override readonly name = 'CorruptionError'
  readonly path: string
  constructor(path: string, message: string, options?: { cause?: unknown }) {
    super(`${path}: ${message}`, options)
    this.path = path
  }
}

export type UserErrorCode =
  | 'invalid' // an argument, an option or a definition is wrong
  | 'closed' // the client or the queue has been closed
  | 'unreachable' // no broker responds at the given addresses
  | 'tls' // the TLS handshake failed
  | 'denied' // authentication failed
  | 'unauthorized' // an ACL is missing
  | 'unsupported' // the brokers lack a feature
  | 'missing' // a topic or another resource does not exist
  | 'conflict' // the state of the cluster or of another process does not allow the operation
  | 'oversized' // a record exceeds a size limit
  | 'timeout'

/** A mistake by the user, with a message that says what to change. The exit code is 1 or 2. */
export class UserError extends Error {
  override readonly name = 'UserError'
  readonly exitCode: number
  readonly code: UserErrorCode
  constructor(message: string, exitCode = 1, options?: { cause?: unknown; code?: UserErrorCode }) {
    super(message, options)
    this.code = options?.code ?? 'invalid'
    this.exitCode = exitCode
  }
}

export class LockedDirectoryError extends UserError {
  readonly path: string
  constructor(path: string) {
    super(`${path} is in use by another node: stop that node, or change log.dirs`)
    this.path = path
  }
}

/** This client's own check has rejected the certificate of a server. */
export class ServerIdentityError extends Error {}

/**
 * Like `instanceof Error`, but also true for an error from another V8 context. Jest runs code in a
 * context of its own, where errors from Node's built-in modules are not instances of `Error`.
 */
export function isError(value: unknown): value is Error {
  return value instanceof Error || Object.prototype.toString.call(value) === '[object Error]'
}

/** Returns the message of an error, or any other thrown value as a string. Never throws. */
export function messageOf(error: unknown): string {
  const message: unknown = isError(error) ? error.message : error
  try {
    const { toString: print = Object.prototype.toString } = Object(message) as object
    const isPlain = message != null && print === Object.prototype.toString
    return isPlain ? JSON.stringify(message) : String(message)
  } catch {
    return Object.prototype.toString.call(message)
  }
}

/** Like `messageOf`, but with the stack trace, for errors that indicate a bug. */
export function stackOf(error: unknown): string {
  return isError(error) ? (error.stack ?? error.message) : String(error)
}
