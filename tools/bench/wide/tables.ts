/** Times tables, their `watch` and the history of a key beside a plain `read`. */
import assert from 'node:assert/strict'
import { connect, json, string, topic } from '../../../libraries/client/client.ts'
import type { Client } from '../../../libraries/client/types.ts'
import { produceFrame } from '../../rig/frames.ts'
import type { ServerProcess } from '../../rig/processes.ts'
import { sendAll } from '../../rig/wire.ts'
import { startOwned } from './broker.ts'
import { batchesOf, type LogShape, newTopicName } from './broker-work.ts'
import type { Row, Rows, Side } from './rows.ts'

const SEND_RECORDS = 2000
const COMPACTED = { 'cleanup.policy': 'compact' }

export const tableRows: Rows = async function* ({ target, isShort }) {
  await using cleanup = new AsyncDisposableStack()
  const server = await startOwned(target.options, cleanup)
  const client = cleanup.use(await connect({ brokers: server.bootstrap, handleSignals: false }))
  const scaled = (count: number) => (isShort ? count / 100 : count)
  yield* loadRows(client, scaled(1_000_000), 160)
  yield* loadRows(client, scaled(10_000), 10_000)
  yield* watchRows(server, client, { records: scaled(100_000), valueBytes: 100, batchRecords: 100 })
  yield* watchRows(server, client, { records: scaled(3000), valueBytes: 10_000, batchRecords: 3 })
}

async function* loadRows(client: Client, count: number, noteBytes: number): AsyncIterable<Row> {
  const users = topic(newTopicName(), { key: string, value: json<{ id: number; note: string }>() })
  const note = 'é'.repeat(10) + 'x'.repeat(noteBytes - 20)
  await client.admin.createTopics([users], { partitions: 12, configs: COMPACTED })
  for (let first = 0; first < count; first += SEND_RECORDS) {
    const ids = Array.from({ length: Math.min(SEND_RECORDS, count) }, (_, at) => first + at)
    await client.send(
      users,
      ids.map((id) => ({ key: `user-${id}`, value: { id, note } })),
    )
  }
  const input = `${count.toLocaleString('en')} rows of ${noteBytes} B`
  const readAll = () => client.read(users, { until: 'latest' })
  yield {
    name: `table of ${input}, read into a Map`,
    clock: 'cpu',
    rounds: 3,
    async ours() {
      await using table = await client.table(users)
      assert.equal(table.size, count)
    },
    async peer() {
      const rows = new Map()
      for await (const { key, value } of readAll()) rows.set(key, value)
      assert.equal(rows.size, count)
    },
  }
  yield {
    name: `history of a key in ${input}, after the first call, a filtered read`,
    clock: 'cpu',
    rounds: 3,
    async ours() {
      assert.equal((await Array.fromAsync(client.read(users, { key: 'user-7' }))).length, 1)
    },
    async peer() {
      let found = 0
      for await (const { key } of readAll()) if (key === 'user-7') found++
      assert.equal(found, 1)
    },
  }
}

/** Each round changes every row once, with prebuilt requests that cost this process little. */
async function* watchRows(
  { ports }: ServerProcess,
  client: Client,
  shape: LogShape,
): AsyncIterable<Row> {
  await using cleanup = new AsyncDisposableStack()
  const newTopic = () => topic(newTopicName(), { key: string, value: string })
  const topics = { ours: newTopic(), peer: newTopic() }
  await client.admin.createTopics(Object.values(topics), { partitions: 1, configs: COMPACTED })
  const changes: Record<Side, AsyncIterator<{ key: unknown; value: unknown }>> = {
    ours: cleanup.use(await client.table(topics.ours)).watch(),
    peer: client.read(topics.peer)[Symbol.asyncIterator](),
  }
  for (const one of Object.values(changes)) cleanup.defer(async () => void (await one.return?.()))
  const batches = batchesOf(shape, Date.now() - shape.records, (offset) => `key-${offset}`)
  const rows = new Map<unknown, unknown>()
  const follow = (side: Side) => {
    const frames = batches.map((batch) => produceFrame(topics[side].name, 0, batch, 1))
    return async () => {
      const sent = sendAll(ports.kafka, frames)
      for (let left = shape.records; left > 0; left--) {
        const { key, value } = (await changes[side].next()).value
        if (side === 'peer') rows.set(key, value)
      }
      assert.equal((await sent).length, 0)
    }
  }
  const input = `${shape.records.toLocaleString('en')} changes of ${shape.valueBytes} B`
  yield {
    name: `watch of ${input}, read into a Map`,
    clock: 'cpu',
    rounds: 5,
    ours: follow('ours'),
    peer: follow('peer'),
  }
}
