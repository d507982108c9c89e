/*
 * The entry point of `npm run chaos`, which runs a simulated cluster under faults. See USAGE.
 *
 * It prints a line for each seed, and then the faults and the guarantees of all seeds together.
 * Each failure prints one line with the seed, the commit and the violated guarantee, and writes a
 * directory with the plan, history and logs. `--seed S` runs one seed twice, compares the trace
 * hashes, shrinks the plan if it fails, and writes the directory even if it passes.
 */

import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { reduceCompilerWork } from '../../base/testing/compiler-flags.ts'
import { checkedArgs, NOT_NEGATIVE, POSITIVE, whole } from '../../base/testing/flags.ts'
import type { Evidence } from '../checkers/guarantees.ts'
import { serialize } from '../checkers/history.ts'
import { counted, duration, number } from '../report/format.ts'
import { reportPage } from '../report/page.ts'
import { combine, type Summary, summarize, summaryText, totalOf } from '../report/summary.ts'
import { withoutLost } from './faults/disaster.ts'
import { ACT_NAMES, type ActName } from './faults/operator-actions.ts'
import { missedIn, reachedIn } from './observers/coverage-goals.ts'
import { loadBuild } from './runner/builds.ts'
import { PACE_NAMES, paceNamed } from './runner/paces.ts'
import { FAULT_NAMES, type Plan } from './runner/plan.ts'
import { describePlan, planOfSeed } from './runner/run-seed.ts'
import { shrink } from './runner/shrink.ts'
import { type RunResult, runPlan as runWhole } from './runner/sim-run.ts'
import { SimThread } from './runner/threads.ts'

const HOUR_MS = 3_600_000
const DEFAULT_SEEDS = 20

const USAGE = `Usage: npm run chaos -- [OPTION]...

Run a simulated cluster under faults and check its guarantees. See docs/internals/simulation.md.

What to run:
  --seeds N             Run N seeds (default: ${DEFAULT_SEEDS})
  --from S              Start with seed S (default: 1)
  --hours H             Run seeds until H hours of virtual time have passed
  --seed S              Run only seed S, twice, and shrink its plan if it fails
  --plan FILE           Like --seed, but run a saved plan

Shape of each run (chosen by the seed unless given):
  --nodes N             Number of nodes in the cluster
  --seconds S           Inject faults for S seconds of virtual time
  --pace NAME           Load profile: ${PACE_NAMES.join(', ')}
  --faults NAME,...     Inject only these faults
  --acts NAME,...       Simulate an operator who performs only these actions, or 'all'

Checks and output:
  --twice               Run each seed twice and fail if the two runs differ
  --coverage            Fail if a fault or code path was not exercised by any seed
  --beside DIR          Run the Odradek build in DIR on every second node
  --ignore CODE,...     Ignore violations with these checker codes
  --failures N          Stop after N failed seeds (default: 20)
  --shrink N            Spend at most N runs on shrinking a failing plan (default: 200)
  --parallel N          Run N seeds concurrently (default: the number of cores)
  --out DIR             Write plans, logs and reports to DIR (default: dist/chaos)
  --verbose             Print each plan, the speed, and the faults and code paths not exercised
  --help                Print this help

Faults:
${wrapNames(FAULT_NAMES)}

Operator actions:
${wrapNames(ACT_NAMES)}`

/** Formats names as indented lines that fit a terminal. */
function wrapNames(names: readonly string[]): string {
  return names
    .join(' ')
    .replaceAll(/(.{1,92})(?: |$)/g, '  $1\n')
    .trimEnd()
}

process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  // The pipe was closed, for example by `| head`.
  if (error.code === 'EPIPE') process.exit(0)
  throw error
})

const values = parseFlags()

