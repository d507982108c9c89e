import assert from 'node:assert/strict'
import { clamp, countDown, isDigit, wait } from './sample.ts'

let runs = 0

describe('sample', () => {
  it('clamps', () => assert.deepEqual([9, 10].map(clamp), [9, 9]))
  it('knows digits', () => assert.deepEqual([-1, 0, 10].map(isDigit), [false, true, false]))
  it('counts', () => countDown(3))
  it('waits', () => wait(true))
  it('passes only once in a process', () => assert.equal(clamp(9) + runs++, 9))
})
