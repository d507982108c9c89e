/**
 * A simulated disk with power failures and fault injection. It gives only the guarantees of
 * `base/disk.ts`: unsynced data and directory entries are kept, dropped or torn, depending on the
 * seed.
 *
 * With a scheduler, asynchronous calls take virtual time. Without one, they complete before the
 * next turn. `killProcess` and `powerLoss` release all locks and invalidate all handles, and the
 * calls in flight never settle.
 */
import { assert } from '../assert.ts'
import type { Disk, DiskEntry, DiskFile, DiskLock, DiskSpace } from '../disk.ts'
import {
  rethrowAsScratch,
  type StorageCode,
  StorageError,
  type StorageOperation,
} from '../errors.ts'
import { SIM_EPOCH_MS } from './clock.ts'
import type { SimInode } from './disk-file.ts'
import { SimDirectory, type SimNode, SimTree } from './disk-tree.ts'
import type { SimRandom } from './random.ts'
import type { Scheduler } from './scheduler.ts'

const DISK_BYTES = 2 ** 40

export type DiskOperation =
  | 'open'
  | 'read'
  | 'write'
  | 'sync'
  | 'truncate'
  | 'list'
  | 'makeDirectory'
  | 'rename'
  | 'remove'
  | 'syncDirectory'
  | 'lock'

/** The scheduler labels for the completion events of asynchronous calls. */
const LABELS: Readonly<Record<DiskOperation, string>> = {
  open: 'disk open',
  read: 'disk read',
  write: 'disk write',
  sync: 'disk sync',
  truncate: 'disk truncate',
  list: 'disk list',
  makeDirectory: 'disk makeDirectory',
  rename: 'disk rename',
  remove: 'disk remove',
  syncDirectory: 'disk syncDirectory',
  lock: 'disk lock',
}

export interface SimDiskOptions {
  readonly random: SimRandom
  readonly scheduler?: Scheduler
  /** The latency of an asynchronous call in microseconds. Used only with a scheduler. */
  readonly latencyUs?: (operation: DiskOperation, random: SimRandom) => number
  /** The clock for modification times. */
  readonly nowMs?: () => number
  /** Makes names case-insensitive, as on macOS and Windows. */
  readonly ignoresCase?: boolean
}

export class SimDisk implements Disk {
  /**
   * Called before each operation, which fails if a code is returned. The hook may also throw, to
   * simulate a power failure at exactly that point.
   */
  fault: (operation: DiskOperation, path: string) => StorageCode | undefined = () => undefined
  /** The limit on the total size of all files. Writes beyond it fail with ENOSPC. */
  quotaBytes = DISK_BYTES
  /** Makes overwriting need free space too, as on btrfs and ZFS. */
  isCopyOnWrite = false
  latencyUs: (operation: DiskOperation, random: SimRandom) => number
  /** Delivers the result of an asynchronous call to its process, later if the process is frozen. */
  tell: (settle: () => void) => void = (settle) => settle()
  /** Whether a test has changed stored bytes, or made an operation fail with an I/O error. */
  wasDamaged = false
  writeCount = 0
  syncCount = 0
  readonly #random: SimRandom
  readonly #scheduler: Scheduler | undefined
  readonly #nowMs: () => number
  readonly #ignoresCase: boolean
  #tree: SimTree
  readonly #locks = new Set<SimNode>()
  readonly #openPaths = new Map<SimFile, string>()
  #generation = 0
  /** While the device hangs, the completions of the fsyncs that wait for it. */
  #hung: (() => void)[] | undefined

  constructor(options: SimDiskOptions) {
    this.#random = options.random
    this.#scheduler = options.scheduler
    this.latencyUs = options.latencyUs ?? typicalLatencyUs
    this.#nowMs = options.nowMs ?? (() => SIM_EPOCH_MS)
    this.#ignoresCase = options.ignoresCase ?? false
    this.#tree = new SimTree(this.#ignoresCase)
  }

  open(path: string, mode: 'read' | 'write' | 'new'): DiskFile {
    this.#check('open', path)
    const existing = this.#tree.find(path)
    if (existing !== undefined && mode === 'new') throw new StorageError('EEXIST', path, 'open')
    const inode =
      existing === undefined && mode !== 'read'
        ? this.#tree.createFile(path, this.#nowMs())
        : this.#tree.file(path, 'open')
    const file = new SimFile(this, path, inode, mode !== 'read')
    this.#openPaths.set(file, path)
    return file
  }

