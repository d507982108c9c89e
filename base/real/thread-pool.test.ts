import assert from 'node:assert/strict'
import { SimLogger } from '../sim/logger.ts'
import { until } from '../testing/until.ts'
import { addressableThreads, ThreadPool } from './thread-pool.ts'

const SOURCE = `import { parentPort } from 'node:worker_threads'
  parentPort.on('message', ({ bytes, input }) => {
    if (input === 'die') throw new Error('died')
    parentPort.postMessage(bytes.byteLength)
  })`
const SCRIPT = new URL(`data:text/javascript,${encodeURIComponent(SOURCE)}`)
const LENGTH = {
  name: 'length',
  run: (bytes: Buffer) => bytes.length,
  costOf: (bytes: Buffer, input: string) => (input === 'costly' ? 1e7 : bytes.length),
}
const LARGE = 600_000

describe('base/real/thread-pool', () => {
  let pool: ThreadPool
  const run = (length: number, input = '') =>
    new Promise((resolve) => pool.run(LENGTH, Buffer.alloc(length), input, resolve))
  beforeEach(async () => {
    pool = new ThreadPool(new SimLogger(), SCRIPT, 100)
    assert.equal(await run(LARGE), undefined, 'the first job does not wait for a thread')
  })
  afterEach(() => until('the idle threads have ended', () => pool.threadCount === 0))

  it('lets a small job pass the large ones that wait, and keeps to its limit', async () => {
    const ended: unknown[] = []
    await Promise.all([LARGE, LARGE, LARGE, 10].map(async (size) => ended.push(await run(size))))
    assert.deepEqual([ended, pool.threadCount], [[LARGE, 10, LARGE, LARGE], 1])
  })

  it('returns the running and waiting jobs of a thread that dies', async () => {
    const results = await Promise.all([run(1, 'die'), run(LARGE), run(LARGE)])
    assert.deepEqual(results, [undefined, undefined, undefined])
    await until(
      'a thread works again',
      async () => ((await run(LARGE)) ?? (await run(LARGE))) === LARGE,
    )
  })

  it('waits for a thread to start if a job is costly, however small it is', async () => {
    await until('the thread has ended', () => pool.threadCount === 0)
    assert.equal(await run(5, 'costly'), 5)
  })

  it('returns a small job that has no company, because a thread would only delay it', async () => {
    assert.equal(await run(5), undefined)
    assert.deepEqual(await Promise.all([run(5), run(6), run(7)]), [5, 6, 7])
  })

  it('starts only the threads for which `ulimit -v` leaves space', () => {
    const under = (limit: unknown) =>
      addressableThreads(() => `Max address space   ${limit}   unlimited`)
    assert.deepEqual(
      [1, 2, 4, 16, 24].map((gib) => under(gib * 2 ** 30)),
      [0, 0, 1, 0, 1],
    )
    assert.equal(under('unlimited'), Infinity)
  })
})
