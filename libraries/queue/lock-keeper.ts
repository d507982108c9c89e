/**
 * The main-thread side of the lock thread, which extends the locks of all workers of a process
 * while handlers block its event loop. One thread runs for as long as there are workers.
 */
import { Worker } from 'node:worker_threads'
import type { Log } from '../client/observe/log.ts'
import type { Access } from '../client/options/access.ts'

export interface LockHolder {
  readonly access: Access
  readonly topic: string
  readonly groupId: string
  readonly memberId: string
  readonly lockMs: number
}

/** Adds or replaces a holder, removes the one with a member ID, or with null ends the thread. */
export type LockMessage = LockHolder | string | null

export const PULSE_MS = 100
/** The counters in the shared memory: turns of the event loop, and jobs that have ended. */
export const TURNS = 0
export const ENDED_JOBS = 1
const TOKEN_EVERY_MS = 60_000

const counters = new Int32Array(new SharedArrayBuffer(8))
let shared: LockThread | undefined

export function onJobEnded(): void {
  counters[ENDED_JOBS]!++
}

/** Keeps the locks of a worker until the returned function is called. */
export function keepLocks(holder: LockHolder, log: Log): () => Promise<void> {
  shared ??= new LockThread(log)
  const thread = shared
  let isKept = true
  // The thread cannot call a token function. The worker's own connections report one that fails.
  const send = () =>
    void withToken(holder.access).then(
      (access) => isKept && thread.send({ ...holder, access }),
      () => {},
    )
  const tokens = setInterval(send, TOKEN_EVERY_MS).unref()
  thread.holders++
  send()
  return async () => {
    isKept = false
    clearInterval(tokens)
    thread.send(holder.memberId)
    if (--thread.holders > 0) return
    shared = undefined
    await thread.close()
  }
}

async function withToken(access: Access): Promise<Access> {
  const { login } = access
  if (login === undefined || !('token' in login) || typeof login.token !== 'function') return access
  return { ...access, login: { ...login, token: await login.token() } }
}

class LockThread {
  holders = 0
  readonly #thread: Worker | undefined
  readonly #ended: Promise<unknown> | undefined
  readonly #pulse = setInterval(() => counters[TURNS]!++, PULSE_MS).unref()

  /** Workers run without the thread if threads are forbidden or its file is missing. */
  constructor(log: Log) {
    const onFailure = (error: unknown) => {
      const text = 'jobs lose their locks if handlers block the event loop for lockDuration'
      log(`cannot start the lock thread (${String(error)}); ${text}`, {
        event: 'queue.lock_thread_failed',
        error: String(error),
      })
    }
    try {
      // Do not inherit the program's Node flags, such as loaders or --input-type.
      const options = { workerData: counters, execArgv: [] }
      const thread = new Worker(new URL('./lock-thread.js', import.meta.url), options)
      this.#thread = thread.on('error', onFailure)
      this.#ended = new Promise((resolve) => thread.once('exit', resolve))
    } catch (error) {
      onFailure(error)
    }
  }

  send(message: LockMessage): void {
    this.#thread?.postMessage(message)
  }

  async close(): Promise<void> {
    clearInterval(this.#pulse)
    // Terminating a thread while it loads modules leaks file descriptors.
    this.send(null)
    await this.#ended
  }
}
