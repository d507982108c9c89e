/** Stores the outcome of each part of `.ci/long` under the commit on which it ran. */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

export interface Outcome {
  readonly minutes: number
  /** The commands include their seeds, so running one repeats its failure. */
  readonly failedCommands: readonly string[]
  /** The checks that were skipped, each with its reason. */
  readonly unchecked: readonly string[]
}

export type Verdict = 'passed' | 'incomplete' | 'FAILED' | 'not run'

export function verdictOf(outcome: Outcome | undefined): Verdict {
  if (outcome === undefined) return 'not run'
  if (outcome.failedCommands.length > 0) return 'FAILED'
  return outcome.unchecked.length > 0 ? 'incomplete' : 'passed'
}

export class Outcomes {
  /** Undefined if the working tree is not that of a commit. No outcome is then read or stored. */
  readonly commit: string | undefined
  readonly #root: string

  constructor(root: string) {
    this.#root = root
    this.commit = cleanCommit(root)
  }

  get(part: string): Outcome | undefined {
    if (this.commit === undefined) return undefined
    const file = this.#fileOf(this.commit, part)
    return existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : undefined
  }

  /** Stores nothing if the working tree has changed since the run began. */
  set(part: string, outcome: Outcome): void {
    if (this.commit === undefined || cleanCommit(this.#root) !== this.commit) return
    const file = this.#fileOf(this.commit, part)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(`${file}.tmp`, JSON.stringify(outcome))
    renameSync(`${file}.tmp`, file)
  }

  #fileOf(commit: string, part: string): string {
    return join(this.#root, 'dist/ci', commit, `${part}.json`)
  }
}

function cleanCommit(cwd: string): string | undefined {
  const git = (...args: string[]): string | undefined => {
    const { status, stdout } = spawnSync('git', args, { cwd, encoding: 'utf8' })
    return status === 0 ? stdout.trim() : undefined
  }
  return git('status', '--porcelain') === '' ? git('rev-parse', 'HEAD') : undefined
}
