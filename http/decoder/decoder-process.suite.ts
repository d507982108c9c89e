import assert from 'node:assert/strict'
import { SILENT } from '../../base/logger.ts'
import { realClock } from '../../base/real/clock.ts'
import { encodeBatch } from '../../wire/batch/records.ts'
import { DecoderProcess } from './decoder-process.ts'
import type { Job } from './jobs.ts'

function jobOf(value: Buffer, options: Partial<Job> = {}): Omit<Job, 'sources'> {
  const bytes = encodeBatch([{ timestampMs: 0, key: null, value }], { compression: 'gzip' })
  return {
    ...{ topic: 't', filter: '', keyDecoder: 'auto', valueDecoder: 'auto', form: 'list' },
    ...{ partition: 0, fromOffset: 0, toOffset: 1, isBackward: false, matchesMax: 1 },
    fetched: [{ bytes, aborted: [] }],
    ...options,
  }
}

describe('http/decoder/decoder-process', () => {
  const { signal } = new AbortController()
  const harmless = jobOf(Buffer.from('v'))
  let decoder: DecoderProcess

  before(() => {
    const sources = { directory: null, registryUrl: null }
    decoder = new DecoderProcess({ clock: realClock, logger: SILENT, sources })
  })
  after(() => decoder.close())

  it('serves the next job after one has exhausted the heap', async () => {
    const huge = jobOf(Buffer.alloc(120 * 1024 * 1024, 0xff), { form: 'full' })
    const [failed, next] = [decoder.run(huge, signal), decoder.run(harmless, signal)]
    await assert.rejects(failed, { code: 'DECODER_FAILED' })
    assert.equal((await next).matches.length, 1)
  })

  it('does not let a cancelled job hold up the next one', async () => {
    const controller = new AbortController()
    const filter = 'value ~ "(a|aa){500}b"'
    const slow = decoder.run(jobOf(Buffer.alloc(30_000_000, 'a'), { filter }), controller.signal)
    const startedMs = realClock.monotonicMs()
    controller.abort()
    await assert.rejects(slow, { name: 'AbortError' })
    assert.equal((await decoder.run(harmless, signal)).matches.length, 1)
    assert.ok(realClock.monotonicMs() - startedMs < 9000, 'the job ran until its deadline')
  })
})
