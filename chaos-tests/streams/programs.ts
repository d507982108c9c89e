/** Starts, stops and kills the processes of a test application. */

import { type ChildProcess, spawn } from 'node:child_process'
import { resolve } from 'node:path'
import { createInterface } from 'node:readline'

export class Programs {
  readonly #program: string
  readonly #args: readonly string[]
  readonly #children = new Map<ChildProcess, Promise<unknown>>()
  readonly lines: string[] = []
  /** Lines written to standard output. `lines` collects standard error. */
  readonly printed: string[] = []

  /** `program` is resolved relative to this file. */
  constructor(program: string, ...args: string[]) {
    this.#program = resolve(import.meta.dirname, program)
    this.#args = args
  }

  start(...nodeFlags: string[]): ChildProcess {
    const child = spawn(process.execPath, [...nodeFlags, this.#program, ...this.#args], {
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    createInterface(child.stdout!).on('line', (line) => this.printed.push(line))
    child.stderr!.on('data', (text) => this.lines.push(String(text)))
    this.#children.set(child, new Promise((resolve) => child.once('close', resolve)))
    return child
  }

  async end(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
    child.kill(signal)
    await this.#children.get(child)
    this.#children.delete(child)
  }

  async endAll(): Promise<void> {
    for (const child of this.#children.keys()) await this.end(child, 'SIGKILL')
  }
}
