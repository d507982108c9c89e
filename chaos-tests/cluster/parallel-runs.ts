/**
 * Executes the runs of a preset concurrently, each in its own process; a run mostly waits, so
 * several fit on a machine. Each line of output is prefixed with the number of its run.
 */
import { spawn } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { forEachConcurrently } from '../../base/concurrency.ts'

export interface ParallelRunOptions {
  /** The command-line arguments and the output folder of each run. */
  readonly runs: readonly { readonly args: readonly string[]; readonly folder: string }[]
  readonly concurrency: number
  readonly program: string
  print(line: string): void
}

export interface Sum {
  passed: number
  failed: number
  records: number
  faults: number
}

/**
 * Resolves when all runs have ended, whether they passed or failed. SIGINT or SIGTERM cancels the
 * runs that have not started yet.
 */
export async function runInParallel({
  runs,
  concurrency,
  program,
  print,
}: ParallelRunOptions): Promise<Sum> {
  const sum: Sum = { passed: 0, failed: 0, records: 0, faults: 0 }
  let isCancelled = false
  const end = () => {
    isCancelled = true
  }
  process.on('SIGINT', end).on('SIGTERM', end)
  await forEachConcurrently(runs.entries(), concurrency, async ([at, { args, folder }]) => {
    if (isCancelled) return
    const code = await play([program, ...args], (line) => print(`run ${at + 1}: ${line}`))
    if (code === 0) sum.passed++
    else sum.failed++
    const { records, faults } = readTotals(folder)
    sum.records += records
    sum.faults += faults
  })
  process.off('SIGINT', end).off('SIGTERM', end)
  return sum
}

/** Returns the exit code, or null if a signal terminated the process. */
async function play(args: readonly string[], print: (line: string) => void) {
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] })
  const forward = (signal: NodeJS.Signals) => child.kill(signal)
  process.on('SIGINT', forward).on('SIGTERM', forward)
  for (const stream of [child.stdout, child.stderr]) {
    createInterface({ input: stream }).on('line', print)
  }
  const code = await new Promise<number | null>((resolve, reject) => {
    child.once('error', reject)
    child.once('close', resolve)
  })
  process.off('SIGINT', forward).off('SIGTERM', forward)
  return code
}

/** Reads the totals from a run's run.json, which is missing if the run failed to start. */
function readTotals(folder: string): { readonly records: number; readonly faults: number } {
  const file = join(folder, 'run.json')
  if (!existsSync(file)) return { records: 0, faults: 0 }
  const { records, schedule } = JSON.parse(readFileSync(file, 'utf8')) as {
    records: number
    schedule: unknown[]
  }
  return { records, faults: schedule.length }
}
