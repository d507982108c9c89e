/**
 * The main-thread side of the watchdog: a worker thread that keeps the instance in its consumer
 * group while a handler blocks the event loop, and reports which handler is responsible.
 */

import { Worker } from 'node:worker_threads'
import type { Log } from '../../client/observe/log.ts'
import type { Access } from '../../client/options/access.ts'
import type { OAuthLogin } from '../../client/options/connection-options.ts'
import type { Reader } from '../graph/definition.ts'
import type { Activity } from './activity.ts'
import { type Block, PULSE_MS } from './monitor.ts'

export interface MemberIdentity {
  readonly memberId: string
  readonly generation: number
}

export interface WatchdogOptions {
  readonly app: string
  readonly access: Access
  readonly sessionTimeoutMs: number
}

export interface ThreadOptions extends WatchdogOptions {
  readonly readers: readonly Reader[]
  readonly memory: SharedArrayBuffer
}

const TOKEN_EVERY_MS = 60_000

export class Watchdog {
  readonly #options: WatchdogOptions
  readonly #log: Log
  #thread: Worker | undefined
  #ended: Promise<unknown> | undefined
  #pulse: NodeJS.Timeout | undefined
  #tokens: NodeJS.Timeout | undefined

  constructor(options: WatchdogOptions, log: Log) {
    this.#options = options
    this.#log = log
  }

  /** Starts the thread. `onEnded` is called when the event loop resumes after being blocked. */
  start(activity: Activity, onEnded: (block: Block) => void): void {
    const { readers, memory } = activity
    const { access } = this.#options
    const { login } = access
    const token = login !== undefined && 'token' in login ? login.token : undefined
    const plain =
      typeof token === 'function'
        ? { ...access, login: { ...login, token: '' } as OAuthLogin }
        : access
    const workerData: ThreadOptions = { ...this.#options, access: plain, readers, memory }
    try {
      // Do not inherit the program's Node flags, such as loaders or --input-type.
      const options = { workerData, execArgv: [] }
      this.#thread = new Worker(new URL('./watchdog-thread.js', import.meta.url), options)
    } catch (error) {
      this.#onFailure(error)
      return
    }
    this.#thread.on('message', onEnded).on('error', (error) => this.#onFailure(error))
    this.#ended = new Promise((resolve) => this.#thread?.once('exit', resolve))
    this.#pulse = setInterval(() => activity.pulse(), PULSE_MS)
    if (typeof token === 'function') this.#relayTokens(token)
  }

  /** The thread cannot call a token function, least of all while the event loop is blocked. */
  #relayTokens(supply: () => string | Promise<string>): void {
    const relay = async () => this.#thread?.postMessage({ token: await supply() })
    // The application's own connections report a function that fails.
    const send = () => void relay().catch(() => {})
    this.#tokens = setInterval(send, TOKEN_EVERY_MS)
    send()
  }

  onJoined(member: MemberIdentity): void {
    this.#thread?.postMessage(member)
  }

  async close(): Promise<void> {
    clearInterval(this.#pulse)
    clearInterval(this.#tokens)
    // Ask the thread to exit: terminating it while it loads modules leaks file descriptors.
    this.#thread?.postMessage('end')
    await this.#ended
  }

  /** The application runs without the watchdog if threads are forbidden or its file is missing. */
  #onFailure(error: unknown): void {
    this.#log(
      `${this.#options.app} could not start its heartbeat thread (${String(error)}); it will ` +
        'lose its partitions if a handler blocks for longer than sessionTimeout',
      { event: 'streams.heartbeat_thread_failed', error: String(error) },
    )
  }
}
