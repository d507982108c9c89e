/**
 * Mutation testing: `node chaos-tests/sim/mutate.ts [--bug ID-OR-NAME,...] [OPTION]...`.
 *
 * Applies each deliberate bug, and checks that the test that it names and the stored plans that
 * name it fail. Prints the results as a Markdown table. `--shard I --shards N` selects every Nth
 * bug, and `--plans` checks only the stored plans.
 *
 * A plan's seed decides the order of events, and any change to the product can alter that order.
 * `--reseed` tries up to `--seeds` seeds for each plan, and stores the first that catches its bug.
 */

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { shareCompileCache } from '../../base/testing/build.ts'
import { reduceCompilerWork } from '../../base/testing/compiler-flags.ts'
import { checkedArgs, exitWithUsage, whole } from '../../base/testing/flags.ts'
import { BUGS } from './bugs.ts'
import type { Bug } from './mutations.ts'
import type { Plan } from './runner/plan.ts'
import { SimThread } from './runner/threads.ts'
import { storedPlans, storeSeed } from './stored-plans.ts'

const ROOT = join(import.meta.dirname, '../../')
const PLANT = `--import=${import.meta.resolve('./plant.ts')}`

const { values } = checkedArgs(
  { seeds: whole(1), shard: whole(1), shards: whole(1) },
  {
    options: {
      seeds: { type: 'string', default: '200' },
      bug: { type: 'string', default: '' },
      plans: { type: 'boolean', default: false },
      reseed: { type: 'boolean', default: false },
      shard: { type: 'string', default: '1' },
      shards: { type: 'string', default: '1' },
    },
  },
)

interface Row {
  readonly isCaught: boolean
  readonly text: string
}

const missed = (text: string): Row => ({ isCaught: false, text })
const environmentOf = ({ id }: Bug) => ({ ...process.env, PLANTED_BUG: id })

function* withSeeds(plan: Plan, count: number): Generator<Plan> {
  for (let seed = plan.seed; seed < plan.seed + count; seed++) yield { ...plan, seed }
}

/** Finds a plan that fails with the bug and passes on `original`, which runs the unchanged code. */
async function find(bug: Bug, original: SimThread, plans: Iterable<Plan>) {
  const thread = new SimThread({ execArgv: [PLANT], env: environmentOf(bug) })
  try {
    for (const plan of plans) {
      const checker = (await thread.run(plan)).violations[0]?.checker
      if (checker === undefined) continue
      const without = (await original.run(plan)).violations[0]?.checker
      if (without === undefined) return { plan, checker }
      process.stderr.write(`${bug.id}: seed ${plan.seed} fails without it too: ${without}\n`)
      process.exitCode = 1
    }
    return undefined
  } finally {
    await thread.close()
  }
}

/** Returns the title of the first test that fails, which is empty if the process has crashed. */
function firstFailure(words: readonly string[], env = process.env): string | undefined {
  const mocha = ['node_modules/mocha/bin/mocha.js', '--bail', '--reporter=tap', '--timeout=120000']
  const { status, stdout } = spawnSync(process.execPath, [...mocha, ...words], {
    cwd: ROOT,
    env,
    encoding: 'utf8',
    maxBuffer: Number.POSITIVE_INFINITY,
  })
  return status === 0 ? undefined : (/^not ok \d+ (.*)/m.exec(stdout)?.[1] ?? '')
}

/** A test catches a bug if its short form, which `.ci/long` runs, fails only with the bug. */
function testRow(bug: Bug, test: string): Row {
  const NODE_OPTIONS = `${process.env['NODE_OPTIONS'] ?? ''} ${PLANT}`
  const title = firstFailure([test], { ...environmentOf(bug), NODE_OPTIONS })
  if (title === undefined) return missed(`${test} passes`)
  const only = ['--fail-zero', '--fgrep', title]
  // A title that names a hook selects no test, so the whole file gets a second chance.
  if (firstFailure([test, ...only]) !== undefined && firstFailure([test]) !== undefined)
    return missed(`${test} fails without it too`)
  return { isCaught: true, text: `${test}: ${title || 'the process crashes'}` }
}

async function planRow(bug: Bug, original: SimThread, name: string, plan: Plan): Promise<Row> {
  const count = values.reseed ? Number(values.seeds) : 1
  const finding = await find(bug, original, withSeeds(plan, count))
  if (finding === undefined) return missed(`${name} passes${values.reseed ? '' : '; try --reseed'}`)
  if (finding.plan.seed !== plan.seed) storeSeed(name, finding.plan.seed)
  return { isCaught: true, text: `${name}: ${finding.checker}` }
}

async function* rowsOf(bug: Bug, original: SimThread): AsyncGenerator<Row> {
  for (const [name, plan] of storedPlans()) {
    if (plan.bug === bug.id) yield await planRow(bug, original, name, plan)
  }
  if (bug.test !== undefined && !values.plans) yield testRow(bug, bug.test)
}

const parts = values.bug.split(',')
const matches = ({ id, name }: Bug, part: string) => id.includes(part) || name.includes(part)
for (const part of parts.filter((part) => !BUGS.some((bug) => matches(bug, part)))) {
  exitWithUsage(`--bug '${part}' matches no bug in chaos-tests/sim/bugs/`)
}
if (Number(values.shard) > Number(values.shards)) exitWithUsage('--shard exceeds --shards')
const selected = BUGS.filter((bug) => parts.some((part) => matches(bug, part))).filter(
  (_, index) => index % Number(values.shards) === Number(values.shard) - 1,
)

// Each bug runs only a few seeds on a new thread.
reduceCompilerWork()
shareCompileCache()
const original = new SimThread()
process.stdout.write('| Bug | Result | Test or plan |\n|---|---|---|\n')
for (const bug of selected) {
  for await (const { isCaught, text } of rowsOf(bug, original)) {
    if (!isCaught) process.exitCode = 1
    process.stdout.write(`| ${bug.id} | ${isCaught ? 'caught' : 'MISSED'} | ${text} |\n`)
  }
}
await original.close()