function parseFlags() {
  try {
    const { values } = checkedArgs(
      {
        seeds: whole(1),
        seed: whole(0),
        from: whole(0),
        hours: POSITIVE,
        nodes: whole(1),
        seconds: NOT_NEGATIVE,
        parallel: whole(1),
        failures: whole(1),
        shrink: whole(0),
      },
      {
        options: {
          seeds: { type: 'string' },
          seed: { type: 'string' },
          from: { type: 'string', default: '1' },
          hours: { type: 'string' },
          nodes: { type: 'string' },
          seconds: { type: 'string' },
          faults: { type: 'string' },
          acts: { type: 'string' },
          plan: { type: 'string' },
          beside: { type: 'string' },
          parallel: { type: 'string' },
          out: { type: 'string', default: 'dist/chaos' },
          coverage: { type: 'boolean', default: false },
          failures: { type: 'string', default: '20' },
          ignore: { type: 'string', default: '' },
          shrink: { type: 'string', default: '200' },
          twice: { type: 'boolean', default: false },
          pace: { type: 'string' },
          verbose: { type: 'boolean', default: false },
          help: { type: 'boolean', default: false },
        },
      },
    )
    if (values.plan !== undefined) JSON.parse(readFileSync(values.plan, 'utf8'))
    if (values.beside !== undefined && Number(values.parallel) > 1) {
      throw new RangeError('--beside and --parallel cannot be used together')
    }
    if (values.faults !== undefined) namesIn(values.faults, FAULT_NAMES)
    if (values.acts !== undefined) actNames(values.acts)
    if (values.pace !== undefined) paceNamed(values.pace)
    return values
  } catch (error) {
    process.stderr.write(
      `${(error as Error).message}\nRun with --help to list the valid options.\n`,
    )
    process.exit(2)
  }
}

const print = (line: string) => process.stdout.write(`${line}\n`)

/** Returns this process's CPU time, which does not depend on other load on the machine. */
function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

const otherBuild = values.beside === undefined ? undefined : await loadBuild(values.beside)

type Play = (plan: Plan) => Promise<RunResult>

const playHere: Play = (plan) => runWhole(plan, otherBuild)

/** Runs a plan and drops the violations named by `--ignore`. */
async function runPlan(plan: Plan, play = playHere): Promise<RunResult> {
  const result = await play(plan)
  const ignored = values.ignore.split(',')
  return {
    ...result,
    violations: result.violations.filter(({ checker }) => !ignored.includes(checker)),
  }
}

function planOf(seed: number): Plan {
  return planOfSeed(seed, {
    ...(values.nodes === undefined ? {} : { nodes: Number(values.nodes) }),
    ...(values.seconds === undefined ? {} : { safetyMs: Number(values.seconds) * 1000 }),
    ...(values.faults === undefined ? {} : { faults: namesIn(values.faults, FAULT_NAMES) }),
    ...(values.acts === undefined ? {} : { acts: actNames(values.acts), pace: 'operated' }),
    ...(values.pace === undefined ? {} : { pace: paceNamed(values.pace) }),
  })
}

function namesIn<Name extends string>(list: string, names: readonly Name[]): Name[] {
  return list.split(',').map((name) => {
    const found = names.find((known) => known === name)
    if (found === undefined) throw new RangeError(`Unknown fault or operator action '${name}'`)
    return found
  })
}

function actNames(list: string): readonly ActName[] {
  return list === 'all' ? ACT_NAMES : namesIn(list, ACT_NAMES)
}

function commit(): string {
  try {
    return execFileSync('git', ['rev-parse', '--short', 'HEAD'], {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
    }).trim()
  } catch {
    return 'unknown'
  }
}

function evidenceOf({ plan, history, violations, observed }: RunResult): Evidence {
  return { history: withoutLost(history, plan.topics), violations, observed }
}

function seedLine({ plan, virtualMs, violations }: RunResult, { faults, writes }: Summary): string {
  const column = (count: number, width: number, noun: string) =>
    `${number(count).padStart(width)} ${noun}${count === 1 ? ' ' : 's'}`
  return [
    `seed ${String(plan.seed).padEnd(4)}`,
    violations.length === 0 ? 'passed' : 'FAILED',
    column(plan.nodes, 1, 'node'),
    column(plan.actors.length, 2, 'client'),
    duration(virtualMs).padStart(7),
    column(totalOf(faults), 3, 'fault'),
    `${column(writes.acknowledged, 7, 'record')} acknowledged`,
  ].join('  ')
}

/** Writes a run's plan, history, logs and report to a directory, and returns its path. */
function saveRun(result: RunResult): string {
  const { plan, violations, traceHash } = result
  const folder = join(values.out, `seed-${plan.seed}`)
  mkdirSync(folder, { recursive: true })
  const run = { seed: plan.seed, commit: commit(), traceHash, virtualMs: result.virtualMs }
  writeFileSync(join(folder, 'run.json'), `${JSON.stringify(run, null, 1)}\n`)
  writeFileSync(join(folder, 'plan.json'), `${JSON.stringify(plan, null, 1)}\n`)
  writeFileSync(join(folder, 'history.jsonl'), serialize(result.history))
  for (const [node, log] of result.logs) writeFileSync(join(folder, `${node}.log`), log)
  writeFileSync(
    join(folder, 'violations.txt'),
    violations.map(({ checker, message }) => `${checker}: ${message}\n`).join(''),
  )
  const beside = values.beside === undefined ? '' : ` --beside ${values.beside}`
  const page = reportPage({
    ...evidenceOf(result),
    recorded: result.history,
    durationMs: result.virtualMs,
    title: `${counted(plan.nodes, 'simulated node')}, seed ${plan.seed}, commit ${run.commit}`,
    command: `npm run chaos -- --plan ${join(folder, 'plan.json')}${beside}`,
  })
  writeFileSync(join(folder, 'report.html'), page)
  return folder
}

