/**
 * A worker process of `npm test`. It runs the test files that it is sent, one at a time, and
 * returns a summary for each.
 */
import Mocha from 'mocha'
import { reduceCompilerWork } from '../../base/testing/compiler-flags.ts'
import { cpuTimeMs } from './cpu-time.ts'
import { mochaHooks } from './leak-check.ts'
import './property-seed.ts'
import MochaReporter, { EMPTY_SUMMARY, errorText, type Summary } from './reporter.ts'

export interface Job {
  /** The path of the compiled test file. */
  readonly file: string
  /** Runs only the tests whose names match this pattern. */
  readonly grep?: string | undefined
  /** The timeout of each test and hook that does not set its own. */
  readonly timeoutMs: number
  readonly needsDefaultCompiler: boolean
}

export interface FileResult {
  readonly summary: Summary
  readonly cpuMs: number
}

/** A worker sends a line of progress for each suite, and then the result of the file. */
export type Report = string | FileResult

function report(message: Report): void {
  process.send!(message)
}

async function run({ file, grep, timeoutMs }: Job): Promise<Summary> {
  let summary: Summary = EMPTY_SUMMARY
  const onSummary = (found: Summary) => {
    summary = found
  }
  const mocha = new Mocha({
    timeout: timeoutMs,
    rootHooks: mochaHooks,
    // The types require a subclass of mocha's base reporter, but mocha only calls the constructor.
    reporter: MochaReporter as unknown as Mocha.ReporterConstructor,
    reporterOptions: { onSummary, onLine: report },
    ...(grep === undefined ? {} : { grep }),
  })
  mocha.cleanReferencesAfterRun(false).addFile(file)
  try {
    await mocha.loadFilesAsync()
  } catch (error) {
    return { ...EMPTY_SUMMARY, failures: [{ path: 'loading the file', error: errorText(error) }] }
  }
  await new Promise((resolve) => mocha.run(resolve))
  mocha.dispose()
  return summary
}

process.on('message', async (job: Job) => {
  if (!job.needsDefaultCompiler) reduceCompilerWork()
  const beforeMs = cpuTimeMs()
  const summary = await run(job)
  report({ summary, cpuMs: cpuTimeMs() - beforeMs })
})
process.on('disconnect', () => process.exit())
