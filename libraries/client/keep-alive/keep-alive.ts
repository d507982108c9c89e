/**
 * The main-thread side of the keep-alive thread, which renews the sessions of consumers and stream
 * applications, and the locks of queue workers, while a handler blocks the event loop. One thread
 * serves the whole process.
 */

import { Worker } from 'node:worker_threads'
import { brotliDecompressSync } from 'node:zlib'
import { requireFrom } from '../../../base/real/modules.ts'
import type { Access } from '../options/access.ts'
import { Activity, type Reader } from './activity.ts'
import type { Beat, Keeper } from './beats.ts'
import { type Block, PULSE_MS } from './monitor.ts'

export interface KeepAliveOptions {
  /** Names the member in messages. */
  readonly name: string
  readonly sessionTimeoutMs: number
  /** The member is given up after being blocked for this long. Default: 5 minutes. */
  readonly blockedMsMax?: number
  /** Tells which handler is blocking. */
  readonly activity?: Activity
  /** Called when the event loop resumes after being blocked. */
  readonly onBlock?: (block: Block) => void
  /** The member runs without the thread if threads are forbidden. */
  readonly onFailure: (error: unknown) => void
}

/** What the thread knows of a member. */
export interface Kept extends Pick<KeepAliveOptions, 'name' | 'sessionTimeoutMs' | 'blockedMsMax'> {
  readonly readers: readonly Reader[]
  readonly memory: SharedArrayBuffer
  /** The main thread's monotonic time, less `process.hrtime`. */
  readonly clockOffsetMs: number
  readonly access?: Access
  readonly beat?: Beat
}

/** Adds, changes or with null removes a member. */
export type ThreadMessage = { readonly id: number; readonly change: Partial<Kept> | null } | 'end'

const TOKEN_EVERY_MS = 60_000

let shared: Thread | undefined
let lastId = 0
let holdCount = 0

/** Keeps a started thread for later members, until the returned function is called. */
export function holdThread(): () => Promise<void> {
  holdCount++
  return () => {
    holdCount--
    return endIfUnused()
  }
}

async function endIfUnused(): Promise<void> {
  const thread = shared
  if (thread === undefined || thread.members.size > 0) return
  if (holdCount > 0) return thread.worker.unref()
  shared = undefined
  thread.worker.ref()
  await thread.close()
}

export class KeepAlive implements Keeper {
  readonly options: KeepAliveOptions
  readonly activity: Activity
  readonly #access: Access
  readonly #id = ++lastId
  #thread: Thread | undefined
  #beat = ''
  #relayed = { atMs: Number.NEGATIVE_INFINITY, certificates: 0 }
  #isClosed = false

  constructor(access: Access, options: KeepAliveOptions) {
    this.#access = access
    this.options = options
    this.activity = options.activity ?? new Activity([])
  }

  get acceptedMs(): number {
    return this.activity.acceptedMs
  }

  get evictedMs(): number {
    return this.activity.evictedMs
  }

  set(beat: Beat): void {
    const text = JSON.stringify(beat)
    if (this.#isClosed || text === this.#beat) return
    this.#beat = text
    if (this.#thread === undefined) this.#start()
    this.#post({ beat })
  }

  async close(): Promise<void> {
    this.#post(null)
    this.#isClosed = true
    if (this.#thread?.members.delete(this.#id)) await endIfUnused()
  }

  pulse(): void {
    this.activity.pulse()
    const nowMs = performance.now()
    const certificates = this.#access.trust?.accepted?.size ?? 0
    if (nowMs - this.#relayed.atMs < TOKEN_EVERY_MS && certificates === this.#relayed.certificates)
      return
    this.#relayed = { atMs: nowMs, certificates }
    // The member's own connections report a token function that fails.
    this.#relayAccess().catch(() => {})
  }

  /** The thread cannot call functions, so it gets their results. */
  async #relayAccess(): Promise<void> {
    let { login, trust } = this.#access
    if (login !== undefined && 'token' in login && typeof login.token === 'function')
      login = { ...login, token: await login.token() }
    const { checkServerIdentity: _, ...options } = trust?.options ?? {}
    trust &&= { ...trust, options }
    this.#post({ access: { ...this.#access, login, trust } })
  }

  #start(): void {
    const { name, sessionTimeoutMs, blockedMsMax, onFailure } = this.options
    const { readers, memory } = this.activity
    try {
      if (this.#access.trust?.options?.secureContext !== undefined)
        throw new Error('a thread cannot use tls.secureContext; pass its options instead')
      shared ??= new Thread()
    } catch (error) {
      this.#isClosed = true
      onFailure(error)
      return
    }
    this.#thread = shared
    shared.members.set(this.#id, this)
    shared.worker.ref()
    const clockOffsetMs = performance.now() - Number(process.hrtime.bigint()) / 1e6
    const limit = blockedMsMax === undefined ? {} : { blockedMsMax }
    this.#post({ name, sessionTimeoutMs, ...limit, readers, memory, clockOffsetMs })
    this.pulse()
  }

  #post(change: Partial<Kept> | null): void {
    if (!this.#isClosed) this.#thread?.worker.postMessage({ id: this.#id, change })
  }
}

class Thread {
  readonly members = new Map<number, KeepAlive>()
  readonly worker = startWorker()
  readonly #ended = new Promise((resolve) => this.worker.once('exit', resolve))
  readonly #pulse = setInterval(() => {
    for (const member of this.members.values()) member.pulse()
  }, PULSE_MS).unref()

  constructor() {
    this.worker.on('message', ({ id, block }: { id: number; block: Block }) =>
      this.members.get(id)?.options.onBlock?.(block),
    )
    this.worker.on('error', (error) => {
      for (const { options } of this.members.values()) options.onFailure(error)
    })
  }

  async close(): Promise<void> {
    clearInterval(this.#pulse)
    // Terminating a thread while it loads modules leaks file descriptors.
    this.worker.postMessage('end')
    await this.#ended
  }
}

/** The package has the thread's code in a string, because a bundler would leave a file behind. */
function startWorker(): Worker {
  // Do not inherit the program's Node flags, such as loaders or --input-type.
  const execArgv: string[] = []
  const bundled = (import.meta as { keepAliveThread?: string }).keepAliveThread
  if (bundled === undefined) {
    // webpack would look for the file if its name were an argument of `new URL`.
    return new Worker(requireFrom(import.meta.url).resolve('./thread.ts'), { execArgv })
  }
  const source = brotliDecompressSync(Buffer.from(bundled, 'base64')).toString()
  return new Worker(source, { execArgv, eval: true })
}
