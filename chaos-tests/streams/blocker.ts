/**
 * A test application. Arguments: BROKERS KIND. Each number that it consumes blocks the event loop
 * for that many milliseconds. It prints its metrics on SIGTERM.
 */
import type * as Streams from '../../libraries/streams/app.ts'

/** Import by package name, to check that the bundle finds its worker thread's file. */
const PACKAGE = 'odradek/streams'
const { app, json, string, topic }: typeof Streams = await import(PACKAGE)

const [, , brokers = '', kind = ''] = process.argv
const pauses = topic(kind, { key: string, value: json<number>() })
const done = topic(`${kind}-done`, { key: string, value: json<number>() })

function block(forMs: number): number {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, forMs)
  return forMs
}

const blocker = app(`${kind}-app`, (t) => {
  if (kind === 'operator') return t.stream(pauses).map(block).to(done)
  t.each('work', pauses, {}, async (forMs, { key, send }) => {
    if (kind === 'awaited') await new Promise(setImmediate)
    send(done, key, block(forMs))
  })
})
// Commit very often, so that a transaction is open most of the time.
const running = await blocker.start({
  brokers,
  sessionTimeout: '6s',
  commitEvery: '1ms',
  log: (line, { event }) => process.stderr.write(`${event} ${line}\n`),
})
process.on('SIGTERM', async () => process.stderr.write(await running.metrics()))
await running.finished
