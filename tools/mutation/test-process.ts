/** Runs tests in a worker process, and replaces the worker if a mutant hangs or crashes it. */
import { type ChildProcess, fork } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { outputOf } from './bundle.ts'
import type { Request, Result } from './worker.ts'

/** A test, with the measurements of its run without mutants. */
export interface Test extends Result {
  readonly file: string
  readonly title: string
  readonly cpuMs: number
}

/** A mutated test is endless once it has done this many times its usual work, plus an allowance. */
const WORK_FACTOR = 20
const EXTRA_STEPS = 200_000
const EXTRA_CPU_MS = 3000

export class TestProcess {
  readonly #directory: string
  #worker: ChildProcess | undefined

  /** `directory` contains the bundled tests. */
  constructor(directory: string) {
    this.#directory = directory
  }

  async titles(file: string): Promise<string[]> {
    const titles = await this.#request<string[]>({ type: 'list', file })
    if (titles === undefined) throw new Error(`Cannot load ${file}; run it with npm test`)
    return titles
  }

  async measure(file: string, title: string): Promise<Test> {
    await this.titles(file)
    const startMs = this.#cpuMs()
    const result = await this.#request<Result>({
      type: 'run',
      file,
      title,
      active: [],
      stepLimit: undefined,
    })
    if (result?.verdict !== 'passed') throw new Error(`${file}: "${title}" fails without a mutant`)
    return { ...result, file, title, cpuMs: this.#cpuMs() - startMs }
  }

  async run({ file, title, steps, cpuMs }: Test, active: readonly number[]): Promise<Result> {
    await this.titles(file)
    const limitMs = this.#cpuMs() + WORK_FACTOR * cpuMs + EXTRA_CPU_MS
    const watchdog = setInterval(() => {
      if (this.#cpuMs() > limitMs) this.#worker?.kill('SIGKILL')
    }, 250)
    const stepLimit = WORK_FACTOR * steps + EXTRA_STEPS
    const result = await this.#request<Result>({ type: 'run', file, title, active, stepLimit })
    clearInterval(watchdog)
    return result ?? { verdict: 'endless', reached: active, steps: 0 }
  }

  /** Ends the worker. The next request starts another one. */
  stop(): void {
    this.#worker?.kill('SIGKILL')
    this.#worker = undefined
  }

  /** Returns undefined if the worker exits. */
  #request<T>(request: Request): Promise<T | undefined> {
    this.#worker ??= fork(new URL('./worker.js', import.meta.url), {
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      execArgv: ['--max-old-space-size=1024'],
    })
    const worker = this.#worker
    return new Promise((resolve) => {
      const onExit = (): void => {
        this.#worker = undefined
        resolve(undefined)
      }
      worker.once('exit', onExit).once('message', (response) => {
        worker.off('exit', onExit)
        resolve(response as T)
      })
      worker.send({ ...request, file: outputOf(this.#directory, request.file) })
    })
  }

  #cpuMs(): number {
    const text = readFileSync(`/proc/${this.#worker!.pid}/stat`, 'utf8')
    const [user, system] = text.slice(text.lastIndexOf(')')).split(' ').slice(12, 14)
    return (Number(user) + Number(system)) * 10
  }
}
