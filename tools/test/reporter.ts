/**
 * The reporter of Mocha's workers. Mocha's own sends copies of the tests and errors, which lack the
 * reason for a skip and the cause of an error. This one sends a summary of the file as text.
 */
import { skipReasonOf } from '../../base/testing/skip.ts'

/** The runner of the main process emits this event with the `Summary` of each file. */
export const FILE_ENDED = 'file ended'

export interface Summary {
  /** The path of the file, or undefined if it has no test. */
  file: string | undefined
  passed: number
  tookMs: number
  readonly failures: { readonly title: string; readonly error: string }[]
  readonly skipped: string[]
}

class FileReporter {
  readonly #startedMs = performance.now()
  readonly #summary: Summary = { file: undefined, passed: 0, tookMs: 0, failures: [], skipped: [] }

  constructor(runner: Mocha.Runner) {
    const summary = this.#summary
    summary.file = (runner.suite.suites[0] ?? runner.suite.tests[0])?.file
    runner.on('pass', () => summary.passed++)
    runner.on('fail', (test, error: unknown) => {
      summary.failures.push({ title: titleOf(test), error: errorText(error) })
    })
    runner.on('pending', (test) => {
      summary.skipped.push(`${titleOf(test)}: ${skipReasonOf(test) ?? 'no reason given'}`)
    })
  }

  done(failureCount: number, send: (result: object) => void): void {
    this.#summary.tookMs = Math.round(performance.now() - this.#startedMs)
    send({ failureCount, events: [{ eventName: FILE_ENDED, data: this.#summary }] })
  }
}

function titleOf(test: Mocha.Runnable): string {
  return test.titlePath().join(' > ')
}

/** The stack of the error and of each of its causes, without Mocha's frames. */
export function errorText(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  const stack = (error.stack ?? '').replace(/\n.*node_modules\/mocha\/.*/g, '')
  const text = stack.includes(error.message) ? stack : `${error.name}: ${error.message}\n${stack}`
  return error.cause === undefined ? text : `${text}\ncause: ${errorText(error.cause)}`
}

// biome-ignore lint/style/noDefaultExport: mocha takes the default export of a reporter's module
export default FileReporter
