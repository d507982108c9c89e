import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { gapsOf } from './gaps.ts'
import type { Send } from './history.ts'
import { sendAt } from './testing/entries.ts'

const gaps = (...sends: Send[]) =>
  gapsOf(sends, 60_000).map(
    ({ fromMs, toMs, isOpen }) => `${fromMs}-${toMs}${isOpen ? ' open' : ''}`,
  )

describe('chaos-tests/checkers/gaps', () => {
  it('counts the waits before the first and after the last acknowledgement', () => {
    assert.deepEqual(gaps(sendAt(0, 30_000), sendAt(30_001, undefined)), [
      '0-30000',
      '30001-60000 open',
    ])
    assert.deepEqual(gaps(sendAt(0, undefined)), ['0-60000 open'])
  })

  it('continues a gap across failed writes, unless the producer rests', () => {
    const failed = sendAt(0, 10, { outcome: 'refused' })
    assert.deepEqual(gaps(failed, sendAt(110, 120)), ['0-120'])
    assert.deepEqual(gaps(failed, sendAt(9000, 9010)), ['0-10', '9000-9010'])
  })

  it('ignores the write of a killed client', () => {
    assert.deepEqual(gaps(sendAt(0, undefined), sendAt(9000, 9010)), ['9000-9010'])
  })

  it('agrees with a scan of every millisecond', async () => {
    const times = fc.array(fc.tuple(fc.nat(60), fc.nat(20)))
    await fc.assert(
      fc.property(times, (pairs) => {
        const sends = pairs.map(([startMs, forMs]) => sendAt(startMs, startMs + forMs))
        const expected: string[] = []
        let fromMs: number | undefined
        for (let ms = 0; ms <= 80; ms++) {
          if (fromMs !== undefined && sends.some(({ endMs }) => endMs === ms)) {
            expected.push(`${fromMs}-${ms}`)
            fromMs = undefined
          }
          if (sends.some(({ startMs, endMs }) => startMs <= ms && ms < endMs!)) fromMs ??= ms
        }
        assert.deepEqual(gaps(...sends), expected)
      }),
    )
  })
})
