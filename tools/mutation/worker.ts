/** The child process of `npm run mutate`. It runs one test at a time with the given mutants. */
import fc from 'fast-check'
import Mocha from 'mocha'
import { reduceCompilerWork } from '../../base/testing/compiler-flags.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { Switches } from './switches.ts'

export type Request =
  | { readonly type: 'list'; readonly file: string }
  | {
      readonly type: 'run'
      readonly file: string
      readonly title: string
      readonly active: readonly number[]
      readonly stepLimit: number | undefined
    }

export interface Result {
  readonly verdict: 'passed' | 'failed' | 'endless'
  readonly reached: readonly number[]
  readonly steps: number
}

const suites = new Map<string, Mocha.Suite>()
let hasFailed = false

function install(switches: Switches): void {
  Object.assign(globalThis, { mutationSwitches: switches })
}

function fail(): void {
  hasFailed = true
}

async function suiteOf(file: string): Promise<Mocha.Suite> {
  if (!suites.has(file)) {
    install(new Switches())
    const mocha = new Mocha().addFile(file)
    await mocha.loadFilesAsync()
    suites.set(file, mocha.suite)
  }
  return suites.get(file)!
}

async function list(file: string): Promise<string[]> {
  const titles = new Set<string>()
  const suite = await suiteOf(file)
  suite.eachTest((test) => titles.add(test.fullTitle()))
  return [...titles]
}

async function run(request: Extract<Request, { type: 'run' }>): Promise<Result> {
  const suite = await suiteOf(request.file)
  const switches = new Switches(request.active, request.stepLimit)
  install(switches)
  hasFailed = false
  let hasEnded = false
  // Mocha's types lack this method, which lets a suite run again.
  ;(suite as Mocha.Suite & { reset(): void }).reset()
  const runner = new Mocha.Runner(suite, { cleanReferencesAfterRun: false })
  runner.grep(new RegExp(`^${request.title.replace(/[^\w ]/g, '\\$&')}$`), false)
  runner.on('fail', fail).run(() => {
    hasEnded = true
  })
  process.removeAllListeners('uncaughtException').on('uncaughtException', fail)
  process.removeAllListeners('unhandledRejection').on('unhandledRejection', fail)
  // Once the event loop is empty, nothing of this test can disturb the next one, and a test that
  // has not ended never will.
  process.channel!.unref()
  await new Promise((resolve) => process.once('beforeExit', resolve))
  process.channel!.ref()
  runner.dispose()
  process.removeAllListeners('uncaughtException').removeAllListeners('unhandledRejection')
  const verdict = hasFailed || !hasEnded ? 'failed' : 'passed'
  const { isOverLimit, reached, steps } = switches
  return { verdict: isOverLimit ? 'endless' : verdict, reached: [...reached], steps }
}

reduceCompilerWork()
fc.configureGlobal({ seed: SEED, endOnFailure: true })
// A timeout on a busy machine must not count as a caught mutant.
Object.assign(Mocha.Runnable.prototype, {
  resetTimeout() {},
  timeout(this: Mocha.Runnable, ms?: number) {
    return ms === undefined ? 0 : this
  },
})
process.on('message', async (request: Request) => {
  process.send!(await (request.type === 'list' ? list(request.file) : run(request)))
})
process.on('disconnect', () => process.exit())
