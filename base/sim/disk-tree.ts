/**
 * The directory tree of a simulated disk. Each creation, rename or removal is atomic, and a power
 * failure may undo it until a directory that it affects has been fsynced.
 */
import { assert } from '../assert.ts'
import { StorageError, type StorageOperation } from '../errors.ts'
import { SimInode } from './disk-file.ts'
import type { SimRandom } from './random.ts'

export type SimNode = SimInode | SimDirectory

/** The maximum length of a file name on Linux, macOS and Windows. */
const NAME_BYTES_MAX = 255

export class SimDirectory {
  entries = new Map<string, SimNode>()
  durable = new Map<string, SimNode>()
}

interface Change {
  readonly directory: SimDirectory
  readonly name: string
  readonly node: SimNode | undefined
}

/** A set of changes that is applied atomically. */
type Operation = readonly Change[]

interface DirectoryEntry {
  readonly directory: SimDirectory
  readonly name: string
}

export class SimTree {
  readonly #root = new SimDirectory()
  #operations: Operation[] = []
  /** The durable location of each node. A node never has more than one. */
  readonly #durableAt = new WeakMap<SimNode, DirectoryEntry>()
  readonly #ignoresCase: boolean

  /** `ignoresCase` makes names case-preserving but case-insensitive, as on macOS. */
  constructor(ignoresCase = false) {
    this.#ignoresCase = ignoresCase
  }

