/**
 * Mutation testing: `npm run chaos:bugs -- [--seeds N] [--bug ID-OR-NAME,...] [--pace NAME]`.
 *
 * Applies each deliberate bug to a copy of dist/, and runs either the test that the bug names or
 * seeds until one fails that passes without the bug. Without `--pace`, the runs are short and
 * crowded. Prints the results as a Markdown table. `--shard I --shards N` selects every Nth bug.
 */

import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { setFlagsFromString } from 'node:v8'
import { checkedArgs, exitWithUsage, oneOf, whole } from '../../base/testing/flags.ts'
import { BUGS, type Bug } from './bugs.ts'
import { mutate, OutOfDate } from './mutations.ts'
import { PACE_NAMES, paceNamed } from './runner/paces.ts'
import type { PlanOptions } from './runner/plan.ts'
import { planOfSeed } from './runner/run-seed.ts'
import { SimThread } from './runner/threads.ts'

const DIST = join(dirname(fileURLToPath(import.meta.url)), '../..')
const SAFETY_MS = 8000
/**
 * The length of the liveness phase. It is short, because the deliberate bugs cause violations
 * earlier, while faults are being injected.
 */
const LIVENESS_MS = 2000

const { values } = checkedArgs(
  { seeds: whole(1), from: whole(0), shard: whole(1), shards: whole(1), pace: oneOf(PACE_NAMES) },
  {
    options: {
      seeds: { type: 'string', default: '200' },
      from: { type: 'string', default: '1' },
      bug: { type: 'string', default: '' },
      pace: { type: 'string' },
      shard: { type: 'string', default: '1' },
      shards: { type: 'string', default: '1' },
    },
  },
)
const LENGTH: PlanOptions =
  values.pace === undefined
    ? { safetyMs: SAFETY_MS, livenessMs: LIVENESS_MS }
    : { pace: paceNamed(values.pace) }

interface Finding {
  readonly seed: number
  readonly checker: string
}

/** Runs a seed, and returns the first checker that reports a violation, if any. */
async function firstViolation(
  thread: SimThread,
  bug: Bug,
  seed: number,
): Promise<string | undefined> {
  const { nodes = 3, faults } = bug
  const options = { nodes, ...LENGTH }
  const plan = planOfSeed(seed, faults === undefined ? options : { ...options, faults })
  const { violations } = await thread.run({ ...plan, isCoreOnly: false })
  return violations[0]?.checker
}

/** Applies a bug to the file, and returns the original text. Throws OutOfDate. */
function plant(path: string, { id, mutation }: Bug): string {
  const text = readFileSync(path, 'utf8')
  writeFileSync(path, mutate(text, id, mutation))
  return text
}

/** Finds a seed that fails with the bug and passes on `original`, the unchanged build. */
async function find(copy: string, bug: Bug, original: SimThread): Promise<Finding | undefined> {
  const path = join(copy, 'dist', bug.file)
  const text = plant(path, bug)
  const thread = new SimThread(pathToFileURL(join(copy, 'dist/chaos-tests/sim/runner/threads.js')))
  try {
    const from = Number(values.from)
    for (let seed = from; seed < from + Number(values.seeds); seed++) {
      const checker = await firstViolation(thread, bug, seed)
      if (checker === undefined) continue
      const without = await firstViolation(original, bug, seed)
      if (without === undefined) return { seed, checker }
      process.stderr.write(`${bug.name}: seed ${seed} fails without it too: ${without}\n`)
    }
    return undefined
  } finally {
    await thread.close()
    writeFileSync(path, text)
  }
}

/** Returns whether the test fails with the bug and passes without it. */
function isCaught(copy: string, bug: Bug, test: string): boolean {
  const passes = () => {
    const options = [
      '--no-config',
      '--require',
      'dist/tools/test/leak-check.js',
      '--timeout',
      '60000',
    ]
    const mocha = join(copy, 'node_modules/mocha/bin/mocha.js')
    const { status } = spawnSync(process.execPath, [mocha, ...options, `dist/${test}`], {
      cwd: copy,
    })
    return status === 0
  }
  const text = plant(join(copy, 'dist', bug.file), bug)
  const hasPassed = passes()
  writeFileSync(join(copy, 'dist', bug.file), text)
  return !hasPassed && passes()
}

async function rowOf(
  copy: string,
  bug: Bug,
  original: SimThread,
): Promise<{ by: string; seeds: string }> {
  try {
    if (bug.test !== undefined) {
      const name = bug.test.replace('.js', '.ts')
      return isCaught(copy, bug, bug.test)
        ? { by: `\`${name}\``, seeds: '' }
        : { by: `${name} does not find it`, seeds: '-' }
    }
    const finding = await find(copy, bug, original)
    if (finding === undefined) return { by: `nothing within ${values.seeds} seeds`, seeds: '-' }
    return { by: `\`${finding.checker}\``, seeds: `${finding.seed - Number(values.from) + 1}` }
  } catch (error) {
    if (error instanceof OutOfDate) return { by: error.message, seeds: '-' }
    throw error
  }
}

async function main(): Promise<number> {
  // Each bug runs only a few seeds on a new thread, so heavy inlining costs more than it saves.
  // This limit makes the first seeds of a thread 15 % cheaper.
  setFlagsFromString('--max-inlined-bytecode-size-cumulative=100')
  for (const part of values.bug.split(',')) {
    if (BUGS.some(({ id, name }) => id.includes(part) || name.includes(part))) continue
    exitWithUsage(`--bug '${part}' matches no bug in chaos-tests/sim/bugs.ts`)
  }
  if (Number(values.shard) > Number(values.shards)) exitWithUsage('--shard exceeds --shards')
  const copy = mkdtempSync(join(tmpdir(), 'odradek-bugs-'))
  const isSelected = ({ id, name }: Bug) =>
    values.bug.split(',').some((part) => id.includes(part) || name.includes(part))
  const isInShard = (_: Bug, index: number) =>
    index % Number(values.shards) === Number(values.shard) - 1
  const original = new SimThread()
  let missed = 0
  try {
    cpSync(DIST, join(copy, 'dist'), { recursive: true })
    symlinkSync(join(DIST, '../node_modules'), join(copy, 'node_modules'))
    cpSync(join(DIST, '../proto'), join(copy, 'proto'), { recursive: true })
    writeFileSync(join(copy, 'package.json'), '{"type":"module"}\n')
    process.stdout.write('| bug | found by | seeds | core s |\n|---|---|---|---|\n')
    for (const bug of BUGS.filter(isSelected).filter(isInShard)) {
      const before = process.cpuUsage()
      const row = await rowOf(copy, bug, original)
      const { user, system } = process.cpuUsage(before)
      if (row.seeds === '-') missed++
      const coreSeconds = bug.test === undefined ? ((user + system) / 1e6).toFixed(0) : ''
      process.stdout.write(`| ${bug.name} | ${row.by} | ${row.seeds} | ${coreSeconds} |\n`)
    }
  } finally {
    await original.close()
    rmSync(copy, { recursive: true, force: true })
  }
  return missed
}

process.exitCode = (await main()) === 0 ? 0 : 1
