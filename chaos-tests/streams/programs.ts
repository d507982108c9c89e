/** Processes of an application, for tests that start, end and kill them. */
import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'

export class Programs {
  readonly #program: string
  readonly #words: readonly string[]
  readonly #children = new Map<ChildProcess, Promise<unknown>>()
  readonly lines: string[] = []
  /** To the standard output. */
  readonly printed: string[] = []

  /** `program`: a file beside this one; `words`: what it is told. */
  constructor(program: string, ...words: string[]) {
    this.#program = fileURLToPath(new URL(program, import.meta.url))
    this.#words = words
  }

  start(): ChildProcess {
    const child = spawn(process.execPath, [this.#program, ...this.#words], {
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
