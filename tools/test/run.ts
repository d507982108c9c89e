/** `npm test`: runs all tests, or the named ones, in several worker processes. */

import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { availableParallelism, loadavg, tmpdir } from 'node:os'
import { join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { checkedArgs, whole } from '../../base/testing/flags.ts'
import { filesBelow, ROOT } from './files.ts'
import { EMPTY_SUMMARY, printSummary, type Summary } from './reporter.ts'
import type { Job } from './worker.ts'

/** The default timeouts only catch hangs, so they allow for a busy machine. */
const TEST_TIMEOUT_S = 120
const SUITE_TIMEOUT_S = 300

const HELP = `npm test -- [FILE | FOLDER]... [--grep PATTERN] [--jobs N] [--timeout SECONDS]
  FILE         a test source file, such as storage/log/compaction/cleaner.test.ts
  FOLDER       all *.test.ts files below a folder (default: the whole repository)
  -g, --grep   run only the tests whose titles match this regular expression
  -j, --jobs   number of files to run concurrently (default: the number of cores plus one)
  --timeout    timeout of tests that do not set their own
               (default: ${TEST_TIMEOUT_S}, or ${SUITE_TIMEOUT_S} in *.suite.ts files)`

const WORKER = fileURLToPath(new URL('./worker.js', import.meta.url))
const TICKS_PER_SECOND = 100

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

/** Runs files sequentially in one worker. If the worker dies, its current file fails. */
async function runWorker(
  next: () => string | undefined,
  grep: string | undefined,
  timeoutS: number | undefined,
): Promise<Summary[]> {
  const summaries: Summary[] = []
  let worker: ChildProcess | undefined
  for (let source = next(); source !== undefined; source = next()) {
    if (worker?.connected !== true) worker = fork(WORKER, { execArgv: ['--enable-source-maps'] })
    const name = relative(ROOT, source)
    const file = join(ROOT, 'dist', name.replace(/\.ts$/, '.js'))
    const defaultS = source.endsWith('.suite.ts') ? SUITE_TIMEOUT_S : TEST_TIMEOUT_S
    const timeoutMs = (timeoutS ?? defaultS) * 1000
    const { failures, ...others } = await runInWorker(worker, { file, grep, timeoutMs })
    const named = failures.map(({ path, error }) => ({ path: `${name}: ${path}`, error }))
    summaries.push({ ...others, failures: named })
  }
  if (worker?.connected === true) {
    worker.disconnect()
    await once(worker, 'exit')
  }
  return summaries
}

function runInWorker(worker: ChildProcess, job: Job): Promise<Summary> {
  return new Promise((resolve) => {
    const died = (code: number | null, signal: string | null) => {
      const error = `The test worker exited with ${code ?? signal}`
      resolve({ ...EMPTY_SUMMARY, failures: [{ path: 'running the file', error }] })
    }
    worker.once('exit', died)
    worker.once('message', (summary: Summary) => {
      worker.off('exit', died)
      resolve(summary)
    })
    worker.send(job)
  })
}

function sumOf(summaries: readonly Summary[]): Summary {
  return {
    passed: summaries.reduce((sum, { passed }) => sum + passed, 0),
    failures: summaries.flatMap(({ failures }) => failures),
    skipped: summaries.flatMap(({ skipped }) => skipped),
    slow: summaries.flatMap(({ slow }) => slow),
  }
}

/**
 * Reports the elapsed time and the CPU time. On a busy machine, the CPU time indicates how long the
 * run would take on an idle one.
 */
function durationOf(files: number): string {
  const seconds = Math.round(performance.now() / 1000)
  const where = `on ${availableParallelism()} cores with a load of ${loadavg()[0]!.toFixed(1)}`
  return `${files} files in ${seconds} s ${where}${workOfChildren()}`
}

/** Reports the CPU time of all child processes that have exited. Linux only. */
function workOfChildren(): string {
  if (process.platform !== 'linux') return ''
  const text = readFileSync('/proc/self/stat', 'utf8')
  const [user, system] = text.slice(text.lastIndexOf(')')).split(' ').slice(14, 16)
  return `; ${Math.round((Number(user) + Number(system)) / TICKS_PER_SECOND)} s of CPU time`
}

async function main(): Promise<void> {
  const { values, positionals } = checkedArgs(
    { jobs: whole(1) },
    {
      allowPositionals: true,
      options: {
        grep: { type: 'string', short: 'g' },
        jobs: { type: 'string', short: 'j', default: `${availableParallelism() + 1}` },
        timeout: { type: 'string' },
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
  const queue = [...new Set(named.flatMap(testsOf))]
  const { length } = queue
  // Keep stream applications from storing test state in the user's home directory.
  const cache = mkdtempSync(join(tmpdir(), 'odradek-cache-'))
  process.env['XDG_CACHE_HOME'] = cache
  // Tests of real processes, which mostly wait, sort first (chaos-tests, cli), and CPU-bound tests
  // sort last. Workers take files from both ends, so that the two kinds run side by side.
  const workers = Array.from({ length: Math.min(Number(values.jobs), length) }, (_, worker) =>
    runWorker(() => (worker === 0 ? queue.shift() : queue.pop()), values.grep, timeoutS),
  )
  const summary = sumOf((await Promise.all(workers)).flat())
  rmSync(cache, { recursive: true, force: true })
  printSummary(summary, durationOf(length))
  process.exitCode = summary.failures.length === 0 && summary.passed > 0 ? 0 : 1
}

await main()
