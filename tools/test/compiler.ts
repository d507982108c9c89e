/** A Mocha root hook that tunes V8 for tests. */
import { reduceCompilerWork } from '../../base/testing/compiler-flags.ts'

/** It measures optimized code, so it runs first, in a worker that compiles as a node does. */
export const ALLOCATION_TEST = /kafka.server.heap\.slow\.test\.[jt]s$/

export const mochaHooks = {
  beforeAll(this: Mocha.Context): void {
    if (!ALLOCATION_TEST.test(this.test?.parent?.suites[0]?.file ?? '')) reduceCompilerWork()
  },
}