  /** Returns the files that the running process has open, in the order of opening. */
  openPaths(): string[] {
    return [...this.#openPaths.values()]
  }

  /** Forgets any files that leftover callbacks of the previous process opened after it exited. */
  beginProcess(): void {
    this.#openPaths.clear()
  }

  /** Called by `SimFile` when it is closed. */
  closed(file: SimFile): void {
    this.#openPaths.delete(file)
  }

  exists(path: string): boolean {
    return this.#tree.find(path) !== undefined
  }

  sizeOf(path: string): number {
    return this.#tree.file(path, 'stat').size
  }

  modifiedMs(path: string): number {
    return this.#tree.file(path, 'stat').modifiedMs
  }

  list(directory: string): DiskEntry[] {
    this.#check('list', directory)
    const { entries } = this.#tree.directory(directory, 'list')
    return [...entries.keys()].sort().map((name) => {
      return { name, isDirectory: entries.get(name) instanceof SimDirectory }
    })
  }

  async listAsync(directory: string): Promise<DiskEntry[]> {
    return this.list(directory).reverse()
  }

  makeDirectory(path: string): void {
    this.#check('makeDirectory', path)
    this.#tree.makeDirectory(path)
  }

  rename(from: string, to: string): void {
    this.#check('rename', from)
    this.#tree.rename(from, to)
  }

  remove(path: string): Promise<void> {
    return this.later('remove', path, () => {
      this.#tree.file(path, 'remove')
      this.#tree.remove(path)
    })
  }

  removeDirectory(path: string): Promise<void> {
    return this.later('remove', path, () => {
      if (this.exists(path)) this.#removeAll(path)
    })
  }

  syncDirectory(path: string): Promise<void> {
    let covered: ReturnType<SimTree['beginSync']> | undefined
    const directory = this.#tree.find(path)
    if (directory instanceof SimDirectory) covered = this.#tree.beginSync(directory)
    return this.later('syncDirectory', path, () => {
      if (covered === undefined) throw new StorageError('ENOENT', path, 'syncDirectory')
      this.#tree.completeSync(covered)
    })
  }

  async space(_path: string): Promise<DiskSpace> {
    const freeBytes = Math.max(0, this.quotaBytes - this.usedBytes())
    return { sizeBytes: this.quotaBytes, freeBytes }
  }

  lock(path: string): DiskLock | undefined {
    this.#check('lock', path)
    const inode = this.#tree.find(path) ?? this.#tree.createFile(path, this.#nowMs())
    if (this.#locks.has(inode)) return undefined
    this.#locks.add(inode)
    return {
      release: () => {
        if (this.#locks.delete(inode)) this.#tree.remove(path)
      },
    }
  }

  readFile(path: string): Buffer {
    this.#check('read', path)
    const inode = this.#tree.file(path, 'read')
    if (!inode.isReadable(0, inode.size)) throw new StorageError('EIO', path, 'read')
    return this.peek(path)
  }

  /** Like `readFile`, but without any injected error. Used by checkers. */
  peek(path: string): Buffer {
    const inode = this.#tree.file(path, 'read')
    const content = Buffer.alloc(inode.size)
    inode.read(content, 0, content.length, 0)
    return content
  }

  async readFromDevice(path: string, target: Uint8Array, position: number): Promise<number> {
    const file = this.open(path, 'read')
    const inode = this.#tree.file(path, 'read')
    const count = await file
      .readAsync(target, 0, target.length, position)
      .finally(() => file.close())
    if (!inode.isReadable(position, count, true)) throw new StorageError('EIO', path, 'read')
    inode.revealFailedSyncs(target.subarray(0, count), position)
    return count
  }

  async replaceFile(path: string, content: Uint8Array): Promise<void> {
    const temporary = `${path}.tmp`
    if (this.exists(temporary)) this.#tree.remove(temporary)
    {
      using file = this.open(temporary, 'new')
      file.write(content, 0, content.length, 0)
      await file.sync().catch(rethrowAsScratch)
    }
    this.rename(temporary, path)
    const slash = path.lastIndexOf('/')
    await this.syncDirectory(slash < 0 ? '' : path.slice(0, slash))
  }

  /** Simulates a process crash. The page cache survives, so no data is lost. */
  killProcess(): void {
    this.#generation++
    this.#locks.clear()
    this.#openPaths.clear()
  }

  /** The machine loses power: see `SimInode.powerLoss` and `SimTree.powerLoss` for what remains. */
  powerLoss(random: SimRandom = this.#random): void {
    this.killProcess()
    this.#tree.powerLoss(random)
    for (const inode of this.#tree.files()) inode.powerLoss(random)
  }

  /** Replaces the disk with an empty one. */
  wipe(): void {
    this.killProcess()
    this.#tree = new SimTree(this.#ignoresCase)
  }

  /** Returns a copy of a file or directory for `replace`, or undefined if it does not exist. */
  copy(path: string): SimNode | undefined {
    return this.#tree.copy(path)
  }

  /** Durably replaces `path` with a copy, or removes it if `copy` is undefined. */
  replace(path: string, copy: SimNode | undefined): void {
    this.wasDamaged = true
    this.#tree.replace(path, copy)
  }

  /** Durably truncates a file. */
  shorten(path: string, size: number): void {
    this.wasDamaged = true
    this.#tree.file(path, 'truncate').shorten(size)
  }

  /** Flips one bit, both on the device and in the cache. */
  flip(path: string, position: number, bit = this.#random.below(8)): void {
    this.wasDamaged = true
    const inode = this.#tree.file(path, 'write')
    const byte = new Uint8Array(1)
    assert(inode.read(byte, 0, 1, position) === 1, 'the position is within the file')
    byte[0]! ^= 1 << bit
    inode.corrupt(position, byte)
  }

  /**
   * Makes reads of a range fail with EIO until it is overwritten. With `isCached`, only reads from
   * the device fail until the next power loss.
   */
  breakSectors(path: string, position: number, length: number, isCached = false): void {
    this.wasDamaged = true
    const inode = this.#tree.file(path, 'write')
    inode.badRanges.push({ from: position, to: Math.min(position + length, inode.size), isCached })
  }

  names(path: string, inode: SimInode): boolean {
    return this.#tree.find(path) === inode
  }

  /** Ends the read errors that `breakSectors` has caused in a file. */
  restoreSectors(path: string): void {
    this.#tree.file(path, 'write').badRanges = []
  }

  /** Overwrites bytes, both on the device and in the cache. */
  corrupt(path: string, position: number, bytes: Uint8Array): void {
    this.wasDamaged = true
    this.#tree.file(path, 'write').corrupt(position, bytes)
  }

  /**
   * Returns the contents of a file that are certain to survive a power failure. Used by checkers.
   */
  durableContent(path: string): Buffer {
    return this.#tree.file(path, 'read').readDurable()
  }

  /**
   * Returns a token that changes with `durableContent`, or undefined if the file does not exist.
   */
  durableMark(path: string): object | undefined {
    const node = this.#tree.find(path)
    return node instanceof SimDirectory ? undefined : node?.durableMark
  }

  /** Increases whenever the process dies, so that `SimFile` can detect stale handles. */
  get generation(): number {
    return this.#generation
  }

  faultOf(operation: DiskOperation, path: string): StorageCode | undefined {
    const code = this.fault(operation, path)
    this.wasDamaged ||= code === 'EIO'
    return code
  }

  /** Returns how many bytes of a `SimFile` write succeed, and the error code if it then fails. */
  admitWrite(inode: SimInode, length: number, position: number, path: string) {
    const growth = this.isCopyOnWrite ? length : position + length - inode.size
    let code = this.faultOf('write', path)
    let allowed = code === undefined ? length : this.#random.below(length + 1)
    if (growth > 0 && this.quotaBytes < DISK_BYTES) {
      const free = this.quotaBytes - this.usedBytes()
      if (growth > free) {
        allowed = Math.min(allowed, Math.max(0, length - growth + Math.max(0, free)))
        code ??= 'ENOSPC'
      }
    }
    this.writeCount++
    inode.modifiedMs = this.#nowMs()
    this.#scheduler?.note('disk write', position + length)
    return { code, allowed }
  }

  /** Simulates a call on the thread pool. It never settles if the process dies first. */
  later<T>(
    operation: DiskOperation,
    path: string,
    run: () => T,
    fail: () => void = () => {},
  ): Promise<T> {
    const code = this.faultOf(operation, path)
    const generation = this.#generation
    return new Promise((resolve, reject) => {
      const finish = () => {
        if (generation !== this.#generation) return
        try {
          if (code === undefined) {
            const result = run()
            return this.tell(() => resolve(result))
          }
          fail()
          this.tell(() => reject(new StorageError(code, path, operation)))
        } catch (error) {
          this.tell(() => reject(error))
        }
      }
      if (this.#scheduler === undefined) return queueMicrotask(finish)
      const delayUs = this.latencyUs(operation, this.#random)
      this.#scheduler.after(delayUs, LABELS[operation], () => {
        const isSync = operation === 'sync' || operation === 'syncDirectory'
        if (this.#hung !== undefined && isSync) this.#hung.push(finish)
        else finish()
      })
    })
  }

  /** Keeps all fsyncs from completing until the returned function is called. */
  hang(): () => void {
    this.#hung ??= []
    return () => {
      for (const finish of this.#hung ?? []) this.#scheduler?.after(0, LABELS.sync, finish)
      this.#hung = undefined
    }
  }

  #check(operation: DiskOperation, path: string): void {
    const code = this.faultOf(operation, path)
    if (code !== undefined) throw new StorageError(code, path, operation)
  }

  #removeAll(path: string): void {
    const node = this.#tree.find(path)
    if (node instanceof SimDirectory) {
      for (const name of [...node.entries.keys()]) this.#removeAll(`${path}/${name}`)
    }
    this.#tree.remove(path)
  }

  usedBytes(): number {
    return this.#tree.files().reduce((sum, file) => sum + file.size, 0)
  }
}

class SimFile implements DiskFile {
  readonly path: string
  readonly #disk: SimDisk
  readonly #inode: SimInode
  readonly #isWritable: boolean
  readonly #generation: number
  #isClosed = false

  constructor(disk: SimDisk, path: string, inode: SimInode, isWritable: boolean) {
    this.#disk = disk
    this.path = path
    this.#inode = inode
    this.#isWritable = isWritable
    this.#generation = disk.generation
  }

  size(): number {
    this.#checkOpen('stat')
    return this.#inode.size
  }

  read(target: Uint8Array, targetStart: number, length: number, position: number): number {
    this.#checkOpen('read')
    const code = this.#disk.faultOf('read', this.path)
    if (code !== undefined) throw new StorageError(code, this.path, 'read')
    return this.#read(target, targetStart, length, position)
  }

  async readAsync(
    target: Uint8Array,
    targetStart: number,
    length: number,
    position: number,
  ): Promise<number> {
    this.#checkOpen('read')
    return this.#disk.later('read', this.path, () => {
      return this.#read(target, targetStart, length, position)
    })
  }

  #read(target: Uint8Array, targetStart: number, length: number, position: number): number {
    if (!this.#inode.isReadable(position, length)) throw new StorageError('EIO', this.path, 'read')
    return this.#inode.read(target, targetStart, length, position)
  }

  write(source: Uint8Array, start: number, end: number, position: number): void {
    assert(0 <= start && start <= end && end <= source.length, 'the range is within the source')
    assert(Number.isSafeInteger(position) && position >= 0)
    this.#checkWritable('write')
    const length = end - start
    if (!this.#inode.isWritable(position, length)) throw new StorageError('EIO', this.path, 'write')
    const { code, allowed } = this.#disk.admitWrite(this.#inode, length, position, this.path)
    this.#inode.write(source, start, start + allowed, position)
    if (code !== undefined) throw new StorageError(code, this.path, 'write')
  }

  async sync(): Promise<void> {
    this.#checkOpen('sync')
    this.#disk.syncCount++
    const inode = this.#inode
    const sync = inode.beginSync()
    return this.#disk.later(
      'sync',
      this.path,
      () => inode.completeSync(sync),
      () => inode.failSync(sync),
    )
  }

  async truncate(size: number): Promise<void> {
    this.#checkWritable('truncate')
    return this.#disk.later('truncate', this.path, () => this.#inode.resize(size))
  }

  isAtPath(sizeBytes: number): boolean {
    this.#checkOpen('stat')
    return this.#disk.names(this.path, this.#inode) && this.#inode.size >= sizeBytes
  }

  close(): void {
    this.#isClosed = true
    this.#disk.closed(this)
  }

  [Symbol.dispose](): void {
    this.close()
  }

  #checkWritable(action: StorageOperation): void {
    this.#checkOpen(action)
    if (!this.#isWritable) throw new StorageError('UNKNOWN', this.path, action)
  }

  #checkOpen(action: StorageOperation): void {
    assert(!this.#isClosed, 'the file is open')
    if (this.#generation === this.#disk.generation) return
    throw new StorageError('EIO', this.path, { text: `${action} by a process that has ended` })
  }
}

/** Latencies measured on a typical machine, where most fsyncs are fast and a few are slow. */
function typicalLatencyUs(operation: DiskOperation, random: SimRandom): number {
  const isSync = operation === 'sync' || operation === 'syncDirectory'
  if (!isSync) return 20 + random.below(80)
  return random.chance(0.02) ? 1000 + random.below(11_000) : 250 + random.below(150)
}
