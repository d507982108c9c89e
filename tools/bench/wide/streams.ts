/** Times the restore of a count from its changelog beside Kafka Streams, with the start of each. */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { connect, string, topic } from '../../../libraries/client/client.ts'
import { startServer } from '../../rig/processes.ts'
import { mustRun, prepareJava } from '../../rig/toolchains.ts'
import type { Rows } from './rows.ts'

const PROGRAM = join(import.meta.dirname, '../streams/counts-program.ts')
const SEND_RECORDS = 10_000
/** Each partition has one of this many last keys. */
const LAST_KEYS = 64

/** Spreads the keys, because a store is faster with keys that arrive in order. */
const keyOf = (at: number): string => `visitor-${(Math.imul(at, 0x9e3779b1) >>> 0).toString(16)}`

export const streamRows: Rows = async function* ({ target, isShort }) {
  const classPath = await prepareJava()
  const server = await startServer(target.options)
  const state = join(server.directory, 'state')
  try {
    await using client = await connect({ brokers: server.bootstrap, handleSignals: false })
    for (const count of isShort ? [SEND_RECORDS] : [100_000, 1_000_000]) {
      const visits = topic(`visits-${count}`, { key: string, value: string })
      await client.admin.createTopics([visits], { partitions: 4 })
      for (let first = 0; first < count; first += SEND_RECORDS) {
        const visitOf = (_: unknown, at: number) => ({ key: keyOf(first + at), value: '' })
        await client.send(visits, Array.from({ length: SEND_RECORDS }, visitOf))
      }
      const last = Array.from({ length: LAST_KEYS }, (_, at) => keyOf(count - 1 - at))
      const args = [server.bootstrap, visits.name, state, ...last]
      // The round that only warms up fills the changelogs.
      yield {
        name: `restore of ${count.toLocaleString('en')} keys beside Kafka Streams`,
        clock: 'children',
        rounds: 3,
        prepare: () => rmSync(state, { recursive: true, force: true }),
        ours: () => mustRun(process.execPath, [PROGRAM, ...args]),
        peer: () => mustRun('java', ['-Dlog4j2.level=WARN', '-cp', classPath, 'Counts', ...args]),
      }
    }
  } finally {
    await server.kill()
    await server.remove()
  }
}
