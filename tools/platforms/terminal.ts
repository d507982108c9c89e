/** A command line that runs in a pseudo-terminal, which under Wine is a Windows console. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { stripVTControlCharacters } from 'node:util'
import { until } from '../../base/testing/until.ts'

/** A node can take a minute to start in an emulator. */
const TIMEOUT_MS = 300_000
const HANGUP_MS = 10_000

export class Terminal {
  /** Resolves with the exit code. */
  readonly ended: Promise<number | null>
  readonly #child: ChildProcess
  #raw = ''

  constructor(line: string, cwd: string, env: NodeJS.ProcessEnv) {
    const args = ['--quiet', '--return', '--command', `stty cols 400 rows 200; ${line}`]
    const options = { cwd, env: { ...process.env, SHELL: '/bin/bash', NO_COLOR: '1', ...env } }
    this.#child = spawn('script', [...args, '/dev/null'], options)
    this.#child.stdout!.setEncoding('utf8').on('data', (text: string) => (this.#raw += text))
    this.ended = once(this.#child, 'close').then(([code]) => code)
  }

  /** The text on the screen. Wine moves the cursor instead of writing spaces. */
  get output(): string {
    const moves = new RegExp(`${String.fromCharCode(27)}\\[(\\d*)C`, 'g')
    const spaced = this.#raw.replace(moves, (_all, count) => ' '.repeat(Number(count || 1)))
    return stripVTControlCharacters(spaced).replaceAll('\r', '')
  }

  /** Waits for output, and fails if the command ends without it. */
  async until(pattern: RegExp): Promise<RegExpExecArray> {
    let hasEnded = false
    void this.ended.then(() => (hasEnded = true))
    const describe = () => `the output matches ${pattern}:\n${this.output}`
    await until(describe, () => hasEnded || pattern.test(this.output), { timeoutMs: TIMEOUT_MS })
    assert.match(this.output, pattern)
    return pattern.exec(this.output)!
  }

  /** Presses Ctrl-C, and returns the exit code. */
  interrupt(): Promise<number | null> {
    this.#child.stdin!.write('\x03')
    return this.ended
  }

  /** Ends the command if it is still running, by closing the terminal if necessary. */
  async close(): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), HANGUP_MS)
    await this.interrupt()
    clearTimeout(timer)
  }
}
