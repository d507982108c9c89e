/** `npm run mutate`: reports the mechanical changes to a folder that its tests do not notice. */
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { checkedArgs, exitWithUsage, oneOf } from '../../base/testing/flags.ts'
import { filesBelow, ROOT, tierOf } from '../test/files.ts'
import { bundleTests } from './bundle.ts'
import { instrument, KINDS, type Mutant } from './instrument.ts'
import { type Candidate, groupsOf, search } from './search.ts'
import { type Test, TestProcess } from './test-process.ts'

const HELP = `npm run mutate -- FOLDER | FILE [OPTION]...
  --kind KIND   try only one kind of mutant: ${KINDS.join(', ')}
  --tests PATH  use this test file or folder; repeatable
                (default: the quick tests of the mutated folder)
  -g, --grep    use only the tests whose titles match this regular expression
  --survivors   keep the previous results, and try only the mutants that were not caught
  --alone       never switch on several mutants together, which is slower but exact`

interface Outcome {
  survivals: number
  caughtBy?: string
  isEndless?: boolean
}

interface Trial extends Mutant, Candidate, Outcome {
  /** Identifies the mutant even after its line has moved. */
  readonly key: string
}

function filesOf(name: string): string[] {
  if (!existsSync(name)) exitWithUsage(`${name} is neither a file nor a folder.\n\n${HELP}`)
  const paths = statSync(name).isFile() ? [resolve(name)] : filesBelow(resolve(name), '.ts')
  return paths.map((path) => relative(ROOT, path))
}

function trialsOf(
  mutants: readonly Mutant[],
  previous: Readonly<Record<string, Outcome>>,
): Trial[] {
  const counts = new Map<string, number>()
  return mutants.map((mutant, id) => {
    const name = `${mutant.file} ${mutant.change}`
    counts.set(name, (counts.get(name) ?? 0) + 1)
    const key = `${name} #${counts.get(name)}`
    return { survivals: 0, ...previous[key], ...mutant, id, key }
  })
}

async function tryTest(
  worker: TestProcess,
  test: Test,
  trials: readonly Trial[],
  isAlone: boolean,
): Promise<void> {
  const reached = new Set(test.reached)
  const candidates = trials.filter(({ id, caughtBy }) => caughtBy === undefined && reached.has(id))
  const groups = isAlone ? candidates.map(({ id }) => [id]) : groupsOf(candidates)
  let caught = await search(groups, (active) => worker.run(test, active))
  if (caught.size > 0 && (await worker.run(test, [])).verdict !== 'passed') {
    // A run has changed state that outlives the test, so confirm each failure in a new process.
    caught = await search(
      [...caught.keys()].map((id) => [id]),
      (active) => {
        worker.stop()
        return worker.run(test, active)
      },
    )
    worker.stop()
  }
  for (const trial of candidates) {
    if (caught.has(trial.id)) {
      trial.caughtBy = `${test.file}: ${test.title}`
      trial.isEndless = caught.get(trial.id) === 'endless'
    } else trial.survivals++
  }
}

function printReport(trials: readonly Trial[]): void {
  for (const { file, line, change, survivals, caughtBy } of trials) {
    if (caughtBy !== undefined) continue
    process.stdout.write(`${survivals > 0 ? 'survived ' : 'unreached'} ${file}:${line} ${change}\n`)
  }
  for (const kind of KINDS) {
    const all = trials.filter((trial) => trial.kind === kind)
    if (all.length === 0) continue
    const caught = all.filter(({ caughtBy }) => caughtBy !== undefined).length
    const endless = all.filter(({ isEndless }) => isEndless).length
    const score = `${caught} of ${all.length} caught (${Math.floor((100 * caught) / all.length)} %)`
    process.stdout.write(`${kind}s: ${score}, ${endless} of them by a work limit\n`)
  }
}

async function main(): Promise<void> {
  const { values, positionals } = checkedArgs(
    { kind: oneOf(KINDS) },
    {
      allowPositionals: true,
      options: {
        kind: { type: 'string' },
        tests: { type: 'string', multiple: true },
        grep: { type: 'string', short: 'g', default: '' },
        survivors: { type: 'boolean', default: false },
        alone: { type: 'boolean', default: false },
        help: { type: 'boolean', short: 'h' },
      },
    },
  )
  if (values.help === true) {
    process.stdout.write(`${HELP}\n`)
    return
  }
  const [target] = positionals
  if (target === undefined || positionals.length > 1) exitWithUsage(HELP)
  const sources = filesOf(target).filter((file) => !/\.(test|suite)\.ts$|\/testing\//.test(file))
  const testFiles = (values.tests ?? [statSync(target).isFile() ? dirname(target) : target])
    .flatMap(filesOf)
    .filter((file) => file.endsWith('.test.ts'))
    .filter((file) => values.tests !== undefined || tierOf(file) === 'quick')
  const { mutants, modules } = instrument(
    Object.fromEntries(sources.map((file) => [file, readFileSync(join(ROOT, file), 'utf8')])),
    KINDS.filter((kind) => kind === (values.kind ?? kind)),
  )
  if (mutants.length === 0) exitWithUsage(`${target} has no mutants.`)
  const path = join(ROOT, 'dist/mutation', `${relative(ROOT, resolve(target))}.json`)
  const outcomes: Record<string, Outcome> =
    values.survivors && existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : {}
  const trials = trialsOf(mutants, outcomes)
  for (const trial of trials) outcomes[trial.key] = trial
  mkdirSync(dirname(path), { recursive: true })

  const directory = mkdtempSync(join(ROOT, 'dist/mutation/bundle-'))
  process.once('exit', () => rmSync(directory, { recursive: true }))
  await bundleTests(testFiles, modules, directory)
  const worker = new TestProcess(directory)
  try {
    const tests: Test[] = []
    for (const file of testFiles) {
      process.stderr.write(`Measuring ${file}\n`)
      for (const title of await worker.titles(file)) {
        if (new RegExp(values.grep).test(title)) tests.push(await worker.measure(file, title))
      }
    }
    if (tests.length === 0) exitWithUsage('No test was selected. Check --tests and --grep.')
    for (const [index, test] of tests.sort((a, b) => a.cpuMs - b.cpuMs).entries()) {
      await tryTest(worker, test, trials, values.alone)
      writeFileSync(path, JSON.stringify(outcomes, undefined, 1))
      const left = trials.filter(({ caughtBy }) => caughtBy === undefined).length
      process.stderr.write(`${index + 1}/${tests.length} ${left} mutants left: ${test.title}\n`)
    }
  } finally {
    worker.stop()
  }
  printReport(trials)
}

await main()
