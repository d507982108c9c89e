/**
 * A simulated machine's disk, backed by a real directory, for the lifetime of one process. Results
 * of thread pool calls re-enter the simulation through `deliver`. Invariant: after `end` is called,
 * nothing is modified and no result is delivered; when it resolves, nothing is open.
 */
import type {
  Disk,
  DiskEntry,
  DiskFile,
  DiskLock,
  DiskSpace,
  RemovalOptions,
} from '../base/disk.ts'

export interface FolderDiskDeps {
  readonly disk: Disk
  /** The absolute path that serves as the machine's '/'. */
  readonly folder: string
  /** Delivers the result of a thread pool call to the simulated process that made it. */
  deliver(settle: () => void): void
}

export class FolderDisk implements Disk {
  readonly #deps: FolderDiskDeps
  readonly #calls = new Set<Promise<unknown>>()
  readonly #files = new Set<DiskFile>()
  readonly #locks = new Set<DiskLock>()
  #hasEnded = false

  constructor(deps: FolderDiskDeps) {
    this.#deps = deps
  }

  /** Closes the files and releases the locks of a process that has ended. */
  async end(): Promise<void> {
    this.#hasEnded = true
    await Promise.allSettled([...this.#calls])
    for (const file of this.#files) file.close()
    for (const lock of this.#locks) lock.release()
    this.#files.clear()
    this.#locks.clear()
  }

  open(path: string, mode: 'read' | 'write' | 'new'): DiskFile {
    const file = this.#deps.disk.open(this.#at(path), mode)
    this.#files.add(file)
    return this.#wrapped(path, file)
  }

  exists(path: string): boolean {
    return this.#deps.disk.exists(this.#at(path))
  }

  sizeOf(path: string): number {
    return this.#deps.disk.sizeOf(this.#at(path))
  }

  modifiedMs(path: string): number {
    return this.#deps.disk.modifiedMs(this.#at(path))
  }

  list(directory: string): DiskEntry[] {
    return this.#deps.disk.list(this.#at(directory))
  }

  listAsync(directory: string): Promise<DiskEntry[]> {
    return this.#deps.disk.listAsync(this.#at(directory))
  }

  makeDirectory(path: string): void {
    if (!this.#hasEnded) this.#deps.disk.makeDirectory(this.#at(path))
  }

  rename(from: string, to: string): void {
    if (!this.#hasEnded) this.#deps.disk.rename(this.#at(from), this.#at(to))
  }

  remove(path: string, options?: RemovalOptions): Promise<void> {
    return this.#call(() => this.#deps.disk.remove(this.#at(path), options))
  }

  removeDirectory(path: string): Promise<void> {
    return this.#call(() => this.#deps.disk.removeDirectory(this.#at(path)))
  }

  syncDirectory(path: string): Promise<void> {
    return this.#call(() => this.#deps.disk.syncDirectory(this.#at(path)))
  }

  space(path: string): Promise<DiskSpace> {
    return this.#call(() => this.#deps.disk.space(this.#at(path)))
  }

  lock(path: string): DiskLock | undefined {
    const lock = this.#deps.disk.lock(this.#at(path))
    if (lock === undefined) return undefined
    this.#locks.add(lock)
    return {
      release: () => {
        if (this.#locks.delete(lock)) lock.release()
      },
    }
  }

  readFile(path: string): Buffer {
    return this.#deps.disk.readFile(this.#at(path))
  }

  readFromDevice(path: string, target: Uint8Array, position: number): Promise<number> {
    return this.#call(() => this.#deps.disk.readFromDevice(this.#at(path), target, position))
  }

  replaceFile(path: string, content: Uint8Array): Promise<void> {
    return this.#call(() => this.#deps.disk.replaceFile(this.#at(path), content))
  }

  #at(path: string): string {
    return `${this.#deps.folder}/${path}`
  }

  /** Never settles if the process ends in the meantime. */
  #call<T>(run: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#hasEnded) return
      const call = run()
      this.#calls.add(call)
      const back = (settle: () => void) => {
        this.#calls.delete(call)
        if (!this.#hasEnded) this.#deps.deliver(settle)
      }
      call.then(
        (value) => back(() => resolve(value)),
        (error: unknown) => back(() => reject(error)),
      )
    })
  }

  #wrapped(path: string, file: DiskFile): DiskFile {
    return {
      path,
      size: () => file.size(),
      isAtPath: (sizeBytes) => this.#hasEnded || file.isAtPath(sizeBytes),
      read: (target, targetStart, length, position) =>
        this.#hasEnded ? 0 : file.read(target, targetStart, length, position),
      readAsync: (target, targetStart, length, position) =>
        this.#call(() => file.readAsync(target, targetStart, length, position)),
      write: (source, start, end, position) => {
        if (!this.#hasEnded) file.write(source, start, end, position)
      },
      sync: () => this.#call(() => file.sync()),
      truncate: (size) => this.#call(() => file.truncate(size)),
      close: () => {
        if (!this.#hasEnded && this.#files.delete(file)) file.close()
      },
      [Symbol.dispose]: () => {
        if (!this.#hasEnded && this.#files.delete(file)) file[Symbol.dispose]()
      },
    }
  }
}
