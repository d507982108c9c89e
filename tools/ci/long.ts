/**
 * Runs the named parts of `.ci/long`, or all of them. A failed command does not stop the run, so
 * that one run shows every failure.
 */
import { spawnSync } from 'node:child_process'
import { checkedArgs, exitWithUsage } from '../../base/testing/flags.ts'
import { ROOT } from '../test/files.ts'
import { commandsOf, PARTS, type Part } from './parts.ts'

const PART_MINUTES_MAX = 30

const USAGE = `Usage: .ci/long [--dry-run] [PART]...

Run the named parts, or all of them. --dry-run only prints their commands.

${PARTS.map(({ name, description }) => `  ${name.padEnd(15)}${description}`).join('\n')}`

interface Outcome {
  readonly part: Part
  readonly minutes: number
  readonly failedCommands: readonly string[]
}

function run(part: Part): Outcome {
  const startMs = performance.now()
  const failedCommands = commandsOf(part).filter((command) => {
    process.stdout.write(`\n[${part.name}] ${command}\n`)
    return spawnSync('bash', ['-c', command], { cwd: ROOT, stdio: 'inherit' }).status !== 0
  })
  return { part, minutes: (performance.now() - startMs) / 60_000, failedCommands }
}

function describeOutcome({ part, minutes, failedCommands }: Outcome): string {
  const verdict = failedCommands.length === 0 ? 'passed' : 'FAILED'
  const excess = minutes > PART_MINUTES_MAX ? `, over the budget of ${PART_MINUTES_MAX}` : ''
  const heading = `${part.name}: ${verdict} in ${minutes.toFixed(1)} minutes${excess}`
  return [heading, ...failedCommands].join('\n  ')
}

function partNamed(name: string): Part {
  const part = PARTS.find((part) => part.name === name)
  return part ?? exitWithUsage(`There is no part named '${name}'.\n\n${USAGE}`)
}

const { values, positionals } = checkedArgs(
  {},
  {
    allowPositionals: true,
    options: { 'dry-run': { type: 'boolean' }, help: { type: 'boolean', short: 'h' } },
  },
)
const parts = positionals.length === 0 ? PARTS : positionals.map(partNamed)
if (values.help === true) {
  process.stdout.write(`${USAGE}\n`)
} else if (values['dry-run'] === true) {
  for (const part of parts) {
    for (const command of commandsOf(part)) process.stdout.write(`[${part.name}] ${command}\n`)
  }
} else {
  const outcomes = parts.map(run)
  process.stdout.write(`\n${outcomes.map(describeOutcome).join('\n')}\n`)
  process.exitCode = outcomes.some(({ failedCommands }) => failedCommands.length > 0) ? 1 : 0
}
