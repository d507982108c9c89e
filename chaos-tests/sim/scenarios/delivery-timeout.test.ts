/** Sends and adds jobs through a network that drops everything from a random moment on. */
import assert from 'node:assert/strict'
import { delay } from '../../../base/clock.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { SendError, string, topic } from '../../../libraries/client/client.ts'
import { clientOn } from '../../../libraries/client/connected-client.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { Adder } from '../../../libraries/queue/adder.ts'
import { recordOf, termsOf } from '../../../libraries/queue/options.ts'
import { playQueues, SimQueue } from '../share/sim-queue.ts'
import type { Operated } from './operated-cluster.ts'

const TIMEOUT_MS = 2000
const texts = topic('texts', { value: string })

async function sendThroughCut(all: Operated, random: SimRandom): Promise<void> {
  const { sim } = all.cluster
  await SimQueue.open(all, 'jobs', 2)
  const reader = clientOn(all.connect(), random)
  await all.ask(reader.admin.createTopics([texts], { partitions: 1 }))
  const cluster = all.connect('sender')
  const { clock } = cluster
  await all.ask(cluster.metadata([]))
  const settings = { deliveryTimeoutMs: TIMEOUT_MS }
  const client = clientOn(cluster, random, settings)
  const connection = { cluster, producer: new Producer(cluster, settings) }
  const adder = new Adder(connection, 'jobs', random, async () => {})
  const add = (options: object) => adder.add(recordOf(Buffer.of(), {}), termsOf(options, 0))
  const [written, unwritten]: [string[], string[]] = [[], []]
  const send = (value: string) =>
    client.send(texts, { value }).then(
      () => written.push(value),
      (error) => error instanceof SendError && !error.mayHaveBeenWritten && unwritten.push(value),
    )
  const tookMs: number[] = []
  const timed = async (call: Promise<unknown>) => {
    const startMs = clock.monotonicMs()
    await call.catch(() => {})
    tookMs.push(clock.monotonicMs() - startMs)
  }
  // The cut can hit the first lookup, the request for a producer ID, or a later batch.
  void delay(clock, random.pick([0, 1, 2, 500])).then(() => sim.links.cut('sender', 'n1'))
  for (let at = 0; at < 20; at++) {
    for (const call of [send(`${at}`), add({}), add({ id: `${at}` })]) void timed(call)
    await sim.runFor(random.below(600))
  }
  await sim.runFor(TIMEOUT_MS + 100)
  assert.equal(tookMs.length, 60)
  assert.ok(Math.max(...tookMs) < TIMEOUT_MS + 100, `${Math.max(...tookMs)} ms`)

  sim.links.healAll()
  await sim.runFor(40_000)
  await all.ask(send('100'))
  const read = async () => {
    const values: string[] = []
    for await (const { value } of reader.read(texts, { until: 'latest' })) values.push(value!)
    return values
  }
  const found = await all.ask(read())
  assert.equal(written.at(-1), '100')
  assert.ok(written.every((value) => found.includes(value)))
  assert.ok(unwritten.every((value) => !found.includes(value)))
  assert.equal(new Set(found).size, found.length)
}

describe('chaos-tests/sim: deliveryTimeout', () => {
  for (const seed of seeds(shortOrLong(2, 6), 1)) {
    it(`ends each call whose request hangs, with seed ${seed}`, () =>
      playQueues(`${seed}`, (all) => sendThroughCut(all, new SimRandom(seed))))
  }
})
