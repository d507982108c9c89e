/** Functions that block their process for longer than a session, a transaction and a request. */
import assert from 'node:assert/strict'
import { startCluster } from '../../node/testing/cluster.ts'
import { sleep } from '../cluster/processes.ts'
import { Client } from './client.ts'
import { Programs } from './programs.ts'

const BLOCK_MS = 17_000
/** The line and the metric come at the watchdog's next look. */
const NAMED_WITHIN_MS = 2000
/** Their commit is under way when the next record blocks. */
const BRIEF = Array.from({ length: 100 }, () => 5)

/** What the program has said by the time that each record has its result, once. */
async function saidAt(kind: string, pausesMs: readonly number[]): Promise<string> {
  await using nodes = await startCluster({ settings: { 'num.partitions': 1 } })
  const client = new Client(nodes.brokers)
  const programs = new Programs('blocker.js', nodes.bootstrap, kind)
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
    it(`keeps its share, and names the record: ${kind}`, async () => {
      const said = await saidAt(kind, [...BRIEF, BLOCK_MS, 0])
      assert.match(said, /rebalances_total\S+ 1\n/)
      const place = `${name} at ${kind}-0 offset ${BRIEF.length}`
      assert.match(said, new RegExp(`has been blocked for .*${place}`))
      assert.match(said, new RegExp(`was blocked for .*${place}`))
      assert.match(said, new RegExp(`blocked_seconds.*"${name}".*offset="${BRIEF.length}"`))
      assert.doesNotMatch(said, /do not answer/)
    })
  }

  it('commits though each record blocks, and no transaction can end in between', async () => {
    const pausesMs = [0, 6000, 6000, 6000, 6000, 6000, 6000]
    assert.match(await saidAt('plain', pausesMs), /rebalances_total\S+ 1\n/)
  })
})
