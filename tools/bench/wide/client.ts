/** Times the client beside @platformatic/kafka, both idempotent and with `acks=all`. */
import assert from 'node:assert/strict'
import { readFileSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { built } from '../../../base/testing/build.ts'
import { freePorts } from '../../../base/testing/free-ports.ts'
import { MECHANISM } from '../../../cli/deploy/init/secure-settings.ts'
import { prepareSecurity, secureSettings } from '../../../cli/dev/dev-security.ts'
import type * as Client from '../../../libraries/client/client.ts'
import { startServer, temporaryDirectory } from '../../rig/processes.ts'
import { preparePlatformatic } from '../../rig/toolchains.ts'
import type { BenchmarkContext } from '../harness/benchmark.ts'
import type { Row, Rows } from './rows.ts'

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
type Load = readonly [count: number, valueBytes: number, perCall: number]

const PLAIN_LOADS: readonly Load[] = [
  [500, 100, 1],
  [300, 10_000, 1],
  [30_000, 100, 1000],
  [300_000, 100, 1000],
  [500, 10_000, 50],
  [5000, 10_000, 50],
]
const SECURE_LOADS: readonly Load[] = [
  [60_000, 100, 1000],
  [2000, 10_000, 50],
]
/** The number of clients that connect in one round, one after another. */
const CONNECTS = 10

/** Returns the settings for TLS and SCRAM: those of a node, of our client and of the peer. */
async function securityIn(folder: string) {
  const [kafka, controller, http] = (await freePorts(3)) as [number, number, number]
  const security = prepareSecurity(folder, [1])
  const { user, password } = security
  const tls = { ca: readFileSync(security.authority) }
  const listener = `SASL_SSL://127.0.0.1:${kafka}`
  return {
    ports: { kafka, controller, http },
    properties: {
      ...secureSettings(folder, 1, security),
      listeners: `${listener},CONTROLLER://127.0.0.1:${controller}`,
      'advertised.listeners': listener,
    },
    ours: { tls, sasl: { user, password } },
    peer: { tls, sasl: { mechanism: MECHANISM, username: user, password } },
  }
}

export const clientRows: Rows = async function* (context) {
  yield* rowsOfNode(context, false)
  yield* rowsOfNode(context, true)
}

async function* rowsOfNode(
  { target, isShort }: BenchmarkContext,
  isSecure: boolean,
): AsyncGenerator<Row> {
  const peer: Platformatic = createRequire(join(await preparePlatformatic(), 'package.json'))(
    '@platformatic/kafka',
  )
  await using stack = new AsyncDisposableStack()
  const folder = temporaryDirectory('client')
  stack.defer(() => rmSync(folder, { recursive: true }))
  const security = isSecure ? await securityIn(folder) : undefined
  // Our client joins a group without this delay, which would be most of the peer's time.
  const properties = { ...security?.properties, 'group.initial.rebalance.delay.ms': '0' }
  const ports = security && { ports: security.ports }
  const server = await startServer({ ...target.options, ...ports, properties })
  stack.defer(() => server.kill().then(() => server.remove()))
  const title = isSecure ? 'client with TLS and SCRAM' : 'client'
  const access = {
    ...security?.ours,
    brokers: server.bootstrap,
    handleSignals: false,
    log: () => {},
  }
  const client = stack.use(await connect(access))
  const common = { ...security?.peer, clientId: 'peer', bootstrapBrokers: [server.bootstrap] }
  const newProducer = () =>
    new peer.Producer({ ...common, serializers: peer.stringSerializers, idempotent: true })
  const producer = newProducer()
  stack.defer(() => producer.close())

  const greetings = topic('greetings', { key: string, value: string })
  const greeting = { key: 'k', value: 'hello' }
  await client.admin.createTopics([greetings], { partitions: 6 })
  const connecting = (sendOnce: () => Promise<void>) => async () => {
    for (let left = isShort ? 1 : CONNECTS; left > 0; left--) await sendOnce()
  }
  yield {
    name: `${title}: connecting, the first send and closing, Platformatic`,
    clock: 'elapsed',
    rounds: 3,
    ours: connecting(async () => {
      await using own = await connect(access)
      await own.send(greetings, greeting)
    }),
    peer: connecting(async () => {
      const own = newProducer()
      await own.send({ acks: -1, messages: [{ topic: greetings.name, ...greeting }] })
      await own.close()
    }),
  }

  let serial = 0
  for (const [most, valueBytes, perCall] of isSecure ? SECURE_LOADS : PLAIN_LOADS) {
    const count = isShort ? 2 * perCall : most
    const value = 'é'.padEnd(valueBytes - 1, 'abcdefghij')
    const row = (name: string) => ({
      name: `${title}: ${name}, ${most.toLocaleString('en-US')} x ${valueBytes} B, Platformatic`,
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
