import assert from 'node:assert/strict'
import { Turn } from '../../base/turn.ts'
import { ConnectionBufferPool, MemoryAccountant, roundUp } from './memory.ts'
import { FakeClock } from './testing/fake-clock.ts'

const MB = 1024 * 1024

function harness(budgetBytes: number) {
  const clock = new FakeClock()
  const memory = new MemoryAccountant(new Turn(clock), budgetBytes)
  const pool = new ConnectionBufferPool(memory, { poisons: true })
  const endTurn = () => clock.endTurn()
  return { memory, pool, endTurn }
}

describe('kafka/server/memory', () => {
  it('rounds sizes up to the buffers that are lent', () => {
    assert.equal(roundUp(1), 4096)
    assert.equal(roundUp(4097), 6144)
    assert.equal(roundUp(6145), 8192)
    assert.equal(roundUp(65536), 65536)
    assert.equal(roundUp(65537), 98304)
    assert.equal(roundUp(4 * MB), 4 * MB)
    assert.equal(roundUp(4 * MB + 1), 6 * MB)
    assert.equal(roundUp(64 * MB), 64 * MB)
    assert.equal(roundUp(64 * MB + 1), 65 * MB)
  })

  it('accounts for what is lent, and lends the same buffer again, poisoned', () => {
    const { memory, pool } = harness(1024 * 1024)
    const first = pool.lend(7000)
    assert.equal(memory.usedBytes, 8192)
    first.fill(1)
    pool.giveBack(first)
    assert.equal(memory.usedBytes, 0)
    assert.equal(pool.freeBytes, 8192)
    const second = pool.lend(6500)
    assert.equal(second, first)
    assert.equal(second[0], 0xdb)
    assert.equal(pool.freeBytes, 0)
  })

  it('reuses large buffers, because new ones trigger V8 garbage collection', () => {
    const { pool } = harness(256 * MB)
    for (const sizeBytes of [6 * MB + 1000, 50 * MB + 1000]) {
      const buffer = pool.lend(sizeBytes)
      pool.giveBack(buffer)
      assert.ok(pool.lend(sizeBytes) === buffer, `${sizeBytes} bytes`)
      pool.giveBack(buffer)
    }
  })

  it('keeps free buffers within the budget, together with what is lent', () => {
    const { memory, pool } = harness(2 * MB)
    const lent = Array.from({ length: 48 }, () => pool.lend(65536))
    for (const buffer of lent) pool.giveBack(buffer)
    assert.equal(pool.freeBytes, 2 * MB)
    const other = pool.lend(MB)
    assert.equal(pool.freeBytes, MB)
    memory.take(MB)
    pool.giveBack(other)
    assert.equal(pool.freeBytes, MB)
    memory.release(MB)
  })

  it('frees buffers that were unused between two sweeps', () => {
    const { pool } = harness(256 * MB)
    const lent = [pool.lend(8 * MB), pool.lend(8 * MB), pool.lend(8 * MB)]
    for (const buffer of lent) pool.giveBack(buffer)
    pool.trim()
    assert.equal(pool.freeBytes, 24 * MB, 'all were lent a moment ago')
    pool.giveBack(pool.lend(8 * MB))
    pool.trim()
    assert.equal(pool.freeBytes, 8 * MB)
    pool.trim()
    assert.equal(pool.freeBytes, 0)
    const sizes = lent.map((buffer) => buffer.length)
    assert.deepEqual(sizes, [0, 0, 0], 'the memory is free before V8 looks at old objects')
    pool.giveBack(pool.lend(8 * MB))
    pool.empty()
    assert.equal(pool.freeBytes, 0)
  })

  it('wakes a waiter at the end of the turn in which memory is released', () => {
    const { memory, pool, endTurn } = harness(8192)
    let told = 0
    const buffer = pool.lend(8192)
    memory.wait({ onMemory: () => told++ })
    endTurn()
    pool.giveBack(buffer)
    assert.equal(told, 0)
    endTurn()
    assert.deepEqual([told, memory.waiterCount], [1, 0])
  })

  it('keeps a part of the budget for requests', () => {
    const { memory, pool } = harness(16384)
    assert.equal(memory.canHoldResponse(1e9), true)
    const buffer = pool.lend(4096)
    assert.equal(memory.canHoldResponse(8192), true)
    assert.equal(memory.canHoldResponse(8193), false)
    pool.giveBack(buffer)
  })
})
