/** Measures the longest steps of the nodes' event loops, with step-probe.cts. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Results } from './benchmark.ts'

const PROBE = join(import.meta.dirname, 'step-probe.cts')
const LONG_STEP_MS = 5

const fileOf = (directory: string): string => join(directory, 'steps.txt')

/** Returns the environment in which a Node.js process records its steps in the directory. */
export function stepEnvironmentOf(directory: string): Record<string, string> {
  return { NODE_OPTIONS: `--require ${JSON.stringify(PROBE)}`, STEP_FILE: fileOf(directory) }
}

/** Summarizes the steps that the processes with these directories have ended in the interval. */
export function stepsBetween(
  directories: readonly string[],
  fromMs: number,
  untilMs = Date.now(),
): Results {
  let [longestMs, longestCpuMs, longSteps] = [0, 0, 0]
  for (const directory of directories) {
    for (const line of readFileSync(fileOf(directory), 'latin1').split('\n')) {
      const [endMs = 0, stepMs = 0, cpuMs = 0] = line.split(' ').map(Number)
      if (endMs < fromMs || endMs > untilMs) continue
      longestMs = Math.max(longestMs, stepMs)
      longestCpuMs = Math.max(longestCpuMs, cpuMs)
      if (cpuMs > LONG_STEP_MS) longSteps++
    }
  }
  return {
    'longest step ms': longestMs,
    'longest step CPU ms': longestCpuMs,
    [`steps over ${LONG_STEP_MS} ms of CPU`]: longSteps,
  }
}
