/** Tests consumers that close while records wait behind their keys. */
import assert from 'node:assert/strict'
import { delay } from '../../base/clock.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { variants } from '../../base/testing/test-run.ts'
import { json, string, topic } from '../../libraries/client/client.ts'
import { clientOn } from '../../libraries/client/connected-client.ts'
import { Operated } from '../sim/scenarios/operated-cluster.ts'

const uploads = topic('uploads', { key: string, value: json<number>() })
const VALUES = Array.from({ length: 1200 }, (_, at) => at)
const keyOf = (value: number) => Math.floor(value / 60)
const SLOW_MS = 700
const CLOSE_MS = 6000

async function groupOn(all: Operated, protocol: 'consumer' | 'classic') {
  const cluster = all.connect()
  const client = clientOn(cluster, new SimRandom(1), { log: () => {} })
  const handled: number[] = []
  await all.make('uploads', [1])
  await all.ask(
    client.send(
      uploads,
      VALUES.map((value) => ({ key: `${keyOf(value)}`, value })),
    ),
  )
  /** Consumes for a while, slows the handler, and returns how long `close()` takes. */
  const consume = async (forMs: number, slowMs = SLOW_MS) => {
    let callMs = 35
    const options = { group: 'g', concurrency: 16, protocol, closeTimeout: CLOSE_MS }
    const consumer = await all.ask(
      client.consume(uploads, options, async ({ value }, { signal }) => {
        await delay(cluster.clock, callMs)
        signal.throwIfAborted()
        handled.push(value!)
      }),
    )
    await all.runFor(forMs)
    callMs = slowMs
    await all.runFor(100)
    const startMs = all.cluster.nowMs
    await all.ask(consumer.close())
    await all.ask(consumer.done)
    return all.cluster.nowMs - startMs
  }
  const expectEachOnce = () =>
    assert.deepEqual(
      handled.sort((a, b) => keyOf(a) - keyOf(b)),
      VALUES,
    )
  return { client, cluster, handled, consume, expectEachOnce }
}

function scenario(name: string, play: (all: Operated) => Promise<void>, settings = {}) {
  const settingsOf = () => ({ 'offsets.topic.replication.factor': '1', ...settings })
  it(name, () => Operated.play(name, play, { nodes: 1, voterIds: [1], settingsOf }))
}

describe('chaos-tests/client/handovers', () => {
  scenario('finishes a drain in which a few calls are slow', async (all) => {
    const { client, cluster, handled } = await groupOn(all, 'consumer')
    const consumer = await all.ask(
      client.consume(uploads, { group: 'g', concurrency: 16 }, async ({ value }) => {
        await delay(cluster.clock, value! >= 8 && value! < 12 ? 5000 : 10)
        if (handled.push(value!) === 5) void consumer.close()
      }),
    )
    await all.ask(consumer.done)
    assert.ok(handled.includes(60))
    assert.equal(handled.length, Math.max(...handled) + 1)
  })

  for (const protocol of variants(['consumer', 'classic'] as const)) {
    scenario(
      `abandons a drain that is too long, and repeats nothing (${protocol})`,
      async (all) => {
        const { consume, expectEachOnce } = await groupOn(all, protocol)
        assert.ok((await consume(100)) < CLOSE_MS + SLOW_MS)
        for (const forMs of [0, 500, 9000]) await consume(forMs)
        expectEachOnce()
      },
    )

    scenario(`handles every record after a reset to the same offset (${protocol})`, async (all) => {
      const { client, consume, handled } = await groupOn(all, protocol)
      await consume(100)
      const [committed] = await all.ask(client.admin.listGroupOffsets('g'))
      assert.ok(handled.splice(0).length > committed!.offset)
      await all.ask(client.admin.resetOffsets('g', { to: { shift: 0 } }))
      await consume(9000)
      assert.equal(handled.length, VALUES.length - committed!.offset)
    })

    scenario(
      `finishes the records that it has passed if the broker rejects the list (${protocol})`,
      async (all) => {
        const { consume, expectEachOnce } = await groupOn(all, protocol)
        for (const forMs of [1500, 9000]) await consume(forMs, 35)
        expectEachOnce()
      },
      { 'offset.metadata.max.bytes': '30' },
    )
  }
})
