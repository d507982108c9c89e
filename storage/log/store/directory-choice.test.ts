import assert from 'node:assert/strict'
import { DirectoryChoice } from './directory-choice.ts'

/** Places logs of these expected sizes, all at the same time, and lists the result. */
async function place(free: Record<string, number>, sizes: readonly number[]): Promise<string> {
  const space = async (path: string) => ({ sizeBytes: 10_000, freeBytes: free[path]! })
  const choice = new DirectoryChoice(() => undefined)
  const directories = Object.keys(free).map((path) => ({ path, logCount: 0 }))
  const deps = { disk: { space }, clock: { monotonicMs: () => 0 } }
  const taken = sizes.map((expectedBytes, at) =>
    choice.take(deps, directories, `t-${at}`, { expectedBytes }),
  )
  return (await Promise.all(taken)).map(({ path }) => path).join('')
}

describe('storage/log/store/directory-choice', () => {
  it('places new logs in proportion to the free space', async () => {
    assert.equal(await place({ a: 100, b: 100 }, [0, 0, 0, 0]), 'abab')
    assert.equal(await place({ a: 100, b: 350 }, [0, 0, 0, 0, 0]), 'bbbab')
    assert.equal(await place({ a: 0, b: 0 }, [0, 0]), 'ab')
  })

  it('places a copy where it fits next to the copies in progress', async () => {
    assert.equal(await place({ a: 100, b: 1000 }, Array(6).fill(150)), 'bbbbbb')
    assert.equal(await place({ a: 500, b: 1000 }, [400, 400, 400]), 'bba')
  })
})
