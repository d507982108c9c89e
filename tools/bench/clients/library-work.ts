/**
 * Runs one workload on the libraries of any build, and prints their CPU time per record in
 * microseconds. Arguments: DIRECTORY BROKERS WORK. A first, shorter pass warms up the JIT.
 */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type * as Client from '../../../libraries/client/client.ts'
import type * as Queue from '../../../libraries/queue/queue.ts'
import type * as Streams from '../../../libraries/streams/app.ts'

/** Prepares its input, and returns the CPU microseconds that `count` records took. */
type Work = (name: string, count: number) => Promise<number>

const BATCH_RECORDS = 500
const VALUE = 'x'.repeat(100)
const [root, brokers, work] = process.argv.slice(2) as [string, string, LibraryWork]
/** Loads a library of that build by its package name, as an application would. */
const library = (name: string) => createRequire(join(root, 'package.json'))(`odradek/${name}`)
const { connect, json, string, topic }: typeof Client = library('client')
const client = await connect({ brokers })
const plain = (name: string) => topic(name, { key: string, value: string })

async function cpuUsOf(run: () => Promise<unknown>): Promise<number> {
  const before = process.cpuUsage()
  await run()
  const { user, system } = process.cpuUsage(before)
  return user + system
}

async function inBatches(count: number, add: (index: number) => Promise<unknown>): Promise<void> {
  for (let from = 0; from < count; from += BATCH_RECORDS)
    await Promise.all(Array.from({ length: BATCH_RECORDS }, (_, at) => add(from + at)))
}

/** Starts a reader, and resolves once it has reported `count` records. */
function untilHandled(count: number, start: (onRecord: () => void) => Promise<unknown>) {
  let left = count
  return new Promise<void>((resolve, reject) => {
    start(() => {
      if (--left === 0) resolve()
    }).catch(reject)
  })
}

const send: Work = (name, count) => {
  const target = plain(name)
  const add = (index: number) => client.send(target, { key: `${index % 1000}`, value: VALUE })
  return cpuUsOf(() => inBatches(count, add))
}

const consume: Work = async (name, count) => {
  await send(name, count)
  const options = { group: name, from: 'earliest', concurrency: 16 } as const
  return cpuUsOf(() =>
    untilHandled(count, (onRecord) => client.consume(plain(name), options, async () => onRecord())),
  )
}

/** Each record causes the next, so every fetch returns one. */
const smallFetches: Work = async (name, count) => {
  const target = plain(name)
  let sent = 0
  const next = () => client.send(target, { key: `${sent++}`, value: VALUE })
  await next()
  const start = (onRecord: () => void) =>
    client.consume(target, { group: name, from: 'earliest' }, async () => {
      if (sent < count) await next()
      onRecord()
    })
  return cpuUsOf(() => untilHandled(count, start))
}

const jobs: Work = (name, count) => {
  const { queue }: typeof Queue = library('queue')
  const target = queue(name, string, { brokers })
  return cpuUsOf(async () => {
    await inBatches(count, () => target.add(VALUE))
    await untilHandled(count, (onCompleted) =>
      target.work({ concurrency: 100, onCompleted }, async () => {}),
    )
  })
}

function structuredKeys(keys: number): Work {
  return async (name, count) => {
    const { app }: typeof Streams = library('streams')
    const input = topic(name, { key: json<{ region: string; id: number }>(), value: string })
    await inBatches(count, (index) =>
      client.send(input, { key: { region: 'eu', id: index % keys }, value: VALUE }),
    )
    const start = (onRecord: () => void) =>
      app(name, (t) => {
        t.each('counts', input, { state: json<number>() }, (_, { state }) => {
          state.set((state.get() ?? 0) + 1)
          onRecord()
        })
      }).start({ brokers, state: name })
    return cpuUsOf(() => untilHandled(count, start))
  }
}

const WORKS = {
  send: [send, 300_000],
  consume: [consume, 400_000],
  'small-fetches': [smallFetches, 2500],
  queue: [jobs, 50_000],
  'keys-1000': [structuredKeys(1000), 225_000],
  'keys-75000': [structuredKeys(75_000), 225_000],
} as const
export type LibraryWork = keyof typeof WORKS

const [run, count] = WORKS[work]
await run('warm-up', count / 5)
const cpuUs = await run('measured', count)
process.stdout.write(`${cpuUs / count}\n`, () => process.exit(0))
