/**
 * Prints one line per check, and `N passed, N failed, N skipped` at the end. A check whose tool is
 * missing is skipped with the reason. A failure does not stop the other checks.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { messageOf } from '../../base/errors.ts'
import { recordUnchecked } from '../../base/testing/unchecked.ts'

/** Thrown by a check that cannot run on this machine. The message says what is missing. */
export class Skip extends Error {}

export class Report {
  readonly #counts = { ok: 0, FAIL: 0, skip: 0 }
  readonly #print: (line: string) => void

  constructor(printLine = print) {
    this.#print = printLine
  }

  /** Runs one check and prints its result. Returns false if it failed or was skipped. */
  async check(title: string, work: () => Promise<string | undefined>): Promise<boolean> {
    const startedMs = performance.now()
    try {
      const detail = await work()
      const seconds = ((performance.now() - startedMs) / 1000).toFixed(1)
      this.#add('ok', `${title} (${seconds} s${detail === undefined ? '' : `; ${detail}`})`)
      return true
    } catch (error) {
      this.#addError(title, error)
      return false
    }
  }

  /** Runs a group of checks. If it `isRequired`, it fails unless at least one of them ran. */
  async part(name: string, isRequired: boolean, work: () => Promise<void>): Promise<void> {
    const before = this.#ran
    await work().catch((error: unknown) => this.#addError(name, error))
    if (isRequired && this.#ran === before) this.#add('FAIL', `${name}: nothing was checked`)
  }

  /** Runs a program that prints a report of its own, and adds its checks to this one. */
  async include(command: string, args: readonly string[]): Promise<void> {
    const failedBefore = this.#counts.FAIL
    const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'inherit'] })
    createInterface(child.stdout).on('line', (line) => {
      const [, result, text] = /^(ok|FAIL|skip) +(.*)/.exec(line) ?? []
      if (result === undefined) this.#print(line)
      else this.#add(result as 'ok' | 'FAIL' | 'skip', text!)
    })
    const [code] = await once(child, 'close')
    if (code !== 0 && this.#counts.FAIL === failedBefore) throw new Error(`exited with ${code}`)
  }

  skip(title: string, reason: string): void {
    this.#add('skip', `${title}: ${reason}`)
  }

  /** Prints the totals and returns the exit code. A run that checked nothing has failed. */
  end(): number {
    if (this.#ran === 0) this.#add('FAIL', 'nothing was checked')
    const { ok, FAIL, skip } = this.#counts
    this.#print(`${ok} passed, ${FAIL} failed, ${skip} skipped`)
    return FAIL === 0 ? 0 : 1
  }

  get #ran(): number {
    return this.#counts.ok + this.#counts.FAIL
  }

  #addError(title: string, error: unknown): void {
    this.#add(error instanceof Skip ? 'skip' : 'FAIL', `${title}: ${messageOf(error)}`)
  }

  #add(result: 'ok' | 'FAIL' | 'skip', text: string): void {
    if (result === 'skip') recordUnchecked(text)
    this.#counts[result]++
    this.#print(`${result.padEnd(6)}${text}`)
  }
}

export function print(line: string): void {
  process.stdout.write(`${line}\n`)
}
