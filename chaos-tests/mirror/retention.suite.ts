/** A mirror deletes no record earlier than its source would. */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import { SimRandom } from '../../base/sim/random.ts'
import { seeds } from '../../base/testing/test-run.ts'
import { describeMirror } from '../../base/wire/messages/mirror.ts'
import { BrokerConnection } from '../../libraries/client/connection.ts'
import { textRecords } from './party.ts'
import { runCommand } from './sim-commands.ts'
import { SimPair } from './sim-pair.ts'

const TOPIC = 'orders'
const RETENTION_MS = 120_000

const aged = ({ here }: SimPair, ageMs: number) =>
  textRecords(2, { timestampMs: Math.floor(here.cluster.clock.nowMs() - ageMs) })

const logsOf = ({ nodes }: SimPair) =>
  nodes.map(({ running }) => running!.partitions.find(TOPIC, 0)!.log)

/** The simulation runs only the present code, so this hides the version that 0.7.0 lacks. */
async function withOlderSource(scenario: (pair: SimPair) => Promise<void>): Promise<void> {
  const { version } = BrokerConnection.prototype
  const older: typeof version = function (this: BrokerConnection, api) {
    return api.key === describeMirror.key ? 0 : version.call(this, api)
  }
  const mocked = mock.method(BrokerConnection.prototype, 'version', older)
  await SimPair.play(1, 3, scenario).finally(() => mocked.mock.restore())
}

describe('chaos-tests/mirror: retention', () => {
  for (const seed of seeds(3)) {
    it(`keeps a backfill as long as the source does, on every replica (seed ${seed})`, () =>
      SimPair.play(seed, 3, async (pair) => {
        const { cluster, source } = pair
        const random = new SimRandom(seed)
        const backfill = () =>
          source.send(TOPIC, aged(pair, random.between(RETENTION_MS / 2, 2 * RETENTION_MS)))
        await source.create(TOPIC, 1, { 'retention.ms': `${RETENTION_MS}`, 'segment.ms': '1000' })
        const firstMs = cluster.nowMs
        await backfill()
        await runCommand(pair, { command: 'create' })
        for (let round = 0; round < 4; round++) {
          await backfill()
          await pair.pause(random.below(3000))
          const victim = random.pick(pair.nodes)
          cluster[random.chance(0.5) ? 'kill' : 'powerLoss'](victim)
          cluster.start(victim)
          await pair.until('the node serves', () => victim.running !== undefined)
        }
        assert.doesNotMatch(await runCommand(pair, { command: 'promote' }), /warning/)
        await pair.pause(firstMs + RETENTION_MS - 1000 - cluster.nowMs)
        for (const log of logsOf(pair)) assert.equal(log.logStartOffset, 0)
        await pair.pause(RETENTION_MS)
        for (const log of logsOf(pair)) assert.equal(log.logStartOffset, 10)
      }))
  }

  it('counts from the timestamps if the source does, on every replica', () =>
    withOlderSource(async (pair) => {
      const { here, source } = pair
      await source.create(TOPIC, 1, { 'retention.ms': `${RETENTION_MS}` })
      await source.send(TOPIC, aged(pair, 2 * RETENTION_MS))
      await runCommand(pair, { command: 'create' })
      await pair.pause(10_000)
      await runCommand(pair, { command: 'promote' })
      const logs = logsOf(pair)
      await pair.until('the copies have expired', () => logs.every((it) => it.logStartOffset === 2))
      await here.send(TOPIC, aged(pair, 2 * RETENTION_MS))
      await pair.pause(20_000)
      for (const log of logs) assert.deepEqual([log.logStartOffset, log.logEndOffset], [2, 4])
    }))

  async function planWayBack(pair: SimPair): Promise<string> {
    const settings = { orders: {}, idle: {}, kept: { 'retention.ms': '-1' } }
    for (const [name, configs] of Object.entries(settings))
      await pair.source.create(name, 1, configs)
    await pair.source.create('table', 1, { 'cleanup.policy': 'compact' })
    await runCommand(pair, { command: 'create' })
    await runCommand(pair, { command: 'promote' })
    for (const name of [TOPIC, 'kept', 'table'])
      await pair.here.send(name, textRecords(1, { key: Buffer.from('key') }))
    return runCommand(pair, { command: 'back', dryRun: true })
  }

  it('names the topics whose retention counts from timestamps after the way back', async () => {
    await withOlderSource(async (pair) => {
      assert.match(await planWayBack(pair), /from timestamps.*retention\.ms.*: orders$/m)
    })
    await SimPair.play(1, 1, async (pair) => {
      assert.doesNotMatch(await planWayBack(pair), /from timestamps/)
    })
  })
})
