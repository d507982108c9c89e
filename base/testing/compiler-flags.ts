import { setFlagsFromString } from 'node:v8'

/**
 * Tunes V8 for tests and simulations, which run much code for a short time and keep invalidating
 * its optimized form. With inlining, the optimizing compiler takes a third of their CPU time. The
 * flags apply to all threads, but not to child processes.
 */
export function reduceCompilerWork(): void {
  setFlagsFromString('--no-turbo-inlining')
  setFlagsFromString('--no-flush-bytecode')
}
