/** A program that a reader of the manual starts in a terminal, and leaves running. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { run } from '../rig/toolchains.ts'
import { printedExamples } from './examples.ts'

export const PRINTED_BROKER = 'localhost:9092'

export interface Project {
  readonly cwd: string
  readonly env: NodeJS.ProcessEnv
}

/** Returns a printed example for these brokers, without its types. */
export function scriptOf(file: string, bootstrap: string): string {
  const { code } = printedExamples().find((one) => one.file === file)!
  const options = { loader: 'ts', target: 'node26' } as const
  const script = file.endsWith('.mts') ? transformSync(code, options).code : code
  return script.replace(PRINTED_BROKER, bootstrap)
}

/** Runs printed shell commands, in which `npx odradek` reaches these brokers. */
export async function runCommands(commands: string, bootstrap: string, cwd: string): Promise<void> {
  const npx = `npx() { shift; "${process.execPath}" "${PROGRAM}" "$@" -b ${bootstrap}; }`
  const { code, stderr } = await run('sh', ['-ec', `cd "$0"\n${npx}\n${commands}`, cwd])
  assert.equal(code, 0, stderr)
}

export class Program {
  stdout = ''
  stderr = ''
  readonly #child: ChildProcess
  readonly #closed: Promise<unknown>

  constructor({ cwd, env }: Project, [command, ...args]: readonly string[]) {
    const cache = { XDG_CACHE_HOME: mkdtempSync(join(cwd, 'cache-')) }
    // The program gets its own process group, because npx does not pass signals on.
    const options = { cwd, env: { ...process.env, ...cache, ...env }, detached: true }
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

  /** Null while the program runs, or if a signal has ended it. */
  get exitCode(): number | null {
    return this.#child.exitCode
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
