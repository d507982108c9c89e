/**
 * `npm test`: selects a tier of the tests, or the named ones, and runs Mocha in parallel mode.
 *
 * It calls Mocha's API, because `mocha --parallel` reports neither the file of a killed worker, nor
 * the reason for a skip, nor the cause of an error.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { availableParallelism, loadavg, tmpdir } from 'node:os'
import { join, relative, resolve } from 'node:path'
import Mocha from 'mocha'
import { ensureBuilt, shareCompileCache } from '../../base/testing/build.ts'
import { checkedArgs, oneOf, whole } from '../../base/testing/flags.ts'
import { printUnchecked, UNCHECKED_FILE } from '../../base/testing/unchecked.ts'
import { counted } from '../../base/units.ts'
import { TOOL_CACHE } from '../rig/tool-cache.ts'
import { ALLOCATION_TEST } from './compiler.ts'
import { filesBelow, ROOT, tierOf } from './files.ts'
import { errorText, FILE_ENDED, type Summary } from './reporter.ts'

/** The default timeout only catches hangs, so it allows for a very busy machine. */
const TIMEOUT_S = 300

const HELP = `npm test -- [FILE | FOLDER]... [OPTION]...
  FILE         a test source file, such as storage/log/compaction/cleaner.test.ts
  FOLDER       all *.test.ts files below a folder (default: the whole repository)
  --tier TIER  slow (the *.slow.test.ts files), quick (the others) or all
               (default: quick, or all if a file or folder is named)
  -g, --grep   run only the tests whose titles match this regular expression
  -j, --jobs   number of files to run concurrently (default: the number of cores plus two)
  --timeout    timeout of tests that do not set their own (default: ${TIMEOUT_S})
  --long       run the long form of each test, which has more seeds and cases
  --seed N     generate cases from this seed instead of the fixed one
  --seeds N    run this many consecutive seeds in each test that loops over seeds`

/** Slow suites (`*.suite.ts`) run only when they are named. */
function testsOf(name: string): string[] {
  const path = resolve(name)
  if (existsSync(path)) {
    if (statSync(path).isDirectory()) return filesBelow(path, '.test.ts')
    if (/\.(test|suite)\.ts$/.test(path)) return [path]
  }
  process.stderr.write(`${name} is neither a test file nor a folder.\n\n${HELP}\n`)
  process.exit(2)
}

/**
 * Tests of real processes, which mostly wait, sort first (chaos-tests, cli), and CPU-bound tests
 * sort last. Taking files from both ends lets the two kinds run side by side. Tests that force
 * garbage collections come first, because each file that a worker has loaded makes those slower.
 */
function inRunningOrder(files: readonly string[]): string[] {
  const rank = (path: string, at: number): number => {
    if (ALLOCATION_TEST.test(path)) return -2
    if (readFileSync(path, 'utf8').includes('/retained-bytes.ts')) return -1
    return Math.min(at, files.length - 1 - at)
  }
  return files
    .map((path, at) => ({ path, rank: rank(path, at) }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ path }) => path)
}

const sourceName = (file = ROOT): string => relative(ROOT, file)
const print = (line: string): void => void process.stdout.write(`${line}\n`)

/** Prints a line for each file as it ends, and returns the summaries. */
async function runMocha(files: readonly string[], options: Mocha.MochaOptions): Promise<Summary[]> {
  const summaries: Summary[] = []
  const onFile = (summary: Summary): void => {
    const { file, passed, failures, tookMs } = summary
    const progress = `${summaries.push(summary)}/${files.length}`
    if (passed + failures.length === 0) return
    const verdict = failures.length > 0 ? 'FAIL' : '  ok'
    print(`${progress} ${verdict}  ${sourceName(file)}  ${passed} passed in ${tookMs} ms`)
  }
  const onCrash = (file: string, error: string): void => {
    const failures = [{ title: 'running the file', error }]
    onFile({ file, passed: 0, tookMs: 0, failures, skipped: [] })
  }
  const tool = (name: string): string => join(import.meta.dirname, name)
  class Reporter extends Mocha.reporters.Base {
    constructor(runner: Mocha.Runner & { workerReporter?(path: string): void }) {
      super(runner)
      runner.workerReporter!(tool('reporter.ts'))
      runner.on(FILE_ENDED, onFile)
      // A file has failed to load, or its worker has died.
      runner.on('fail', (_, error: { file: string }) => onCrash(error.file, errorText(error)))
    }
  }
  const require = ['compiler.ts', 'leak-check.ts', 'property-seed.ts'].map(tool)
  const mocha = new Mocha({ ...options, require, reporter: Reporter }).parallelMode(true)
  mocha.files = inRunningOrder(files)
  // Mocha does not replace a dead worker. If none is left, the event loop runs empty.
  await new Promise((resolve) => {
    process.once('beforeExit', resolve)
    mocha.run(resolve)
  })
  const missing = mocha.files.filter((file) => !summaries.some((one) => one.file === file))
  if (summaries.length < files.length)
    for (const file of missing) onCrash(file, 'No worker is left')
  return summaries
}

