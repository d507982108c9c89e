/** `npm test`: runs a tier of the tests, or the named ones, in several worker processes. */

import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import {
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
} from 'node:fs'
import { availableParallelism, loadavg, tmpdir } from 'node:os'
import { join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { checkedArgs, oneOf, whole } from '../../base/testing/flags.ts'
import { UNCHECKED_FILE } from '../../base/testing/unchecked.ts'
import { counted } from '../../base/units.ts'
import { TOOL_CACHE } from '../rig/tool-cache.ts'
import { cpuTimeMs } from './cpu-time.ts'
import { filesBelow, ROOT, tierOf } from './files.ts'
import { EMPTY_SUMMARY, printSummary, type Summary } from './reporter.ts'
import type { FileResult, Job, Report } from './worker.ts'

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
  --seeds N    run this many consecutive seeds in each test that loops over seeds
  --times      print the elapsed time and the CPU time of each file

The output of a test is shown only if it fails, or if all arguments are files.`

/** It measures optimized code, so it gets a new worker that compiles as a node does. */
const ALLOCATION_TEST = join(ROOT, 'kafka/server/heap.slow.test.ts')
const WORKER = fileURLToPath(new URL('./worker.js', import.meta.url))

interface Run {
  readonly grep: string | undefined
  readonly timeoutS: number | undefined
  readonly printsTimes: boolean
  readonly fileCount: number
  finishedCount: number
}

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

function startWorker(outputFile: string | undefined): ChildProcess {
  if (outputFile === undefined) return fork(WORKER)
  const output = openSync(outputFile, 'a')
  const worker = fork(WORKER, { stdio: ['ignore', output, output, 'ipc'] })
  closeSync(output)
  return worker
}

/**
 * Runs files sequentially in one worker. If the worker dies, its current file fails. With an
 * `outputFile`, the output of the tests is collected there, and printed only after a failure.
 */
async function runWorker(
  run: Run,
  next: () => string | undefined,
  outputFile: string | undefined,
): Promise<Summary[]> {
  const summaries: Summary[] = []
  let worker: ChildProcess | undefined
  for (let source = next(); source !== undefined; source = next()) {
    const needsDefaultCompiler = source === ALLOCATION_TEST
    if (needsDefaultCompiler && worker?.connected === true) worker.disconnect()
    if (worker?.connected !== true) worker = startWorker(outputFile)
    const name = relative(ROOT, source)
    const file = join(ROOT, 'dist', name.replace(/\.ts$/, '.js'))
    const timeoutMs = (run.timeoutS ?? TIMEOUT_S) * 1000
    const startMs = performance.now()
    const job = { file, grep: run.grep, timeoutMs, needsDefaultCompiler }
    const { summary, cpuMs } = await runInWorker(run, worker, job)
    run.finishedCount++
    if (run.printsTimes) {
      const elapsedMs = Math.round(performance.now() - startMs)
      printProgress(run, `time  ${name}  ${elapsedMs} ms, ${Math.round(cpuMs)} ms of CPU time`)
    }
    const failures = summary.failures.map(({ path, error }) => ({
      path: `${name}: ${path}`,
      error,
    }))
    if (outputFile !== undefined) {
      const output = failures.length > 0 ? readFileSync(outputFile, 'utf8') : ''
      if (output !== '') process.stdout.write(`Output of ${name}:\n${output}\n`)
      truncateSync(outputFile)
    }
    summaries.push({ ...summary, failures })
  }
  if (worker?.connected === true) {
    worker.disconnect()
    await once(worker, 'exit')
  }
  return summaries
}

function runInWorker(run: Run, worker: ChildProcess, job: Job): Promise<FileResult> {
  return new Promise((resolve) => {
    const onExit = (code: number | null, signal: string | null): void => {
      // On Windows, the channel may still seem open, and the next file would be sent to it.
      if (worker.connected) worker.disconnect()
      const error = `The test worker exited with ${code ?? signal}`
      const failures = [{ path: 'running the file', error }]
      resolve({ summary: { ...EMPTY_SUMMARY, failures }, cpuMs: 0 })
    }
    const onReport = (report: Report): void => {
      if (typeof report === 'string') printProgress(run, report)
      else {
        worker.off('exit', onExit).off('message', onReport)
        resolve(report)
      }
    }
    worker.once('exit', onExit).on('message', onReport).send(job)
  })
}

function printProgress({ finishedCount, fileCount }: Run, line: string): void {
  const progress = `${finishedCount}/${fileCount}`.padStart(2 * `${fileCount}`.length + 1)
  process.stdout.write(`${progress} ${line}\n`)
}

function sumOf(summaries: readonly Summary[]): Summary {
  return {
    passed: summaries.reduce((sum, { passed }) => sum + passed, 0),
    failures: summaries.flatMap(({ failures }) => failures),
    skipped: summaries.flatMap(({ skipped }) => skipped),
    slow: summaries.flatMap(({ slow }) => slow),
  }
}

function durationOf(files: number): string {
  const seconds = Math.round(performance.now() / 1000)
  const where = `on ${availableParallelism()} cores with a load of ${loadavg()[0]!.toFixed(1)}`
  const cpu = `${Math.round(cpuTimeMs() / 1000)} s of CPU time`
  return `${counted(files, 'file')} in ${seconds} s ${where}; ${cpu}`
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
        times: { type: 'boolean', default: false },
        help: { type: 'boolean', short: 'h' },
      },
    },
  )
  if (values.help === true) {
    process.stdout.write(`${HELP}\n`)
    return
  }
  const timeoutS = values.timeout === undefined ? undefined : Number(values.timeout)
  if (timeoutS !== undefined && !(timeoutS > 0)) {
    process.stderr.write(`--timeout must be a positive number of seconds, not ${values.timeout}\n`)
    process.exit(2)
  }
  const named = positionals.length === 0 ? [ROOT] : positionals
  const tier = values.tier ?? (positionals.length === 0 ? 'quick' : 'all')
  const files = [...new Set(named.flatMap(testsOf))]
  const queue = files.filter((path) => tier === 'all' || tier === tierOf(path))
  const { length } = queue
  const run: Run = {
    grep: values.grep,
    timeoutS,
    printsTimes: values.times,
    fileCount: length,
    finishedCount: 0,
  }
  const showsOutput = named.every((name) => statSync(name).isFile())
  process.stdout.write(`Running ${counted(length, 'test file')}\n`)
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
  // Tests of real processes, which mostly wait, sort first (chaos-tests, cli), and CPU-bound tests
  // sort last. Workers take files from both ends, so that the two kinds run side by side.
  const workers = Array.from({ length: Math.min(Number(values.jobs), length) }, (_, worker) =>
    runWorker(
      run,
      () => (worker % 2 === 0 ? queue.shift() : queue.pop()),
      showsOutput ? undefined : join(cache, `output-${worker}`),
    ),
  )
  const summary = sumOf((await Promise.all(workers)).flat())
  rmSync(cache, { recursive: true, force: true })
  const isEmpty = summary.passed + summary.failures.length + summary.skipped.length === 0
  if (isEmpty) process.stdout.write('No test matches the given files, --tier and --grep.\n')
  const rest = `\nTo run the ${files.length - length} slow files as well, use: npm run test:all`
  printSummary(summary, durationOf(length) + (tier === 'quick' ? rest : ''))
  process.exitCode = summary.failures.length === 0 && !isEmpty ? 0 : 1
}

await main()