function report(result: RunResult): void {
  const { plan, violations } = result
  const folder = saveRun(result)
  const [first] = violations
  const summary = first?.message.split('\n')[0]?.slice(0, 200)
  print(
    `FAIL seed ${plan.seed} commit ${commit()} ${first?.checker}: ${summary} [violations: ` +
      `${violations.length}, see ${join(folder, 'report.html')}]`,
  )
}

function describeNondeterminism({ plan, traceHash }: RunResult, again: RunResult): string {
  return (
    `FAIL seed ${plan.seed} is not deterministic: the trace hashes of two runs are ` +
    `${traceHash} and ${again.traceHash}`
  )
}

/** Ranks runs by their rate of records. Fewer than three nodes have no failover to show. */
function busyness({ plan, acknowledged, virtualMs }: RunResult): number {
  return plan.nodes < 3 ? 0 : acknowledged / virtualMs
}

/** Accumulates the results of a series of seeds. */
class Tally {
  readonly reached = new Set<string>()
  readonly failedSeeds = new Set<number>()
  seeds = 0
  virtualMs = 0
  #events = 0
  summary: Summary | undefined
  /** The run whose report is written as an example. */
  busiest: RunResult | undefined
  readonly #startedMs = cpuMs()

  add(result: RunResult, summary: Summary): void {
    this.seeds++
    this.summary = this.summary === undefined ? summary : combine(this.summary, summary)
    if (this.busiest === undefined || busyness(result) > busyness(this.busiest))
      this.busiest = result
    this.addTime(result)
    for (const name of reachedIn(result)) this.reached.add(name)
    if (result.violations.length > 0) this.failedSeeds.add(result.plan.seed)
  }

  get failures(): number {
    return this.failedSeeds.size
  }

  addTime({ virtualMs, eventCount }: RunResult): void {
    this.virtualMs += virtualMs
    this.#events += eventCount
  }

