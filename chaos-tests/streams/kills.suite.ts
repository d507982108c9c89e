/**
 * Checks that every record is counted exactly once while application processes and nodes are
 * killed. The KILLS environment variable sets the number of kills per test; two in three hit an
 * application process.
 */
import assert from 'node:assert/strict'
import { delay } from '../../base/clock.ts'
import { realClock } from '../../base/real/clock.ts'
import { until } from '../../base/testing/until.ts'
import { startCluster } from '../../testing/cluster.ts'
import { NumberedWriter } from '../../tools/rig/numbered-writer.ts'
import { Client } from './client.ts'
import { Programs } from './programs.ts'

const KEYS = 20
const KILLS = Number(process.env['KILLS'] ?? 3)
const KILL_WITHIN_MS = 60_000
const SEND_EVERY_MS = 40
/** Number of results to wait for between kills. */
const MORE = 100
const COUNTED_WITHIN_MS = 60_000
const SETTLED_MS = 1000

type Counts = ReadonlyMap<string, number>

interface Total {
  readonly count: number
  readonly sum: number
}

/**
 * Produces records to `numbers` while application processes and nodes are killed. Then calls
 * `check` with the number of records sent.
 */
async function underKills(
  program: string,
  check: (client: Client, sent: number) => Promise<void>,
): Promise<void> {
  const settings = { 'num.partitions': 4, 'group.min.session.timeout.ms': 1000 }
  await using nodes = await startCluster({ nodes: 3, settings })
  const client = new Client(nodes.brokers)
  const programs = new Programs(program, nodes.bootstrap)
  try {
    const ones = Array.from({ length: KEYS }, (_, key) => [`key-${key}`, 1] as const)
    const writer = new NumberedWriter(
      () => client.send('numbers', ones),
      () => delay(realClock, SEND_EVERY_MS),
    )
    await writer.untilMore(1)
    const running = [programs.start(), programs.start()]
    let kills = 0
    for (let round = 0; kills < KILLS; round++) {
      await client.read('totals', MORE, 'latest')
      const victim = nodes.nodes[round % 3]!
      if (round % 2 === 1) await victim.kill()
      await programs.end(running.shift()!, 'SIGKILL')
      running.push(programs.start())
      if (round % 2 === 1) await victim.start()
      kills += 1 + (round % 2)
    }
    await writer.stop()
    const sent = writer.count * ones.length
    await check(client, sent)
    process.stdout.write(`${program}: ${kills} kills, ${sent} records, each counted once\n`)
  } catch (error) {
    throw new Error(`${String(error)}\n${programs.lines.join('')}`, { cause: error })
  } finally {
    await programs.endAll()
    await client.close()
  }
}

describe('chaos-tests/streams: kills', function () {
  this.timeout(KILLS * KILL_WITHIN_MS)

  it('counts each record once while processes and nodes are killed', async () => {
    await underKills('totals.ts', async (client, sent) => {
      await client.read('totals', sent)
      await delay(realClock, SETTLED_MS)
      const counts = new Map<string, number>()
      for (const [key, value] of await client.readAll('totals')) {
        const { count } = value as Total
        assert.equal(count, (counts.get(key) ?? 0) + 1, `${key} in order, each once`)
        counts.set(key, count)
      }
      assert.equal(sumOf(counts), sent)
    })
  })

  it('counts each record once in windows after repartitioning', async () => {
    await underKills('seconds.ts', async (client, sent) => {
      const counted = async () => sumOf(new Map(await client.readAll('totals')) as Counts)
      const isCounted = async () => (await counted()) >= sent
      await until('all records are counted', isCounted, { timeoutMs: COUNTED_WITHIN_MS })
      // Check again later: a duplicate could have made up for a record that was still pending.
      await delay(realClock, SETTLED_MS)
      assert.equal(await counted(), sent)
    })
  })
})

function sumOf(counts: Counts): number {
  return [...counts.values()].reduce((sum, count) => sum + count, 0)
}
