/** A program that a reader of the manual starts in a terminal, and leaves running. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../../base/testing/until.ts'

export const PRINTED_BROKER = 'localhost:9092'

export interface Project {
  readonly cwd: string
  readonly env: NodeJS.ProcessEnv
  readonly version: string
}

export class Program {
  stdout = ''
  stderr = ''
  readonly #child: ChildProcess
  readonly #closed: Promise<unknown>

  constructor({ cwd, env }: Project, [command, ...args]: readonly string[]) {
    const cache = { XDG_CACHE_HOME: mkdtempSync(join(cwd, 'cache-')) }
    // The program gets its own process group, because npx does not pass signals on.
    const options = { cwd, env: { ...process.env, ...env, ...cache }, detached: true }
    this.#child = spawn(command!, args, options)
    this.#closed = once(this.#child, 'close')
    for (const name of ['stdout', 'stderr'] as const) {
      this.#child[name]!.on('data', (chunk: Buffer) => {
        this[name] += chunk
      })
    }
  }

  /** Waits for output, and fails if the program does. */
  until(pattern: RegExp, read = async () => this.stdout): Promise<void> {
    const isFound = async () => {
      assert.ok(!this.#child.exitCode, this.stderr)
      return pattern.test(await read())
    }
    const what = () => `the output matches ${pattern}:\n${this.stdout.slice(-2000)}${this.stderr}`
    return until(what, isFound, { timeoutMs: 90_000 })
  }

  get isRunning(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null
  }

  signal(name: NodeJS.Signals): void {
    if (this.isRunning) process.kill(-this.#child.pid!, name)
  }

  /** Presses Ctrl-C. */
  interrupt(): Promise<void> {
    return this.#end('SIGINT')
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#end('SIGKILL')
  }

  async #end(signal: NodeJS.Signals): Promise<void> {
    this.signal(signal)
    await this.#closed
  }
}
