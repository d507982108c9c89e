/** The two inputs of the rows of job queues. */
import { batchOf, SHAPES } from './shapes.ts'

export interface Job {
  readonly id: number
  readonly body: unknown
}

export interface JobInput {
  readonly name: string
  /** The part of a row's jobs that it takes of this input. */
  readonly share: number
  jobAt(id: number): Job
  keyAt(id: number): string | undefined
}

const TEXT = 'x'.repeat(80)
const ORDERS = batchOf(SHAPES['nested']!, 40).valueAt(0)
const TENANTS = 50

export const SMALL_JOBS: JobInput = {
  name: '100 bytes',
  share: 1,
  jobAt: (id) => ({ id, body: TEXT }),
  keyAt: () => undefined,
}

export const LARGE_JOBS: JobInput = {
  name: `${Math.round(JSON.stringify(ORDERS).length / 1000)} KB, nested, with keys`,
  share: 0.25,
  jobAt: (id) => ({ id, body: ORDERS }),
  keyAt: (id) => `tenant-${id % TENANTS}`,
}
