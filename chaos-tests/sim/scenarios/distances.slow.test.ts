/** Clusters whose nodes are at unequal distances from each other. */
import { variants } from '../../../base/testing/test-run.ts'
import { demotedNodes } from '../../../kafka/metadata/image/demoted-nodes.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { slowDown } from '../faults/slowness.ts'
import { Operated } from './operated-cluster.ts'

const IDS = [1, 2, 3]
const OPTIONS = { nodes: 3, isEven: true }

/** Writes 100 records a second to `orders` while `run` is in progress. */
async function underLoad(all: Operated, run: () => Promise<void>): Promise<void> {
  let isOver = false
  const client = all.connect()
  const producer = new Producer(client, { deliveryTimeoutMs: 30_000 })
  const write = async () => {
    const record = { key: null, value: Buffer.from('x'), partition: 0 }
    const sends: Promise<unknown>[] = []
    for (; !isOver; await client.pause(10)) sends.push(producer.send('orders', [record]))
    await Promise.all(sends)
    await client.close()
  }
  const writing = write()
  await run()
  isOver = true
  await all.ask(writing)
}

describe('chaos-tests/sim: distances', () => {
  for (const roundTripMs of variants([30, 80])) {
    it(`a follower at ${roundTripMs} ms returns to the ISR while writes continue`, () => {
      const play = async (all: Operated) => {
        all.setDistance(2, 2)
        all.setDistance(3, roundTripMs)
        await all.make('orders', IDS, 2)
        await underLoad(all, async () => {
          all.kill(3)
          await all.until('node 3 has left', () => all.partition('orders')?.isr.length === 2)
          await all.start(3)
          await all.until('node 3 is back', () => all.partition('orders')?.isr.length === 3, 2000)
        })
      }
      return Operated.play('restart', play, OPTIONS)
    })
  }

  for (const slowness of variants(['stalling disk', 'slow link'] as const)) {
    it(`a node at 80 ms is trusted again after a ${slowness}`, () => {
      const play = async (all: Operated) => {
        const isDemoted = () => all.image && demotedNodes(all.image).has(3)
        all.setDistance(3, 80)
        const heal = slowDown(all.cluster, all.node(3), slowness)
        await all.until('node 3 is demoted', () => isDemoted() === true)
        heal()
        await all.until('the demotion has ended', () => isDemoted() === false, 40_000)
      }
      return Operated.play('probation', play, OPTIONS)
    })
  }
})
