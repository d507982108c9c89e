/**
 * A worker process of `npm test`. It runs the test files that it is sent, one at a time, and
 * returns a summary for each.
 */
import Mocha from 'mocha'
import { mochaHooks } from './leak-check.ts'
import MochaReporter, { errorText, NOTHING, type Summary } from './reporter.ts'

export interface Order {
  /** The path of the compiled test file. */
  readonly file: string
  /** Runs only the tests whose names match this pattern. */
  readonly grep?: string | undefined
}

async function run({ file, grep }: Order): Promise<Summary> {
  let summary: Summary = NOTHING
  const told = (found: Summary) => {
    summary = found
  }
  const mocha = new Mocha({
    rootHooks: mochaHooks,
    // The types require a subclass of mocha's base reporter, but mocha only calls the constructor.
    reporter: MochaReporter as unknown as Mocha.ReporterConstructor,
    reporterOptions: { told },
    ...(grep === undefined ? {} : { grep }),
  })
  mocha.cleanReferencesAfterRun(false).addFile(file)
  try {
    await mocha.loadFilesAsync()
  } catch (error) {
    return { ...NOTHING, failures: [{ path: 'it can be loaded', error: errorText(error) }] }
  }
  await new Promise((resolve) => mocha.run(resolve))
  mocha.dispose()
  return summary
}

process.on('message', async (order: Order) => {
  process.send!(await run(order))
})
process.on('disconnect', () => process.exit())
