/** A Mocha root hook that tunes V8 for tests. */
import { flushCompileCache } from 'node:module'
import { reduceCompilerWork } from '../../base/testing/compiler-flags.ts'

/** It measures optimized code, so it runs first, in a worker that compiles as a node does. */
export const ALLOCATION_TEST = /kafka.server.heap\.slow\.test\.ts$/

export const mochaHooks = {
  beforeAll(this: Mocha.Context): void {
    if (!ALLOCATION_TEST.test(this.test?.parent?.suites[0]?.file ?? '')) reduceCompilerWork()
  },
  // Node writes the cache only at a normal exit, and the other workers can use it earlier.
  afterAll: () => flushCompileCache(),
}
