/*
 * What a test of an application pays: the import of `odradek/streams`, a driver up to its first
 * result, and records that are sent one by one. Each kind of work has a new process.
 */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { Figures } from '../rows.ts'

const PROGRAM = fileURLToPath(new URL('streams-driver-work.js', import.meta.url))

export async function streamsDriverRow(): Promise<Figures> {
  const measure = async (work: string): Promise<Figures> => {
    return JSON.parse((await promisify(execFile)(process.execPath, [PROGRAM, work])).stdout)
  }
  // The times that stay are those of the last.
  return { ...(await measure('json')), ...(await measure('count')), ...(await measure('each')) }
}
