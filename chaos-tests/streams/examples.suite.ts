/** Runs the programs in docs/examples/streams against a node, and checks their results. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { Producer } from '../../libraries/client/producer.ts'
import { startCluster } from '../../testing/cluster.ts'
import { Client, type Pair } from './client.ts'
import { compileExampleFiles } from './examples.ts'
import { Programs } from './programs.ts'

const MINUTE_MS = 60_000
const START_MS = Date.now() - 60 * MINUTE_MS

type Input = readonly [key: string, value: object, minute: number]

describe('docs/examples/streams', () => {
  let folder = ''

  before(function () {
    this.timeout('3m')
    folder = compileExampleFiles()
  })
  after(() => rmSync(folder, { recursive: true, force: true }))

  async function check(
    name: string,
    inputs: Readonly<Record<string, readonly Input[]>>,
    outputs: Readonly<Record<string, readonly Pair[]>>,
  ): Promise<void> {
    await using nodes = await startCluster({ nodes: 1, settings: { 'num.partitions': 3 } })
    const client = new Client(nodes.brokers)
    const program = join(folder, `${name}.mjs`)
    const programs = new Programs(program, nodes.bootstrap)
    try {
      for (const [topic, given] of Object.entries(inputs)) {
        const records = given.map(([key, value, minute]) => {
          const timestampMs = START_MS + minute * MINUTE_MS
          return { key: Buffer.from(key), value: Buffer.from(JSON.stringify(value)), timestampMs }
        })
        await new Producer(client.cluster).send(topic, records)
      }
      const child = programs.start()
      for (const [topic, pairs] of Object.entries(outputs)) await client.read(topic, pairs.length)
      await programs.end(child, 'SIGTERM')
      for (const [topic, pairs] of Object.entries(outputs)) {
        const found = await client.readAll(topic)
        assert.deepEqual(
          found.sort(([a], [b]) => a.localeCompare(b)),
          pairs,
        )
      }
    } finally {
      await programs.endAll()
      await client.close()
    }
  }

  it('clickstream-sessions reports a visit when it has ended', () => {
    const clicks = [0, 1, 30, 120].map((minute): Input => {
      return ['ann', { page: '/home', atMs: minute * MINUTE_MS }, 0]
    })
    return check(
      'clickstream-sessions',
      { clicks },
      { visits: [['ann', { pages: 3, seconds: 1800 }]] },
    )
  })

  it('enriched-orders adds the customer, and keeps the orders of unknown ones', () => {
    const ann = { name: 'Ann', city: 'Prague' }
    const known = { customer: 'c1', amount: 30 }
    const unknown = { customer: 'c2', amount: 5 }
    return check(
      'enriched-orders',
      {
        customers: [['c1', ann, 0]],
        purchases: [
          ['o1', known, 1],
          ['o2', unknown, 2],
        ],
      },
      {
        'enriched-orders': [
          ['o1', { ...known, ...ann, id: 'o1' }],
          ['o2', { ...unknown, id: 'o2' }],
        ],
      },
    )
  })

  it('fraud-alert reports four uses within five minutes, but not within six', () => {
    const uses = [
      ['slow', 0],
      ['slow', 2],
      ['fast', 3],
      ['slow', 4],
      ['fast', 4],
      ['slow', 6],
      ['fast', 6],
      ['fast', 8],
    ] as const
    return check(
      'fraud-alert',
      { 'card-uses': uses.map(([card, minute]) => [card, { amount: 20 }, minute]) },
      { 'fraud-alerts': [['fast', { uses: 4, untilMs: START_MS + 8 * MINUTE_MS }]] },
    )
  })

  it('matched-payments separates paid orders from those paid late or never', () => {
    const [order, payment] = [{ amount: 30 }, { method: 'card' }]
    return check(
      'matched-payments',
      {
        'placed-orders': [
          ['o1', order, 0],
          ['o2', order, 1],
          ['o3', order, 2],
        ],
        payments: [
          ['o1', payment, 10],
          ['o2', payment, 11.5],
        ],
      },
      {
        'paid-orders': [['o1', { ...order, ...payment }]],
        'unpaid-orders': [
          ['o2', order],
          ['o3', order],
        ],
      },
    )
  })
})
