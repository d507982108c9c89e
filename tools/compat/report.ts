/** Prints each interop check as it finishes, followed by the failure details and the totals. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { recordUnchecked } from '../../base/testing/unchecked.ts'
import { Unavailable } from '../rig/toolchains.ts'
import type { DriverLine } from './driver.ts'

interface Failure {
  client: string
  check: string
  detail: string
}

export class Report {
  readonly #directory: string
  readonly #failures: Failure[] = []
  #passed = 0
  #skipped = 0

  /** Logs of the run are kept in `directory`. */
  constructor(directory: string) {
    this.#directory = directory
  }

  get failedCount(): number {
    return this.#failures.length
  }

  add(client: string, line: DriverLine): void {
    const name = line.check ?? ''
    const detail = line.detail ? `: ${line.detail.split('\n')[0]!.slice(0, 160)}` : ''
    if (line.skip !== undefined) {
      this.#omit(client, name, line.skip)
    } else if (line.ok === true) {
      this.#passed++
      print(`ok   ${client}: ${name} (${line.ms ?? 0} ms)${detail}`)
    } else {
      this.#failures.push({ client, check: name, detail: line.detail ?? '' })
      print(`FAIL ${client}: ${name} (${line.ms ?? 0} ms)${detail}`)
    }
  }

  /** A check fails by throwing, and is skipped where its toolchain is missing. */
  async check(client: string, check: string, work: () => Promise<void>): Promise<void> {
    const startedMs = performance.now()
    const ms = () => Math.round(performance.now() - startedMs)
    try {
      await work()
      this.add(client, { check, ok: true, ms: ms() })
    } catch (error) {
      if (error instanceof Unavailable) this.skip(client, check, error.message)
      else this.add(client, { check, ok: false, ms: ms(), detail: String(error) })
    }
  }

  fail(client: string, check: string, detail: string): void {
    this.add(client, { check, ok: false, ms: 0, detail })
  }

  /** Reports a check that this machine lacks the tools for. */
  skip(client: string, check: string, reason: string): void {
    recordUnchecked(`${client}: ${check}: ${reason}`)
    this.#omit(client, check, reason)
  }

  /** By itself, this is for a feature that the client does not have. */
  #omit(client: string, check: string, reason: string): void {
    this.#skipped++
    print(`skip ${client}: ${check}, skipped: ${reason}`)
  }

  /** Prints the failure details, and the totals as the last line. */
  finish(): void {
    for (const { client, check, detail } of this.#failures) {
      print(`\nFAIL ${client}: ${check}\n${detail.trimEnd()}`)
    }
    if (this.#failures.length > 0) {
      const text = this.#failures.map((f) => `${f.client}: ${f.check}\n${f.detail}\n`).join('\n')
      writeFileSync(join(this.#directory, 'failures.txt'), text)
      print(`\nlogs are kept in ${this.#directory}`)
    }
    print(`${this.#passed} passed, ${this.#failures.length} failed, ${this.#skipped} skipped`)
  }
}

export function print(line: string): void {
  process.stdout.write(`${line}\n`)
}