  speed(): string {
    const realMs = cpuMs() - this.#startedMs
    const ratio = (this.virtualMs / realMs).toFixed(0)
    const cost = ((realMs * 1000) / this.#events).toFixed(1)
    return `Speed: ${ratio} x real time on one core, ${cost} us per event`
  }
}

/** Runs `--parallel` copies of `work` concurrently, each with its own simulation thread. */
async function inParallel(seedCount: number, work: (play: Play) => Promise<void>): Promise<void> {
  const defaultLanes = otherBuild === undefined ? availableParallelism() : 1
  const lanes = Math.min(seedCount, Number(values.parallel ?? defaultLanes))
  if (!(lanes > 1)) return work(playHere)
  const threads = Array.from({ length: lanes }, () => new SimThread())
  try {
    await Promise.all(threads.map((thread) => work((plan) => thread.run(plan))))
  } finally {
    for (const thread of threads) await thread.close()
  }
}

/** Returns the last line of the output. `missedCount` is nonzero only with `--coverage`. */
function verdictOf(seedCount: number, failedSeeds: readonly number[], missedCount: number): string {
  const seeds = `${seedCount} ${seedCount === 1 ? 'seed' : 'seeds'}`
  if (failedSeeds.length > 0) {
    return (
      `FAILED: ${failedSeeds.length} of ${seeds} did not pass (${failedSeeds.join(', ')}). ` +
      `To investigate, repeat the command with --seed ${failedSeeds[0]}.`
    )
  }
  if (missedCount === 0) return `PASSED: no guarantee was violated in ${seeds}.`
  return (
    `FAILED: no guarantee was violated in ${seeds}, but ${missedCount} faults or code paths ` +
    'were not exercised.'
  )
}

async function runSeeds(): Promise<number> {
  const from = Number(values.from)
  const most = (option: string | undefined) =>
    option === undefined ? Number.POSITIVE_INFINITY : Number(option)
  const hours = most(values.hours)
  const seeds = most(values.seeds)
  const count = Number.isFinite(seeds) || Number.isFinite(hours) ? seeds : DEFAULT_SEEDS
  const tally = new Tally()
  let begun = 0
  process.stderr.write(`Simulating from seed ${from}\n`)
  const isOver = () =>
    begun >= count ||
    tally.virtualMs >= hours * HOUR_MS ||
    tally.failures >= Number(values.failures)
  await inParallel(count, async (play) => {
    while (!isOver()) {
      const result = await runPlan(planOf(from + begun++), play)
      const { plan, traceHash, violations } = result
      const summary = summarize(evidenceOf(result))
      tally.add(result, summary)
      print(seedLine(result, summary))
      if (values.verbose) print(`seed ${plan.seed} ${traceHash} ${describePlan(plan)}`)
      if (violations.length > 0) report(result)
      if (values.twice) {
        const again = await runPlan(plan, play)
        tally.addTime(again)
        if (again.traceHash !== traceHash) {
          tally.failedSeeds.add(plan.seed)
          print(describeNondeterminism(result, again))
        }
      }
    }
  })
  print(summaryText(tally.summary!))
  print(`Simulated time: ${duration(tally.virtualMs)}`)
  if (values.verbose) print(tally.speed())
  if (tally.failures === 0) {
    const page = join(saveRun(tally.busiest!), 'report.html')
    print(`Report of one seed: ${page} (--seed S writes another)`)
  }
  const missed = missedIn(tally.reached)
  if (missed.length > 0 && (values.coverage || values.verbose)) {
    print(`Faults and code paths that no seed exercised: ${missed.join(', ')}`)
  }
  const missedCount = values.coverage ? missed.length : 0
  print(
    verdictOf(
      tally.seeds,
      [...tally.failedSeeds].sort((a, b) => a - b),
      missedCount,
    ),
  )
  return tally.failures + missedCount
}

async function runOne(plan: Plan): Promise<number> {
  process.stderr.write(`Simulating seed ${plan.seed} twice\n`)
  const startedMs = cpuMs()
  const result = await runPlan(plan)
  const ratio = result.virtualMs / (cpuMs() - startedMs)
  const again = await runPlan(plan)
  const isSame = result.traceHash === again.traceHash
  print(
    `seed ${plan.seed} ${result.traceHash} ${describePlan(plan)}, ${result.eventCount} events, ` +
      `${ratio.toFixed(0)} x real time on one core`,
  )
  print(summaryText(summarize(evidenceOf(result))))
  if (!isSame) print(describeNondeterminism(result, again))
  if (result.violations.length > 0) report(result)
  else print(`Report, next to the history and logs: ${join(saveRun(result), 'report.html')}`)
  for (const { checker, message } of result.violations.slice(0, 10)) print(`${checker}: ${message}`)
  if (result.violations.length > 0 && Number(values.shrink) > 0) await shrinkFailure(result)
  const isPassed = isSame && result.violations.length === 0
  print(isPassed ? verdictOf(1, [], 0) : `FAILED: seed ${plan.seed} did not pass.`)
  return isPassed ? 0 : 1
}

async function shrinkFailure({ plan, violations }: RunResult): Promise<void> {
  const wanted = violations[0]!.checker
  const small = await shrink(plan, {
    runsMax: Number(values.shrink),
    fails: async (smaller) => {
      const found = (await runPlan(smaller)).violations
      return found.some(({ checker }) => checker === wanted)
    },
    progress: (smaller, runs) => {
      if (values.verbose) print(`Shrunk after ${runs} runs to ${describePlan(smaller)}`)
    },
  })
  const file = join(values.out, `seed-${plan.seed}`, 'small.json')
  writeFileSync(file, `${JSON.stringify(small, null, 1)}\n`)
  print(
    `Shrunk the plan to ${describePlan(small)}, ${small.safetyMs} ms. Run it with --plan ` +
      `${file}`,
  )
  for (const { name, target, atMs, forMs } of small.faults) {
    print(`  ${atMs} ms: ${name} (target: ${target}) for ${forMs} ms`)
  }
  for (const { atMs, ...act } of small.acts ?? []) print(`  ${atMs} ms: ${JSON.stringify(act)}`)
}

async function main(): Promise<number> {
  if (values.help) {
    print(USAGE)
    return 0
  }
  if (values.plan !== undefined)
    return runOne(JSON.parse(readFileSync(values.plan, 'utf8')) as Plan)
  if (values.seed !== undefined) return runOne(planOf(Number(values.seed)))
  return runSeeds()
}

reduceCompilerWork()
process.exitCode = (await main()) === 0 ? 0 : 1
