/**
 * Measures the overhead of the streams test driver: importing `odradek/streams`, the time to the
 * first result, and sending records one by one. Each workload runs in a new process.
 */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { Results } from '../harness/benchmark.ts'

const PROGRAM = fileURLToPath(new URL('streams-driver-work.js', import.meta.url))

export async function streamsDriverBenchmark(): Promise<Results> {
  const measure = async (work: string): Promise<Results> => {
    return JSON.parse((await promisify(execFile)(process.execPath, [PROGRAM, work])).stdout)
  }
  // All runs report import and ready times; those of the last run are kept.
  return { ...(await measure('json')), ...(await measure('count')), ...(await measure('each')) }
}
