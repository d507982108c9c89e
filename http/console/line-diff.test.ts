import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { diffLines } from './line-diff.ts'

describe('http/console/line-diff', () => {
  it('contains both texts, and marks only the lines that an insertion added', async () => {
    const lines = fc.array(fc.constantFrom('a', 'b', 'c', 'd'))
    const property = fc.property(lines, lines, (before, after) => {
      const without = (change: string) =>
        diffLines(before, after).flatMap((line) => (line.change === change ? [] : line.text))
      assert.deepEqual([without('added'), without('removed')], [before, after])
      const mixed = before.flatMap((line, at) => [line, ...after.slice(at, at + 1)])
      assert.ok(diffLines(before, mixed).every(({ change }) => change !== 'removed'))
    })
    await fc.assert(property)
  })
})
