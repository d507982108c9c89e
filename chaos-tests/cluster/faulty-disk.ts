/**
 * Wraps the real disk and injects faults according to a rules file, for real-process tests. The
 * file may be created, changed or removed while the node runs. Each line is one rule:
 *
 *     CALL EFFECT [chance=0.5] [after=100] [path=TEXT]
 *
 * CALL is read, write, sync or name (create, rename, remove, or sync a directory). EFFECT is EIO,
 * ENOSPC, delay=MS, kill (the process dies before the call) or tear (it dies halfway through a
 * write). `after=N` exempts the first N calls. A call that matches no rule passes through
 * unchanged, and a failed sync syncs nothing.
 */
import fs from 'node:fs'
import { assert } from '../../base/assert.ts'
import type {
  Disk,
  DiskEntry,
  DiskFile,
  DiskLock,
  DiskSpace,
  RemovalOptions,
} from '../../base/disk.ts'
import { StorageError } from '../../base/errors.ts'

type Call = 'read' | 'write' | 'sync' | 'name'
type Effect = 'EIO' | 'ENOSPC' | 'delay' | 'kill' | 'tear'

interface Rule {
  readonly call: Call
  readonly effect: Effect
  readonly delayMs: number
  readonly chance: number
  readonly path: string
  spared: number
}

const CALLS: readonly Call[] = ['read', 'write', 'sync', 'name']
const EFFECTS: readonly Effect[] = ['EIO', 'ENOSPC', 'delay', 'kill', 'tear']
/** Minimum interval between checks of the rules file. */
const RELOAD_INTERVAL_MS = 20

/** Throws if a line is not a valid rule. */
export function parseRules(text: string): Rule[] {
  const lines = text.split('\n').filter((line) => line.trim() !== '')
  return lines.map((line) => {
    const [callName, effectText = '', ...options] = line.trim().split(/\s+/)
    const [effectName, delay] = effectText.split('=')
    const call = CALLS.find((one) => one === callName)
    const effect = EFFECTS.find((one) => one === effectName)
    if (call === undefined || effect === undefined) throw new Error(`invalid rule: ${line}`)
    const given = new Map(options.map((option) => option.split('=') as [string, string]))
    const number = (name: string, otherwise: number) => {
      const value = Number(given.get(name) ?? otherwise)
      if (!Number.isFinite(value)) throw new Error(`${name} must be a number: ${line}`)
      return value
    }
    return {
      call,
      effect,
      delayMs: Number(delay ?? 0),
      chance: number('chance', 1),
      path: given.get('path') ?? '',
      spared: number('after', 0),
    }
  })
}

/** The current rules, reloaded when the file changes. */
class RuleFile {
  readonly #file: string
  #rules: readonly Rule[] = []
  #checkedMs = Number.NEGATIVE_INFINITY
  #version = ''

  constructor(file: string) {
    this.#file = file
  }

  /** Returns the rules that trigger for this call, in file order, and counts the call. */
  of(call: Call, path: string): Rule[] {
    this.#reload()
    return this.#rules.filter((rule) => {
      if (rule.call !== call || !path.includes(rule.path)) return false
      if (rule.spared > 0) {
        rule.spared--
        return false
      }
      return Math.random() < rule.chance
    })
  }

  #reload(): void {
    const nowMs = performance.now()
    if (nowMs - this.#checkedMs < RELOAD_INTERVAL_MS) return
    this.#checkedMs = nowMs
    const stat = fs.statSync(this.#file, { throwIfNoEntry: false })
    const version = stat === undefined ? '' : `${stat.ino} ${stat.mtimeMs} ${stat.size}`
    if (version === this.#version) return
    this.#version = version
    this.#rules = version === '' ? [] : parseRules(fs.readFileSync(this.#file, 'utf8'))
  }

  /** Applies the rules to a synchronous call. A delay blocks the thread, as a slow disk would. */
  block(call: Call, path: string): void {
    for (const { effect, delayMs } of this.of(call, path)) {
      if (effect === 'delay') sleepSync(delayMs)
      else fail(effect, path, call)
    }
  }

  /** Applies the rules to an asynchronous call. */
  async wait(call: Call, path: string): Promise<void> {
    for (const { effect, delayMs } of this.of(call, path)) {
      if (effect === 'delay') await new Promise((resolve) => setTimeout(resolve, delayMs))
      else fail(effect, path, call)
    }
  }
}

function sleepSync(durationMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, durationMs)
}

