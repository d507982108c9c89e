/** Times the client beside @platformatic/kafka, both idempotent and with `acks=all`. */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { built } from '../../../base/testing/build.ts'
import type * as Client from '../../../libraries/client/client.ts'
import { startServer } from '../../rig/processes.ts'
import { preparePlatformatic } from '../../rig/toolchains.ts'
import type { Rows } from './rows.ts'

/** The published bundle, whose heartbeat thread starts faster than that of the modules. */
const { connect, string, topic }: typeof Client = createRequire(import.meta.url)(
  built('libraries/client.js'),
)

/** The part of the peer's API that the rows use. It is not installed with the repository. */
interface Platformatic {
  stringSerializers: object
  stringDeserializers: object
  Producer: new (
    options: object,
  ) => {
    send(options: object): Promise<unknown>
    close(): Promise<void>
  }
  Consumer: new (
    options: object,
  ) => {
    consume(options: object): Promise<Readable>
    close(isForced: boolean): Promise<void>
  }
}

/** The number of records, their size, and how many of them one awaited call sends. */
const LOADS = [
  [1000, 100, 1],
  [30_000, 100, 1000],
  [300_000, 100, 1000],
  [500, 10_000, 50],
  [5000, 10_000, 50],
] as const

export const clientRows: Rows = async function* ({ target, isShort }) {
  const peer: Platformatic = createRequire(join(await preparePlatformatic(), 'package.json'))(
    '@platformatic/kafka',
  )
  await using stack = new AsyncDisposableStack()
  // Our client joins a group without this delay, which would be most of the peer's time.
  const properties = { 'group.initial.rebalance.delay.ms': '0' }
  const server = await startServer({ ...target.options, properties })
  stack.defer(() => server.kill().then(() => server.remove()))
  const access = { brokers: server.bootstrap, handleSignals: false, log: () => {} }
  const client = stack.use(await connect(access))
  const common = { clientId: 'peer', bootstrapBrokers: [server.bootstrap] }
  const producer = new peer.Producer({
    ...common,
    serializers: peer.stringSerializers,
    idempotent: true,
  })
  stack.defer(() => producer.close())
  let serial = 0
  for (const [most, valueBytes, perCall] of LOADS) {
    const count = isShort ? 2 * perCall : most
    const value = 'é'.padEnd(valueBytes - 1, 'abcdefghij')
    const row = (name: string) => ({
      name: `client: ${name}, ${most.toLocaleString('en-US')} x ${valueBytes} B, Platformatic`,
      clock: 'elapsed' as const,
      rounds: 3,
    })
    let events = topic('none', { key: string, value: string })
    const sendAll = async (send: (records: { key: string; value: string }[]) => unknown) => {
      for (let first = 0; first < count; first += perCall)
        await send(Array.from({ length: perCall }, (_, at) => ({ key: `k${first + at}`, value })))
      const ends = await client.admin.listOffsets(events)
      assert.equal(
        ends.reduce((sum, { latest }) => sum + latest, 0),
        count,
      )
    }
    yield {
      ...row(perCall === 1 ? 'awaited sends' : 'arrays'),
      async prepare() {
        await client.admin.deleteTopics([events], { ifExists: true })
        events = topic(`events${serial++}`, { key: string, value: string })
        await client.admin.createTopics([events], { partitions: 6 })
      },
      ours: () => sendAll((records) => client.send(events, records)),
      peer: () =>
        sendAll((records) =>
          producer.send({
            acks: -1,
            messages: records.map(({ key, value }) => ({ topic: events.name, key, value })),
          }),
        ),
    }
    if (perCall === 1) continue
    /** Leaving the group is not timed. */
    let leave = async () => {}
    const handleAll = (start: (handler: (text: string | null) => void) => Promise<void>) => {
      const { promise, resolve } = Promise.withResolvers<void>()
      let left = count
      const handler = (text: string | null) => {
        assert.equal(text?.length, value.length)
        if (--left === 0) resolve()
      }
      return Promise.all([start(handler), promise])
    }
    yield {
      ...row('a handler in a new group'),
      prepare: () => leave(),
      ours: () =>
        handleAll(async (handler) => {
          const options = { group: `group${serial++}` }
          // The peer's consumer has to connect too.
          const own = await connect(access)
          leave = () => own.close()
          await own.consume(events, options, (one) => handler(one.value))
        }),
      peer: () =>
        handleAll(async (handler) => {
          const consumer = new peer.Consumer({
            ...common,
            groupId: `group${serial++}`,
            deserializers: peer.stringDeserializers,
            maxWaitTime: 200,
          })
          leave = () => consumer.close(true)
          const options = { topics: [events.name], mode: 'earliest', autocommit: 1000 }
          const stream = await consumer.consume(options)
          stream.on('data', (one) => handler(one.value))
        }),
    }
    await leave()
  }
}
