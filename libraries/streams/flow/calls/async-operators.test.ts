import assert from 'node:assert/strict'
import { app, json, string, topic } from '../../app.ts'
import { driver } from '../../testing/driver.ts'

const numbers = topic('numbers', { key: string, value: json<number>() })
const out = topic('out', { key: string, value: json<number>() })
const dead = { ...out, name: 'dead' }
const values = (records: readonly { value: unknown }[]) => records.map(({ value }) => value)
const turn = () => new Promise<void>((resolve) => setImmediate(resolve))
const upTo = (count: number) => Array.from({ length: count }, (_, i) => i)

describe('mapAsync', () => {
  it('keeps the order and the limit on concurrency, between stateful operators', async () => {
    let [running, most] = [0, 0]
    const slow = async (value: number) => {
      most = Math.max(most, ++running)
      for (let turns = value % 3; turns >= 0; turns--) await turn()
      running--
      return value
    }
    const chain = app('chain', (t) => {
      const mapped = t.stream(numbers).mapAsync('first', (value) => value)
      const all = mapped.mapAsync('second', slow, { concurrency: 4 })
      all.to(out)
      const sums = all.reduce('sums', (a, b) => a + b).updates()
      return { last: sums.mapAsync('third', async (sum) => sum!).reduce('last', (_, b) => b) }
    })
    const d = driver(chain, { partitions: 1 })
    await Promise.all(upTo(100).map((value) => d.send(numbers, 'k', value)))
    await d.crash()
    assert.deepEqual(values(d.read(out)), upTo(100))
    assert.equal(most, 4)
    assert.equal(await d.stores.last.get('k'), 4950)
  })

  it('aborts a call at its timeout, retries it, and then dead-letters the value', async () => {
    const signals: AbortSignal[] = []
    const hanging = app('hanging', (t) => {
      const call = (value: number, _: string, signal: AbortSignal) => {
        if (value !== 1) return value
        signals.push(signal)
        return new Promise<number>(() => {})
      }
      const options = { timeout: '10ms', attempts: 2 } as const
      t.stream(numbers, { deadLetter: 'dead' }).mapAsync('call', call, options).to(out)
    })
    const d = driver(hanging, { partitions: 1 })
    for (const value of upTo(3)) await d.send(numbers, 'k', value)
    assert.deepEqual(values(d.read(out)), [0])
    await d.advance('3s')
    assert.deepEqual(
      signals.map(({ aborted }) => aborted),
      [true, true],
    )
    assert.deepEqual([values(d.read(out)), values(d.read(dead))], [[2], [1]])
  })
})

describe('sink', () => {
  it('writes batches in order, and dead-letters only the rows that fail', async () => {
    const batches: number[][] = []
    const writing = app('writing', (t) => {
      const write = async (rows: readonly { value: number }[]) => {
        if (rows.some(({ value }) => value === 5)) throw new Error('constraint violated')
        batches.push(rows.map(({ value }) => value))
      }
      t.stream(numbers).sink('db', write, { batch: 4, deadLetter: 'dead' })
    })
    const d = driver(writing, { partitions: 1 })
    await Promise.all(upTo(10).map((value) => d.send(numbers, 'k', value)))
    assert.deepEqual(batches.flat(), [0, 1, 2, 3, 4, 6, 7, 8, 9])
    assert.equal(Math.max(...batches.map(({ length }) => length)), 4)
    assert.deepEqual(values(d.read(dead)), [5])
  })

  it('commits nothing that it has not written', async () => {
    let isDown = true
    const written: unknown[] = []
    const writing = app('writing', (t) => {
      const write = async (rows: readonly { value: unknown }[]) => {
        if (isDown) throw new Error('database is down')
        written.push(...values(rows))
      }
      t.stream(numbers, { deadLetter: 'dead' }).count('n').updates().sink('db', write)
    })
    const d = driver(writing, { partitions: 1 })
    await assert.rejects(d.send(numbers, 'k', 0), /db failed at .*database is down/)
    isDown = false
    await d.crash()
    assert.deepEqual(written, [1])
  })
})
