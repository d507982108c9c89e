/**
 * Runs the named parts of `.ci/long`, or all of them, and with `--search` those of `.ci/search`. A
 * failed command does not stop the run, so that one run shows every failure.
 */
import { spawnSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { checkedArgs, exitWithUsage } from '../../base/testing/flags.ts'
import { UNCHECKED_FILE } from '../../base/testing/unchecked.ts'
import { ROOT } from '../test/files.ts'
import { type Outcome, Outcomes, verdictOf } from './outcomes.ts'
import { PARTS, type Part, searchParts } from './parts.ts'

const PART_MINUTES_MAX = 20
const isSearch = process.argv.includes('--search')
const ALL = isSearch ? searchParts(randomInt(2, 2 ** 31)) : PARTS

const STORED_OPTIONS = `  --resume       Skip the parts that have passed on the present commit
  --status       Only show which parts have passed on the present commit
`
const USAGE = `Usage: .ci/${isSearch ? 'search' : 'long'} [OPTION] [PART]...

Run the named parts, or all of them. A part that has to skip a check, for lack of root or of a
tool, is incomplete. The exit code is 0 only if every part has passed.

${isSearch ? '' : STORED_OPTIONS}  --dry-run      Only print the commands
  --list         Only print the names of the parts, as JSON

Parts:
${ALL.map(({ name, description }) => `  ${name.padEnd(15)}${description}`).join('\n')}`

function run(part: Part): Outcome {
  const startMs = performance.now()
  const folder = mkdtempSync(join(tmpdir(), 'odradek-part-'))
  const file = join(folder, 'unchecked')
  writeFileSync(file, '')
  const env = { ...process.env, [UNCHECKED_FILE]: file }
  const failedCommands = part.commands.filter((command) => {
    process.stdout.write(`\n[${part.name}] ${command}\n`)
    return spawnSync('bash', ['-c', command], { cwd: ROOT, stdio: 'inherit', env }).status !== 0
  })
  const unchecked = [...new Set(readFileSync(file, 'utf8').match(/.+/g))]
  rmSync(folder, { recursive: true })
  return { minutes: (performance.now() - startMs) / 60_000, failedCommands, unchecked }
}

function hasPassed(outcome: Outcome | undefined): boolean {
  return verdictOf(outcome) === 'passed'
}

function describeOutcome(part: Part, outcome: Outcome | undefined): string {
  const verdict = verdictOf(outcome)
  if (outcome === undefined) return `${part.name}: ${verdict}`
  const { minutes, failedCommands, unchecked } = outcome
  const isLate = !isSearch && minutes > PART_MINUTES_MAX
  const excess = isLate ? `, over the budget of ${PART_MINUTES_MAX}` : ''
  const heading = `${part.name}: ${verdict} after ${minutes.toFixed(1)} minutes${excess}`
  if (verdict === 'passed') return heading
  if (verdict === 'incomplete') return [`${heading}. It skipped:`, ...unchecked].join('\n  ')
  return [`${heading}. To repeat the failure, run:`, ...failedCommands].join('\n  ')
}

function partNamed(name: string): Part {
  const part = ALL.find((part) => part.name === name)
  return part ?? exitWithUsage(`There is no part named '${name}'.\n\n${USAGE}`)
}

const { values, positionals } = checkedArgs(
  {},
  {
    allowPositionals: true,
    options: {
      search: { type: 'boolean' },
      resume: { type: 'boolean' },
      status: { type: 'boolean' },
      'dry-run': { type: 'boolean' },
      list: { type: 'boolean' },
      help: { type: 'boolean', short: 'h' },
    },
  },
)
const parts = positionals.length === 0 ? ALL : positionals.map(partNamed)
if (values.help === true) {
  process.stdout.write(`${USAGE}\n`)
} else if (values.list === true) {
  process.stdout.write(`${JSON.stringify(parts.map(({ name }) => name))}\n`)
} else if (values['dry-run'] === true) {
  for (const part of parts) {
    for (const command of part.commands) process.stdout.write(`[${part.name}] ${command}\n`)
  }
} else {
  const outcomes = isSearch ? search() : check()
  const lines = parts.map((part, index) => describeOutcome(part, outcomes[index]))
  process.stdout.write(`\n${lines.join('\n')}\n`)
  process.exitCode = outcomes.every(hasPassed) ? 0 : 1
}

/** A search has other seeds each time, so its outcomes are not stored. */
function search(): Outcome[] {
  if (values.resume || values.status) exitWithUsage(`A search stores no results.\n\n${USAGE}`)
  return parts.map(run)
}

function check(): (Outcome | undefined)[] {
  const stored = new Outcomes(ROOT)
  const heading =
    stored.commit === undefined
      ? 'Results are not stored, because the working tree is not that of a commit.'
      : `Commit ${stored.commit}`
  process.stdout.write(`${heading}\n`)
  return parts.map((part) => {
    const earlier = stored.get(part.name)
    if (values.status === true || (values.resume === true && hasPassed(earlier))) return earlier
    const outcome = run(part)
    stored.set(part.name, outcome)
    return outcome
  })
}
