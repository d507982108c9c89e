/** Runs two applications on Apache Kafka, in two processes, one of which is killed. */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { PROGRAM } from '../../base/testing/program.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { type ServerProcess, startServer } from '../../tools/rig/processes.ts'
import { prepareKafkaLibs, run, Unavailable } from '../../tools/rig/toolchains.ts'
import { Client, type Pair } from './client.ts'
import { compileExampleFiles } from './examples.ts'
import { Programs } from './programs.ts'

const WITHIN_MS = 90_000
const WAIT = { timeoutMs: WITHIN_MS }
const VIP_FROM = 1000
/** Kafka is slow to create its internal topics with the default of 50 partitions. */
const PROPERTIES = {
  'offsets.topic.num.partitions': '2',
  'transaction.state.log.num.partitions': '2',
}

describe('stream applications on Apache Kafka', function () {
  this.timeout('10m')
  let kafkaLibs: string
  let folder: string | undefined
  let server: ServerProcess
  let client: Client
  let programs: Programs

  before(async function () {
    try {
      kafkaLibs = await prepareKafkaLibs()
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error
      skip(this, error.message)
    }
    folder = compileExampleFiles('chaos-tests/streams/testdata', /^(shop|spend)\./)
  })
  after(() => folder && rmSync(folder, { recursive: true }))

  beforeEach(async () => {
    const options = { kafkaLibs, properties: PROPERTIES, readyTimeoutMs: 2 * WITHIN_MS }
    server = await startServer({ peer: 'kafka', ...options })
    client = new Client([server.bootstrap])
    await client.make('orders', 6)
  })
  afterEach(async () => {
    await programs.endAll()
    await client.close()
    await server.remove()
  })

  const withOutput = (condition: string) => () => `${condition}:\n${programs.lines.join('')}`

  /** Starts two processes, waits until each has half of the partitions, and returns the first. */
  async function startTwice(name: string): Promise<ChildProcess> {
    programs = new Programs(join(folder!, `${name}.mjs`), server.bootstrap)
    const first = programs.start()
    programs.start()
    const isHalf = (line: string) => line.match(/ orders-\d/g)?.length === 3
    await until(
      withOutput('both have an assignment'),
      () => programs.lines.filter(isHalf).length >= 2,
      WAIT,
    )
    return first
  }

  /** Runs `odradek demo`, then returns the user and amount of all orders so far. */
  async function demo(seconds: number): Promise<(readonly [string, number])[]> {
    const args = ['demo', '-b', server.bootstrap, '--topic', 'orders', '--seconds', `${seconds}`]
    const { code, stderr } = await run(process.execPath, [PROGRAM, ...args])
    assert.equal(code, 0, stderr)
    const orders = await client.readAll('orders')
    assert.ok(orders.length > 0)
    return orders.map(([user, order]) => [user, (order as { amount: number }).amount])
  }

  it('the shop example counts each order once', async () => {
    // Kafka reports a topic as unknown while it creates it automatically for the first reader.
    await client.make('vips', 1)
    const victim = await startTwice('shop')
    const killed = client.read('vips', 100).then(() => programs.end(victim, 'SIGKILL'))
    const [orders] = await Promise.all([demo(12), killed])
    const sums = new Map<string, number>()
    const expected = orders.flatMap(([user, amount]): Pair[] => {
      const spent = (sums.get(user) ?? 0) + amount
      sums.set(user, spent)
      return spent >= VIP_FROM ? [[user, { spent }]] : []
    })
    const byUser = ([a]: Pair, [b]: Pair) => a.localeCompare(b)
    const found = await client.read('vips', expected.length)
    assert.deepEqual(found.sort(byUser), expected.sort(byUser))
  })

  it('the windows of the spend example add up to all orders', async () => {
    const victim = await startTwice('spend')
    const printed = () => {
      const rows = programs.printed.map((line) => line.split(' '))
      const last = new Map(rows.map(([user, startMs, sum]) => [`${user} ${startMs}`, Number(sum)]))
      return [...last.values()].reduce((all, sum) => all + sum, 0)
    }
    const addUp = async () => {
      const total = (await demo(5)).reduce((all, [, amount]) => all + amount, 0)
      await until(withOutput('all sums are printed'), () => printed() >= total, WAIT)
      assert.equal(printed(), total)
    }
    await addUp()
    // Kill the process while no orders are flowing. Otherwise it could commit a result and die
    // before printing it, and that result would never be printed.
    await programs.end(victim, 'SIGKILL')
    await addUp()
  })
})
