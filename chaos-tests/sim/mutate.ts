/**
 * Mutation testing: `npm run chaos:bugs -- [--seeds N] [--bug ID-OR-NAME,...] [--pace NAME]`.
 *
 * Applies each deliberate bug to a copy of dist/, and runs the test that the bug names, the
 * stored plans that name it, and seeds with its faults until one fails that passes without the bug.
 * Without `--pace`, the runs are short and crowded. Prints the results as a Markdown table.
 * `--shard I --shards N` selects every Nth bug.
 *
 * A plan's seed decides the order of events, and any change to the product can alter that order.
 * `--plans` checks only the stored plans, and `--reseed` stores a new seed in each that misses.
 */

import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { setFlagsFromString } from 'node:v8'
import { checkedArgs, exitWithUsage, oneOf, whole } from '../../base/testing/flags.ts'
import { BUGS } from './bugs.ts'
import { type Bug, mutate, OutOfDate } from './mutations.ts'
import { PACE_NAMES, paceNamed } from './runner/paces.ts'
import type { Plan, PlanOptions } from './runner/plan.ts'
import { planOfSeed } from './runner/run-seed.ts'
import { SimThread } from './runner/threads.ts'
import { storedPlans, storeSeed } from './stored-plans.ts'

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
      plans: { type: 'boolean', default: false },
      reseed: { type: 'boolean', default: false },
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

interface Row {
  readonly by: string
  /** The number of seeds that were needed, or '-' if the bug was missed. */
  readonly seeds: string
}

const PLANS = [...storedPlans()]
const plansOf = ({ id }: Bug) => PLANS.filter(([, plan]) => plan.bug === id)

function* seedsFrom(from: number, count: number, planOf: (seed: number) => Plan): Generator<Plan> {
  for (let seed = from; seed < from + count; seed++) yield planOf(seed)
}

/** Applies a bug to the file, and returns the original text. Throws OutOfDate. */
function plant(path: string, { id, mutation }: Bug): string {
  const text = readFileSync(path, 'utf8')
  writeFileSync(path, mutate(text, id, mutation))
  return text
}

/** Finds a plan that fails with the bug and passes on `original`, the unchanged build. */
async function find(
  copy: string,
  bug: Bug,
  original: SimThread,
  plans: Iterable<Plan>,
): Promise<Finding | undefined> {
  const path = join(copy, 'dist', bug.file)
  const text = plant(path, bug)
  const thread = new SimThread(pathToFileURL(join(copy, 'dist/chaos-tests/sim/runner/threads.js')))
  try {
    for (const plan of plans) {
      const { seed } = plan
      const checker = (await thread.run(plan)).violations[0]?.checker
      if (checker === undefined) continue
      const without = (await original.run(plan)).violations[0]?.checker
      if (without === undefined) return { seed, checker }
      process.stderr.write(`${bug.name}: seed ${seed} fails without it too: ${without}\n`)
      process.exitCode = 1
    }
    return undefined
  } finally {
    await thread.close()
    writeFileSync(path, text)
  }
}

function passes(copy: string, test: string): boolean {
  const options = [
    '--no-config',
    '--bail',
    '--require',
    'dist/tools/test/leak-check.js',
    '--require',
    'dist/tools/test/property-seed.js',
    '--timeout',
    '60000',
  ]
  const mocha = join(copy, 'node_modules/mocha/bin/mocha.js')
  const { status } = spawnSync(process.execPath, [mocha, ...options, `dist/${test}`], {
    cwd: copy,
    env: { ...process.env, LONG_TESTS: 'true' },
  })
  return status === 0
}

/** A test finds a bug if it fails with the bug and passes without it. */
function testRow(copy: string, bug: Bug, test: string): Row {
  const name = test.replace('.js', '.ts')
  const path = join(copy, 'dist', bug.file)
  const text = plant(path, bug)
  const passesWithBug = passes(copy, test)
  writeFileSync(path, text)
  if (passesWithBug) return { by: `${name} does not find it`, seeds: '-' }
  if (!passes(copy, test)) return { by: `${name} fails without it too`, seeds: '-' }
  return { by: `\`${name}\``, seeds: '' }
}

async function planRow(
  copy: string,
  bug: Bug,
  original: SimThread,
  name: string,
  plan: Plan,
): Promise<Row> {
  const count = values.reseed ? Number(values.seeds) : 1
  const plans = seedsFrom(plan.seed, count, (seed) => ({ ...plan, seed }))
  const finding = await find(copy, bug, original, plans)
  if (finding === undefined) return { by: `${name} does not find it; try --reseed`, seeds: '-' }
  if (finding.seed !== plan.seed) storeSeed(name, finding.seed)
  return { by: `\`${finding.checker}\` in ${name}`, seeds: `${finding.seed - plan.seed + 1}` }
}

async function seedsRow(copy: string, bug: Bug, original: SimThread): Promise<Row> {
  const { nodes = 3, faults } = bug
  const options = { nodes, ...LENGTH, ...(faults && { faults }) }
  const from = Number(values.from)
  const planOf = (seed: number) => ({ ...planOfSeed(seed, options), isCoreOnly: false })
  const finding = await find(copy, bug, original, seedsFrom(from, Number(values.seeds), planOf))
  if (finding === undefined) return { by: `nothing within ${values.seeds} seeds`, seeds: '-' }
  return { by: `\`${finding.checker}\``, seeds: `${finding.seed - from + 1}` }
}

async function* rowsOf(copy: string, bug: Bug, original: SimThread): AsyncGenerator<Row> {
  const plans = plansOf(bug)
  try {
    for (const [name, plan] of plans) yield await planRow(copy, bug, original, name, plan)
    if (values.plans) return
    if (bug.test !== undefined) yield testRow(copy, bug, bug.test)
    else if (bug.faults !== undefined || plans.length === 0)
      yield await seedsRow(copy, bug, original)
  } catch (error) {
    if (!(error instanceof OutOfDate)) throw error
    yield { by: error.message, seeds: '-' }
  }
}

async function main(): Promise<number> {
  // Each bug runs only a few seeds on a new thread, so heavy inlining costs more than it saves.
  // This limit makes the first seeds of a thread 15 % cheaper.
  setFlagsFromString('--max-inlined-bytecode-size-cumulative=100')
  for (const part of values.bug.split(',')) {
    if (BUGS.some(({ id, name }) => id.includes(part) || name.includes(part))) continue
    exitWithUsage(`--bug '${part}' matches no bug in chaos-tests/sim/bugs/`)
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
      let before = process.cpuUsage()
      for await (const row of rowsOf(copy, bug, original)) {
        const { user, system } = process.cpuUsage(before)
        before = process.cpuUsage()
        if (row.seeds === '-') missed++
        const coreSeconds = row.seeds === '' ? '' : ((user + system) / 1e6).toFixed(0)
        process.stdout.write(`| ${bug.name} | ${row.by} | ${row.seeds} | ${coreSeconds} |\n`)
      }
    }
  } finally {
    await original.close()
    rmSync(copy, { recursive: true, force: true })
  }
  return missed
}

if ((await main()) > 0) process.exitCode = 1
