/**
 * The entry point of the decoder process, which decompresses, decodes and filters records for the
 * HTTP API. Records and filters come from users, so that work must not be able to stall the node or
 * exhaust its heap. The node sends one job at a time; see `decoder-pool.ts`.
 */
import { getPriority, setPriority } from 'node:os'
import { RegistryError } from '../../libraries/schemas/rest-types.ts'
import type { Job, RegistryReply, RegistryRequest, SchemaJob } from './jobs.ts'
import { runJob } from './run-job.ts'
import { runSchemaJob } from './schema-jobs.ts'
import { Schemas } from './schemas.ts'

/** Producers and consumers come first when the machine is short of CPU. */
const NICENESS = 5

try {
  setPriority(Math.max(NICENESS, getPriority()))
} catch {
  // A sandbox may forbid it. Decoding works regardless.
}
let onReply: (reply: RegistryReply) => void
/** Replies have no IDs, so each request waits for the reply to the one before it. */
let lastReply: Promise<unknown> = Promise.resolve()
const schemas = new Schemas(async ({ path }) => {
  const replied = lastReply.then(() => {
    process.send?.({ registryPath: path } satisfies RegistryRequest)
    return new Promise<RegistryReply>((resolve) => {
      onReply = resolve
    })
  })
  lastReply = replied
  const reply = await replied
  if ('registryError' in reply) throw new RegistryError(...reply.registryError)
  return reply.registryBody
})

// A rejection is a bug. It ends this process, and the node logs its error output.
process.on('message', (message: Job | SchemaJob | RegistryReply) => {
  if (!('sources' in message)) return onReply(message)
  const running = 'fetched' in message ? runJob(message, schemas) : runSchemaJob(message, schemas)
  // A job that failed may have left requests, which must not be made as the next user.
  void running.then((reply) => lastReply.then(() => process.send?.(reply)))
})
process.send?.('ready')
process.on('disconnect', () => process.exit(0))
// Ctrl-C and systemd signal every process of the node. This one ends when the node does.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => {})