function fail(effect: Effect, path: string, call: Call): void {
  const action = call === 'name' ? { text: call } : call
  if (effect === 'kill') endNow()
  if (effect === 'EIO' || effect === 'ENOSPC') throw new StorageError(effect, path, action)
}

function endNow(): never {
  process.kill(process.pid, 'SIGKILL')
  for (;;) sleepSync(1000) // wait for the signal to arrive
}

class FaultyFile implements DiskFile {
  readonly path: string
  readonly #file: DiskFile
  readonly #rules: RuleFile

  constructor(file: DiskFile, rules: RuleFile) {
    this.path = file.path
    this.#file = file
    this.#rules = rules
  }

  size(): number {
    return this.#file.size()
  }

  isAtPath(sizeBytes: number): boolean {
    return this.#file.isAtPath(sizeBytes)
  }

  read(target: Uint8Array, targetStart: number, length: number, position: number): number {
    this.#rules.block('read', this.path)
    return this.#file.read(target, targetStart, length, position)
  }

  async readAsync(
    target: Uint8Array,
    targetStart: number,
    length: number,
    position: number,
  ): Promise<number> {
    await this.#rules.wait('read', this.path)
    return this.#file.readAsync(target, targetStart, length, position)
  }

  write(source: Uint8Array, start: number, end: number, position: number): void {
    assert(start <= end, 'start must not exceed end')
    for (const { effect, delayMs } of this.#rules.of('write', this.path)) {
      if (effect === 'tear') {
        this.#file.write(source, start, start + Math.floor((end - start) / 2), position)
        endNow()
      }
      if (effect === 'delay') sleepSync(delayMs)
      else fail(effect, this.path, 'write')
    }
    this.#file.write(source, start, end, position)
  }

  async sync(): Promise<void> {
    await this.#rules.wait('sync', this.path)
    return this.#file.sync()
  }

  async truncate(size: number): Promise<void> {
    await this.#rules.wait('write', this.path)
    return this.#file.truncate(size)
  }

  close(): void {
    this.#file.close()
  }

  [Symbol.dispose](): void {
    this.#file[Symbol.dispose]()
  }
}

export class FaultyDisk implements Disk {
  readonly #disk: Disk
  readonly #rules: RuleFile

  /** `rulesFile` need not exist. */
  constructor(disk: Disk, rulesFile: string) {
    this.#disk = disk
    this.#rules = new RuleFile(rulesFile)
  }

  open(path: string, mode: 'read' | 'write' | 'new'): DiskFile {
    if (mode === 'new') this.#rules.block('name', path)
    return new FaultyFile(this.#disk.open(path, mode), this.#rules)
  }

  realPath(path: string): string {
    return this.#disk.realPath?.(path) ?? path
  }

  exists(path: string): boolean {
    return this.#disk.exists(path)
  }

  sizeOf(path: string): number {
    return this.#disk.sizeOf(path)
  }

  modifiedMs(path: string): number {
    return this.#disk.modifiedMs(path)
  }

  list(directory: string): DiskEntry[] {
    return this.#disk.list(directory)
  }

  listAsync(directory: string): Promise<DiskEntry[]> {
    return this.#disk.listAsync(directory)
  }

  makeDirectory(path: string): void {
    this.#rules.block('name', path)
    this.#disk.makeDirectory(path)
  }

  rename(from: string, to: string): void {
    this.#rules.block('name', from)
    this.#disk.rename(from, to)
  }

  async remove(path: string, options?: RemovalOptions): Promise<void> {
    await this.#rules.wait('name', path)
    return this.#disk.remove(path, options)
  }

  async removeDirectory(path: string): Promise<void> {
    await this.#rules.wait('name', path)
    return this.#disk.removeDirectory(path)
  }

  async syncDirectory(path: string): Promise<void> {
    await this.#rules.wait('name', path)
    return this.#disk.syncDirectory(path)
  }

  space(path: string): Promise<DiskSpace> {
    return this.#disk.space(path)
  }

  lock(path: string, directory?: string): DiskLock | undefined {
    return this.#disk.lock(path, directory)
  }

  readFile(path: string): Buffer {
    this.#rules.block('read', path)
    return this.#disk.readFile(path)
  }

  async readFromDevice(path: string, target: Uint8Array, position: number): Promise<number> {
    await this.#rules.wait('read', path)
    return this.#disk.readFromDevice(path, target, position)
  }

  async replaceFile(path: string, content: Uint8Array): Promise<void> {
    await this.#rules.wait('write', path)
    await this.#rules.wait('sync', path)
    return this.#disk.replaceFile(path, content)
  }
}