/** Prints the skipped and the failed tests, then the totals. Returns whether the run has passed. */
function printSummary(summaries: readonly Summary[], note: string): boolean {
  const passed = summaries.reduce((sum, summary) => sum + summary.passed, 0)
  const skipped = summaries.flatMap((summary) => summary.skipped)
  for (const text of skipped) printUnchecked(text)
  let failed = 0
  for (const { file, failures } of summaries) {
    for (const { title, error } of failures) {
      print(`\n${++failed}) ${sourceName(file)}: ${title}\n${error.replace(/^/gm, '   ')}`)
    }
  }
  const isEmpty = passed + failed + skipped.length === 0
  if (isEmpty) print('No test matches the given files, --tier and --grep.')
  const seconds = Math.round(performance.now() / 1000)
  const where = `on ${availableParallelism()} cores with a load of ${loadavg()[0]!.toFixed(1)}`
  print(`\n${counted(summaries.length, 'file')} in ${seconds} s ${where}${note}`)
  print(`${passed} passed, ${failed} failed, ${skipped.length} skipped`)
  return failed === 0 && !isEmpty
}

async function main(): Promise<void> {
  const { values, positionals } = checkedArgs(
    { tier: oneOf(['quick', 'slow', 'all']), jobs: whole(1), seed: whole(0), seeds: whole(1) },
    {
      allowPositionals: true,
      options: {
        tier: { type: 'string' },
        grep: { type: 'string', short: 'g' },
        jobs: { type: 'string', short: 'j', default: `${availableParallelism() + 2}` },
        timeout: { type: 'string' },
        long: { type: 'boolean', default: false },
        seed: { type: 'string' },
        seeds: { type: 'string' },
        help: { type: 'boolean', short: 'h' },
      },
    },
  )
  if (values.help === true) return print(HELP)
  const timeoutS = Number(values.timeout ?? TIMEOUT_S)
  if (!(timeoutS > 0)) {
    process.stderr.write(`--timeout must be a positive number of seconds, not ${values.timeout}\n`)
    process.exit(2)
  }
  const named = positionals.length === 0 ? [ROOT] : positionals
  const tier = values.tier ?? (positionals.length === 0 ? 'quick' : 'all')
  const files = [...new Set(named.flatMap(testsOf))]
  const queue = files.filter((path) => tier === 'all' || tier === tierOf(path))
  print(`Running ${counted(queue.length, 'test file')}`)
  if (values.long) process.env['LONG_TESTS'] = 'true'
  if (values.seed !== undefined) process.env['SEED'] = values.seed
  if (values.seeds !== undefined) process.env['SEEDS'] = values.seeds
  // The summary records the skipped tests. Tests of the checks themselves must not add to them.
  delete process.env[UNCHECKED_FILE]
  // Only suites download anything, and these certificates double the cost of starting Node.
  if (queue.every((path) => path.endsWith('.test.ts'))) delete process.env['NODE_EXTRA_CA_CERTS']
  // Keep stream applications from storing test state in the user's home directory.
  const cache = mkdtempSync(join(tmpdir(), 'odradek-cache-'))
  process.env['XDG_CACHE_HOME'] = cache
  process.env['TOOL_CACHE'] = TOOL_CACHE
  shareCompileCache()
  // Otherwise the first test that needs the bundles builds them, and a unit test needs no build.
  if (positionals.length === 0) ensureBuilt()
  const options = { jobs: Number(values.jobs), timeout: timeoutS * 1000, grep: values.grep }
  const summaries = await runMocha(queue, options)
  rmSync(cache, { recursive: true, force: true })
  const others = files.length - queue.length
  const rest = `\nTo run the ${others} slow files as well, use: npm test -- --tier all`
  process.exitCode = printSummary(summaries, tier === 'quick' ? rest : '') ? 0 : 1
}

await main()
