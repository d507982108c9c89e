/**
 * The entry point of the decoder process, which decompresses, decodes and filters records for the
 * HTTP API. Records and filters come from users, so that work must not be able to stall the node or
 * exhaust its heap. The node sends one job at a time; see `decoder-process.ts`.
 */
import type { Job } from './jobs.ts'
import { runJob } from './run-job.ts'
import { Schemas } from './schemas.ts'

const schemas = new Schemas()

// A rejection is a bug. It ends this process, and the node logs its error output.
process.on('message', (job: Job) => {
  void runJob(job, schemas).then((reply) => process.send?.(reply))
})
process.on('disconnect', () => process.exit(0))
