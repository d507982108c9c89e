/**
 * The mocha reporter. It prints one line per top-level suite, the details of every failure, and a
 * final machine-readable line: `N passed, N failed, N skipped`.
 */
import { skipReasonOf } from '../../base/testing/skip.ts'
import { printUnchecked } from '../../base/testing/unchecked.ts'
import { withSourcePositions } from './source-positions.ts'

const SLOW_TESTS_SHOWN = 3
const SLOW_TEST_MS = 1000

interface SuiteTally {
  passed: number
  failed: number
  skipped: number
  startedMs: number
}

/** The result of a run, as serializable data. */
export interface Summary {
  readonly passed: number
  readonly failures: readonly { readonly path: string; readonly error: string }[]
  readonly skipped: readonly string[]
  readonly slow: readonly { readonly path: string; readonly tookMs: number }[]
}

export const EMPTY_SUMMARY: Summary = { passed: 0, failures: [], skipped: [], slow: [] }

interface Options {
  readonly reporterOptions?: {
    /** If set, receives the summary, which is then not printed. */
    readonly onSummary?: (summary: Summary) => void
    /** If set, receives the line of each suite, which is then not printed. */
    readonly onLine?: (line: string) => void
  }
}

class MochaReporter {
  readonly #failures: Summary['failures'][number][] = []
  readonly #skipped: Mocha.Test[] = []
  readonly #slow: Summary['slow'][number][] = []
  readonly #onSummary: (summary: Summary) => void
  readonly #onLine: (line: string) => void
  #tally: SuiteTally = { passed: 0, failed: 0, skipped: 0, startedMs: 0 }
  #passed = 0

  constructor(runner: Mocha.Runner, options?: Options) {
    this.#onSummary = options?.reporterOptions?.onSummary ?? printSummary
    this.#onLine = options?.reporterOptions?.onLine ?? print
    runner.on('suite', (suite) => {
      if (!isTopLevel(suite)) return
      this.#tally = { passed: 0, failed: 0, skipped: 0, startedMs: performance.now() }
    })
    runner.on('pass', (test) => {
      this.#passed++
      this.#tally.passed++
      const tookMs = test.duration ?? 0
      if (tookMs >= SLOW_TEST_MS) this.#slow.push({ path: path(test), tookMs })
    })
    runner.on('fail', (test, error: unknown) => {
      this.#tally.failed++
      this.#onLine(`FAIL  ${path(test)}`)
      this.#failures.push({ path: path(test), error: errorText(error) })
    })
    runner.on('pending', (test) => {
      this.#tally.skipped++
      this.#skipped.push(test)
    })
    runner.on('suite end', (suite) => {
      if (isTopLevel(suite)) this.#suiteEnded(suite)
    })
    runner.on('end', () => this.#ended())
  }

  #suiteEnded(suite: Mocha.Suite): void {
    const { passed, failed, skipped, startedMs } = this.#tally
    const tookMs = Math.round(performance.now() - startedMs)
    let line = `${failed > 0 ? 'FAIL' : '  ok'}  ${suite.title}  ${passed}`
    if (failed > 0) line += `, ${failed} failed`
    if (skipped > 0) line += `, ${skipped} skipped`
    this.#onLine(`${line}  ${tookMs} ms`)
  }

  #ended(): void {
    this.#onSummary({
      passed: this.#passed,
      failures: this.#failures,
      skipped: this.#skipped.map(
        (test) => `${path(test)}: ${skipReasonOf(test) ?? 'no reason given'}`,
      ),
      slow: this.#slow,
    })
  }
}

/** Prints slow, skipped and failed tests, followed by the machine-readable totals. */
export function printSummary({ passed, failures, skipped, slow }: Summary, note?: string): void {
  const slowest = [...slow].sort((a, b) => b.tookMs - a.tookMs)
  for (const one of slowest.slice(0, SLOW_TESTS_SHOWN)) print(`slow: ${one.tookMs} ms  ${one.path}`)
  for (const one of skipped) printUnchecked(one)
  failures.forEach((one, index) => {
    print(`\n${index + 1}) ${one.path}\n${indented(one.error)}`)
  })
  print(note === undefined ? '' : `\n${note}`)
  print(`${passed} passed, ${failures.length} failed, ${skipped.length} skipped`)
}

function isTopLevel(suite: Mocha.Suite): boolean {
  return suite.parent?.root === true
}

function path(test: Mocha.Runnable): string {
  return test.titlePath().join(' > ')
}

/** The stack of the error and of each of its causes. */
export function errorText(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  const stack = withSourcePositions(error.stack ?? '')
  const text = stack.includes(error.message) ? stack : `${error.name}: ${error.message}\n${stack}`
  if (error.cause === undefined) return text
  return `${text}\ncause: ${errorText(error.cause)}`
}

function indented(text: string): string {
  return text
    .split('\n')
    .filter((line) => !line.includes('node_modules/mocha/'))
    .map((line) => `   ${line}`)
    .join('\n')
}

function print(line: string): void {
  process.stdout.write(`${line}\n`)
}

// biome-ignore lint/style/noDefaultExport: mocha takes the default export of a reporter's module
export default MochaReporter
