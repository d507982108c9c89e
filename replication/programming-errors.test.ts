/** Background work must not retry after a programming error as it does after a storage error. */
import assert from 'node:assert/strict'
import { OFFSET_OUT_OF_RANGE } from '../base/wire/errors.ts'
import { ReplicaFixture } from './testing/replica-fixture.ts'

/** Returns the unhandled rejections during `run`, each of which would end a node's process. */
async function crashesOf(run: () => Promise<unknown>): Promise<unknown[]> {
  const errors: unknown[] = []
  const listeners = process.listeners('unhandledRejection')
  process.removeAllListeners('unhandledRejection')
  process.on('unhandledRejection', (error) => errors.push(error))
  try {
    await run()
    await new Promise((resolve) => setImmediate(resolve))
  } finally {
    process.removeAllListeners('unhandledRejection')
    for (const listener of listeners) process.on('unhandledRejection', listener)
  }
  return errors
}

const WORK: Record<string, (fixture: ReplicaFixture) => void> = {
  'a deletion': ({ partition }) => partition.deletions.onLeaderStart(1),
  'a truncation': ({ leaders }) =>
    leaders[0]!.write((writer) => writer.ended(1, OFFSET_OUT_OF_RANGE, 0, 1)),
  'a repair': ({ log }) => log.integrity.suspectRange({ fromOffset: 0, toOffset: 1 }),
}

describe('replication: a programming error', () => {
  for (const [name, start] of Object.entries(WORK)) {
    it(`crashes the process during ${name}`, async () => {
      const fixture = await ReplicaFixture.following('a1 b1')
      fixture.injectBug()
      const errors = await crashesOf(() => {
        start(fixture)
        return fixture.run()
      })
      assert.deepEqual(errors, [new TypeError('bug')])
    })
  }
})