  find(path: string): SimNode | undefined {
    let node: SimNode | undefined = this.#root
    // Splits the path like `partsOf`, but without allocating an array, because this is a hot path.
    for (let from = 0; from < path.length;) {
      const slash = path.indexOf('/', from)
      const to = slash < 0 ? path.length : slash
      const name = path.slice(from, to)
      from = to + 1
      if (name === '' || name === '.') continue
      if (!(node instanceof SimDirectory)) return undefined
      node = node.entries.get(this.#known(node.entries, name))
    }
    return node
  }

  /** Returns the stored spelling of a name, or the name itself if there is no such entry. */
  #known(entries: ReadonlyMap<string, SimNode>, name: string): string {
    if (!this.#ignoresCase || entries.has(name)) return name
    const lower = name.toLowerCase()
    for (const known of entries.keys()) if (known.toLowerCase() === lower) return known
    return name
  }

  directory(path: string, action: StorageOperation): SimDirectory {
    const node = this.find(path)
    if (node === undefined) throw new StorageError('ENOENT', path, action)
    if (!(node instanceof SimDirectory)) throw new StorageError('ENOTDIR', path, action)
    return node
  }

  file(path: string, action: StorageOperation): SimInode {
    const node = this.find(path)
    if (node === undefined) throw new StorageError('ENOENT', path, action)
    if (node instanceof SimDirectory) throw new StorageError('EISDIR', path, action)
    return node
  }

  createFile(path: string, nowMs: number): SimInode {
    const place = this.#place(path, 'open')
    const inode = new SimInode(nowMs)
    this.#change([{ node: inode, ...place }])
    return inode
  }

  makeDirectory(path: string): void {
    let directory = this.#root
    for (const part of partsOf(path)) {
      checkLength(part, path, 'makeDirectory')
      const name = this.#known(directory.entries, part)
      let next = directory.entries.get(name)
      if (next === undefined) {
        next = new SimDirectory()
        this.#change([{ directory, name, node: next }])
      }
      if (!(next instanceof SimDirectory)) throw new StorageError('ENOTDIR', path, 'makeDirectory')
      directory = next
    }
  }

  rename(from: string, to: string): void {
    const source = this.#place(from, 'rename')
    const node = source.directory.entries.get(source.name)
    if (node === undefined) throw new StorageError('ENOENT', from, 'rename')
    const target = this.#place(to, 'rename')
    const replaced = target.directory.entries.get(target.name)
    if (replaced === node) return
    if (replaced instanceof SimDirectory) {
      if (!(node instanceof SimDirectory)) throw new StorageError('EISDIR', to, 'rename')
      if (replaced.entries.size > 0) throw new StorageError('ENOTEMPTY', to, 'rename')
    } else if (replaced !== undefined && node instanceof SimDirectory) {
      throw new StorageError('ENOTDIR', to, 'rename')
    }
    this.#change([
      { node: undefined, ...source },
      { node, ...target },
    ])
  }

  /** Removes a file or an empty directory. */
  remove(path: string): void {
    const place = this.#place(path, 'remove')
    const node = place.directory.entries.get(place.name)
    if (node === undefined) throw new StorageError('ENOENT', path, 'remove')
    if (node instanceof SimDirectory && node.entries.size > 0) {
      throw new StorageError('ENOTEMPTY', path, 'remove')
    }
    this.#change([{ node: undefined, ...place }])
  }

  /** Returns a deep copy of a file or directory as readers currently see it. */
  copy(path: string): SimNode | undefined {
    const node = this.find(path)
    return node === undefined ? undefined : this.#clone(node)
  }

  /** Replaces `path` with a copy, or removes it if undefined. Makes all pending changes durable. */
  replace(path: string, copy: SimNode | undefined): void {
    this.makeDirectory(partsOf(path).slice(0, -1).join('/'))
    const node = copy === undefined ? undefined : this.#clone(copy)
    this.#change([{ node, ...this.#place(path, 'rename') }])
    this.completeSync(new Set(this.#operations))
  }

  #clone(node: SimNode): SimNode {
    if (!(node instanceof SimDirectory)) return node.clone()
    const copy = new SimDirectory()
    for (const [name, child] of node.entries) {
      const own = this.#clone(child)
      copy.entries.set(name, own)
      copy.durable.set(name, own)
      this.#durableAt.set(own, { directory: copy, name })
    }
    return copy
  }

  /** Returns the operations that an fsync of `directory` starting now will make durable. */
  beginSync(directory: SimDirectory): ReadonlySet<Operation> {
    // Include earlier operations on the same directories, which could otherwise resurface later.
    const touched = new Set([directory])
    const covered = new Set<Operation>()
    for (const operation of this.#operations.toReversed()) {
      if (!operation.some((change) => touched.has(change.directory))) continue
      covered.add(operation)
      for (const change of operation) touched.add(change.directory)
    }
    return covered
  }

  completeSync(covered: ReadonlySet<Operation>): void {
    for (const operation of this.#operations) {
      if (covered.has(operation)) this.#makeDurable(operation)
    }
    this.#operations = this.#operations.filter((operation) => !covered.has(operation))
  }

  /** Keeps either a prefix or a random subset of the unsynced operations, and drops the rest. */
  powerLoss(random: SimRandom): void {
    const style = random.below(4)
    const cut = style < 2 ? random.below(this.#operations.length + 1) : this.#operations.length
    for (const operation of this.#operations.slice(0, cut)) {
      if (style < 3 || random.chance(0.5)) this.#makeDurable(operation)
    }
    this.#operations = []
    this.#revert(this.#root)
  }

  /** Returns all files under a directory. */
  files(directory = this.#root): SimInode[] {
    const found: SimInode[] = []
    for (const node of directory.entries.values()) {
      if (node instanceof SimDirectory) found.push(...this.files(node))
      else found.push(node)
    }
    return found
  }

  #revert(directory: SimDirectory): void {
    directory.entries = new Map(directory.durable)
    for (const node of directory.entries.values()) {
      if (node instanceof SimDirectory) this.#revert(node)
    }
  }

  #place(path: string, action: StorageOperation): DirectoryEntry {
    const parts = partsOf(path)
    const name = parts.pop()
    if (name === undefined) throw new StorageError('EEXIST', path, action)
    checkLength(name, path, action)
    const directory = this.directory(parts.join('/'), action)
    return { directory, name: this.#known(directory.entries, name) }
  }

  #change(operation: Operation): void {
    for (const { directory, name, node } of operation) {
      if (node === undefined) directory.entries.delete(name)
      else directory.entries.set(name, node)
    }
    this.#operations.push(operation)
  }

  #makeDurable(operation: Operation): void {
    for (const { directory, name, node } of operation) {
      const known = this.#known(directory.durable, name)
      const replaced = directory.durable.get(known)
      if (replaced !== undefined) this.#durableAt.delete(replaced)
      directory.durable.delete(known)
      if (node === undefined) continue
      const old = this.#durableAt.get(node)
      if (old !== undefined) old.directory.durable.delete(old.name)
      directory.durable.set(name, node)
      this.#durableAt.set(node, { directory, name })
      assert(directory.durable.get(name) === node)
    }
  }
}

function checkLength(name: string, path: string, action: StorageOperation): void {
  if (Buffer.byteLength(name) > NAME_BYTES_MAX) throw new StorageError('ENAMETOOLONG', path, action)
}

function partsOf(path: string): string[] {
  return path.split('/').filter((part) => part !== '' && part !== '.')
}
