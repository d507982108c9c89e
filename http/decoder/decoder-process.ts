/**
 * One decoder process. It starts on demand, has a heap limit, and is killed when it is idle or
 * overruns a deadline. A worker thread would not do, because running out of memory there can abort
 * the whole node.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { Clock, Timer } from '../../base/clock.ts'
import { messageOf } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { trackAllocation } from '../../base/real/young.ts'
import { RegistryError, type Transport, UNAVAILABLE } from '../../libraries/schemas/rest-types.ts'
import { HttpError } from '../server/errors.ts'
import type { Job, JobReply, JobResult, RegistryReply, RegistryRequest, SchemaJob } from './jobs.ts'

/** Next to the bundled program is a bundled decoder; see `tools/release/program.ts`. */
const SCRIPT = new URL(
  import.meta.url.endsWith('.cjs') ? 'decoder.cjs' : 'main.ts',
  import.meta.url,
)
const HEAP_MB_MAX = 256
const JOB_TIMEOUT_MS = 10_000
const IDLE_MS = 30_000
const ERROR_OUTPUT_MAX = 2000
/** Fetched records and exported lines are each copied about this often in the node. */
const COPIES = 3

export interface DecoderProcessDeps {
  readonly clock: Clock
  readonly logger: Logger
}

interface Task {
  readonly job: Job | SchemaJob
  readonly registry: Transport | undefined
  onStart(): void
  resolve(result: unknown): void
  reject(error: unknown): void
}

export class DecoderProcess {
  readonly #deps: DecoderProcessDeps
  #child: ChildProcess | undefined
  #running: Task | undefined
  /** The deadline of the running job, or else the idle timeout. */
  #timer: Timer | undefined

  constructor(deps: DecoderProcessDeps) {
    this.#deps = deps
  }

  get isStarted(): boolean {
    return this.#child !== undefined
  }

  /** Rejects with HttpError. The previous job must have ended. `onStart` follows any startup. */
  run(job: Task['job'], registry: Task['registry'], onStart: () => void): Promise<unknown> {
    return new Promise((resolve, reject) => {
      this.#running = { job, registry, onStart, resolve, reject }
      this.#stopAfter(JOB_TIMEOUT_MS, `it took more than ${JOB_TIMEOUT_MS / 1000} s`)
      if ('fetched' in job)
        for (const { bytes } of job.fetched) trackAllocation(COPIES * bytes.length)
      try {
        if (this.#child !== undefined) onStart()
        this.#child ??= this.#start()
        // Without file descriptors there is no channel, and an `error` event follows.
        if (this.#child.connected) this.#child.send(this.#running.job)
      } catch (error) {
        this.stop(`its process did not start (${(error as NodeJS.ErrnoException).code})`)
      }
    })
  }

  /** Kills the process and fails its job. The next job starts a new one. */
  stop(reason: string): void {
    this.#timer?.cancel()
    if (this.#child?.pid !== undefined) this.#child.kill('SIGKILL')
    this.#child = undefined
    this.#running?.reject(new DecodingError(reason))
    this.#running = undefined
  }

  #stopAfter(delayMs: number, reason: string): void {
    this.#timer?.cancel()
    this.#timer = this.#deps.clock.after(delayMs, () => this.stop(reason))
  }

  #start(): ChildProcess {
    const args = [`--max-old-space-size=${HEAP_MB_MAX}`, fileURLToPath(SCRIPT)]
    const child = spawn(process.execPath, args, {
      windowsHide: true,
      // The node's own environment may hold passwords, and options such as --inspect.
      env: Object.fromEntries(
        Object.entries(process.env).filter(
          ([name]) => !/^(ODRADEK_|KAFKA_|NODE_OPTIONS$)/.test(name),
        ),
      ),
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    })
    let output = ''
    let isReady = false
    const onEnd = (cause: string) => {
      if (this.#child !== child) return
      const { topic, partition } = (this.#running?.job ?? {}) as Partial<Job>
      this.#deps.logger.warn('Record decoder process ended unexpectedly', {
        event: 'http.decoder_failed',
        cause,
        topic,
        partition,
        output,
      })
      const error = /^\w*Error\b.*/m.exec(output)?.[0] ?? cause
      if (isReady) this.stop('its process ended, possibly for lack of memory')
      else this.stop(`its process did not start (${error})`)
    }
    child.on('error', (error) => onEnd(String(error)))
    child.on('close', (code, signal) => onEnd(signal ?? `exit code ${code}`))
    child.on('message', (reply: JobReply<unknown> | RegistryRequest | 'ready') => {
      if (this.#child !== child) return
      isReady = true
      if (reply === 'ready') this.#running?.onStart()
      else if ('registryPath' in reply) void this.#readRegistry(child, reply.registryPath)
      else this.#finish(reply)
    })
    child.stderr?.on('data', (chunk: Buffer) => {
      output = (output + chunk.toString()).slice(0, ERROR_OUTPUT_MAX)
    })
    return child
  }

  async #readRegistry(child: ChildProcess, path: string): Promise<void> {
    let reply: RegistryReply
    try {
      reply = { registryBody: await this.#running!.registry!({ method: 'GET', path }) }
    } catch (error) {
      const code = error instanceof RegistryError ? error.code : UNAVAILABLE
      reply = { registryError: [code, messageOf(error)] }
    }
    if (this.#child === child && child.connected) child.send(reply)
  }

  #finish(reply: JobReply<unknown>): void {
    const task = this.#running
    this.#running = undefined
    if ('result' in reply) {
      trackAllocation(
        COPIES * ((reply.result as Partial<JobResult> | null)?.packed?.lines.length ?? 0),
      )
      task?.resolve(reply.result)
    } else {
      const { code, message, column } = reply.failure
      const status = code.startsWith('INVALID') ? 400 : code === 'SCHEMA_UNAVAILABLE' ? 503 : 422
      task?.reject(new HttpError(status, code, message, { column }))
    }
    this.#stopAfter(IDLE_MS, 'it was idle')
  }
}

export class DecodingError extends HttpError {
  readonly reason: string
  constructor(reason: string) {
    super(422, 'DECODER_FAILED', `Decoding the records failed because ${reason}`)
    this.reason = reason
  }
}
