/**
 * The file system interface. Paths use '/' and are absolute or relative to the working directory.
 *
 * Once `sync` resolves, the bytes written to the file before the call survive a power failure. Once
 * `syncDirectory` resolves, so do the earlier creations, renames and removals in that directory.
 * Nothing else is guaranteed: unsynced bytes may be lost, kept or torn in any order, and a new file
 * may disappear if its directory was not fsynced.
 *
 * Synchronous calls touch only the page cache and are fast. Calls that may block return a promise
 * and run on the thread pool, through a bounded queue. Every failure is a `StorageError`.
 */

export interface DiskFile {
  readonly path: string
  /** Returns the size in bytes. It is cached, so this makes no system call. */
  size(): number
  /**
   * Reads up to `length` bytes and returns the count, which is smaller only at the end of the file.
   */
  read(target: Uint8Array, targetStart: number, length: number, position: number): number
  /** Like `read`, but on the thread pool, for data that is probably not in the page cache. */
  readAsync(
    target: Uint8Array,
    targetStart: number,
    length: number,
    position: number,
  ): Promise<number>
  /** Writes all of `source[start, end)` at `position`, or throws. Short writes are continued. */
  write(source: Uint8Array, start: number, end: number, position: number): void
  /**
   * Runs fdatasync on the thread pool. Never retry after a failure, because the kernel may have
   * dropped the dirty pages.
   */
  sync(): Promise<void>
  /** Truncates the file, or extends it with zeros, on the thread pool. */
  truncate(size: number): Promise<void>
  /**
   * Whether `path` still names this file, and the file has at least `sizeBytes`. An open file can
   * be written and fsynced after it was removed or replaced, but the next process will not find it.
   */
  isAtPath(sizeBytes: number): boolean
  /** Closes the file. Idempotent. No other call may be in flight or follow. */
  close(): void
  /**
   * Closes the file and ignores a failure, which would otherwise wrap a pending StorageError in a
   * SuppressedError. Use `using` only in a block that syncs whatever it writes.
   */
  [Symbol.dispose](): void
}

export interface DiskEntry {
  readonly name: string
  readonly isDirectory: boolean
}

export interface DiskSpace {
  readonly sizeBytes: number
  readonly freeBytes: number
  /** Set if this process may also use the blocks that the file system reserves for root. */
  readonly writableBytes?: number
}

export interface RemovalOptions {
  /**
   * Frees the space in steps, which delays other I/O less. A process that has the file open sees it
   * shrink. A file that has another hard link is left intact.
   */
  readonly isGradual: boolean
}

/** A directory lock, which is held until it is released or the process exits. */
export interface DiskLock {
  release(): void
}

export interface Disk {
  /**
   * Opens a file. With 'read' it must exist. With 'write' it is opened for reading and writing, and
   * created if it is missing. With 'new' it must not exist.
   */
  open(path: string, mode: 'read' | 'write' | 'new'): DiskFile
  exists(path: string): boolean
  /** Returns the absolute path without symbolic links. A disk that has no links omits this. */
  realPath?(path: string): string
  /** Returns the size in bytes. Throws ENOENT if the file is missing. */
  sizeOf(path: string): number
  /** Returns the modification time in milliseconds since 1970. */
  modifiedMs(path: string): number
  /** Lists the entries sorted by name, so that runs are reproducible. */
  list(directory: string): DiskEntry[]
  /** Like `list`, but on the thread pool and in any order. A log may have 100,000 files. */
  listAsync(directory: string): Promise<DiskEntry[]>
  /** Creates a directory and any missing parents. Succeeds if it already exists. */
  makeDirectory(path: string): void
  /** Replaces `to` atomically when it is a file. */
  rename(from: string, to: string): void
  /** Unlinks a file on the thread pool (a large one blocks for tens of ms). */
  remove(path: string, options?: RemovalOptions): Promise<void>
  /** Removes a directory recursively, on the thread pool. Succeeds if it does not exist. */
  removeDirectory(path: string): Promise<void>
  syncDirectory(path: string): Promise<void>
  space(path: string): Promise<DiskSpace>
  /**
   * Acquires the lock file at `path`, and closes `directory` to other users. By default, that is
   * the file's own directory. Returns undefined if another live process holds the lock.
   */
  lock(path: string, directory?: string): DiskLock | undefined
  /** Reads a small file completely. Throws ENOENT if it is missing. */
  readFile(path: string): Buffer
  /**
   * Fills `target` from `position` on, and returns the count, which is smaller only at the end of
   * the file. Reads what the device holds, after writing back any dirty pages of the range. Uses
   * the page cache only where the platform or the file system has no direct I/O.
   */
  readFromDevice(path: string, target: Uint8Array, position: number): Promise<number>
  /**
   * Atomically replaces a small file: writes and fsyncs `path.tmp`, renames it to `path`, and
   * fsyncs the directory.
   */
  replaceFile(path: string, content: Uint8Array): Promise<void>
}
