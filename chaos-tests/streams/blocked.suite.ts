/**
 * Tests user functions that block the event loop past the session, transaction and request
 * timeouts.
 */
import assert from 'node:assert/strict'
import { startCluster } from '../../testing/cluster.ts'
import { sleep } from '../../tools/rig/processes.ts'
import { Client } from './client.ts'
import { Programs } from './programs.ts'

const BLOCK_MS = 17_000
/**
 * Time allowed for the watchdog's next check, which reports a blocked event loop in a log line and
 * a metric.
 */
const NAMED_WITHIN_MS = 2000
/**
 * A series of short pauses, in milliseconds. The commit for these records is still in flight when
 * the next record blocks the event loop.
 */
const BRIEF = Array.from({ length: 100 }, () => 5)

/** Checks that each record produces exactly one result, and returns the program's stderr. */
async function stderrOf(kind: string, pausesMs: readonly number[]): Promise<string> {
  await using nodes = await startCluster({ settings: { 'num.partitions': 1 } })
  const client = new Client(nodes.brokers)
  const programs = new Programs('blocker.ts', nodes.bootstrap, kind)
  try {
    const [first, ...rest] = pausesMs.map((forMs) => ['key', forMs] as const)
    await client.send(kind, [first!])
    const program = programs.start()
    await client.read(`${kind}-done`, 1)
    await client.send(kind, rest)
    await client.read(`${kind}-done`, pausesMs.length)
    await sleep(NAMED_WITHIN_MS)
    await programs.end(program, 'SIGTERM')
    assert.deepEqual(await client.readAll(`${kind}-done`), [first, ...rest])
    return programs.lines.join('')
  } catch (error) {
    throw new Error(`${String(error)}\n${programs.lines.join('')}`, { cause: error })
  } finally {
    await programs.endAll()
    await client.close()
  }
}

describe('chaos-tests/streams: a blocked process', function () {
  this.timeout('3m')

  const names = { plain: 'work', awaited: 'work', operator: 'operator-app' }
  for (const [kind, name] of Object.entries(names)) {
    it(`keeps its assignment and reports the blocking record: ${kind}`, async () => {
      const stderr = await stderrOf(kind, [...BRIEF, BLOCK_MS, 0])
      assert.match(stderr, /rebalances_total\S+ 1\n/)
      const place = `${name} at ${kind}-0 offset ${BRIEF.length}`
      assert.match(stderr, new RegExp(`has been blocked for .*${place}`))
      assert.match(stderr, new RegExp(`streams\\.event_loop_blocked .*${place}`))
      assert.match(stderr, new RegExp(`blocked_seconds.*"${name}".*offset="${BRIEF.length}"`))
      assert.doesNotMatch(stderr, /streams\.brokers_unavailable/)
    })
  }

  it('commits even when every record blocks', async () => {
    const pausesMs = [0, 6000, 6000, 6000, 6000, 6000, 6000]
    assert.match(await stderrOf('plain', pausesMs), /rebalances_total\S+ 1\n/)
  })
})
