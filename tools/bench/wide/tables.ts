/** Times tables and the history of a key beside a plain `read`. */
import assert from 'node:assert/strict'
import { connect, json, string, topic } from '../../../libraries/client/client.ts'
import { startServer } from '../../rig/processes.ts'
import type { Rows } from './rows.ts'

const SEND_RECORDS = 10_000
const NOTE = 'é'.repeat(10) + 'x'.repeat(140)

export const tableRows: Rows = async function* ({ target, isShort }) {
  const count = isShort ? SEND_RECORDS : 1_000_000
  const server = await startServer(target.options)
  try {
    await using client = await connect({ brokers: server.bootstrap, handleSignals: false })
    const users = topic('users', { key: string, value: json<{ id: number; note: string }>() })
    const configs = { 'cleanup.policy': 'compact' }
    await client.admin.createTopics([users], { partitions: 12, configs })
    for (let first = 0; first < count; first += SEND_RECORDS) {
      const ids = Array.from({ length: SEND_RECORDS }, (_, at) => first + at)
      await client.send(
        users,
        ids.map((id) => ({ key: `user-${id}`, value: { id, note: NOTE } })),
      )
    }
    const readAll = () => client.read(users, { until: 'latest' })
    yield {
      name: 'table of a million rows, read into a Map',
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
      name: 'history of a key after the first call, a filtered read',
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
  } finally {
    await server.kill()
    await server.remove()
  }
}
