import assert from 'node:assert/strict'
import { compilingShare, warmUp } from './warm-up.ts'

/** Returns how long a server is loaded whose compiler takes a third of its CPU time at first. */
async function warmedSeconds(compilingSeconds: number): Promise<number> {
  let totalSeconds = 0
  const usage = () => ({
    totalSeconds,
    compilerSeconds: new Map([['1', Math.min(totalSeconds, compilingSeconds) / 3]]),
  })
  await warmUp(usage, 60, async (seconds) => {
    totalSeconds += seconds
  })
  return totalSeconds
}

describe('tools/bench/harness/warm-up', () => {
  it('does not end while a server is still compiling', async () => {
    for (let compilingSeconds = 0; compilingSeconds <= 600; compilingSeconds += 25) {
      const seconds = await warmedSeconds(compilingSeconds)
      assert.ok(seconds >= Math.max(60, compilingSeconds + 5), `${seconds} s`)
      assert.ok(seconds <= compilingSeconds + 60, `${seconds} s`)
    }
  })

  it('does not end during a pause between bursts of compilation', async () => {
    for (let pauseSeconds = 5; pauseSeconds <= 20; pauseSeconds += 5) {
      let totalSeconds = 0
      let compiled = 0
      const usage = () => ({ totalSeconds, compilerSeconds: new Map([['1', compiled]]) })
      await warmUp(usage, 60, async (seconds) => {
        for (const end = totalSeconds + seconds; totalSeconds < end; totalSeconds++) {
          if (totalSeconds < 300 && totalSeconds % 30 >= pauseSeconds) compiled += 0.2
        }
      })
      assert.ok(totalSeconds > 300, `${totalSeconds} s`)
    }
  })

  it('fails if a server never finishes compiling', async () => {
    await assert.rejects(warmedSeconds(Number.POSITIVE_INFINITY), /still compiling/)
  })

  it('is not misled by compiler threads that start or exit', () => {
    const before = { totalSeconds: 100, compilerSeconds: new Map([['1', 30]]) }
    const after = { totalSeconds: 110, compilerSeconds: new Map([['2', 2]]) }
    assert.equal(compilingShare(before, after), 0.2)
  })
})
