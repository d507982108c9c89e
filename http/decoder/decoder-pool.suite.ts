import assert from 'node:assert/strict'
import { SILENT } from '../../base/logger.ts'
import { realClock } from '../../base/real/clock.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import { DecoderPool } from './decoder-pool.ts'
import type { Job } from './jobs.ts'

function jobOf(value: Buffer, options: Partial<Job> = {}): Omit<Job, 'sources'> {
  const bytes = encodeBatch([{ timestampMs: 0, key: null, value }], { compression: 'gzip' })
  return {
    topic: 't',
    filter: '',
    keyDecoder: 'auto',
    valueDecoder: 'auto',
    form: 'list',
    partition: 0,
    fromOffset: 0,
    toOffset: 1,
    isBackward: false,
    matchesMax: 1,
    fetched: [{ bytes, aborted: [] }],
    ...options,
  }
}

describe('http/decoder/decoder-pool', () => {
  const { signal } = new AbortController()
  const harmless = jobOf(Buffer.from('v'))
  let decoder: DecoderPool

  before(() => {
    // On a busy machine, a few rounds of process starts outlast the deadline of a slow job.
    const after = (ms: number, act: () => void) => realClock.after(ms < 10_000 ? ms : 5 * ms, act)
    decoder = new DecoderPool({ clock: { ...realClock, after }, logger: SILENT, directory: null })
  })
  after(() => decoder.close())

  it('serves the next job after one has exhausted the heap', async () => {
    // A large value would not do, because its text may be stored outside the heap.
    const headers = Array(6_000_000).fill({ key: 'h', value: null })
    const bytes = encodeBatch([{ timestampMs: 0, key: null, value: null, headers }])
    const huge = jobOf(Buffer.alloc(0), { form: 'full', fetched: [{ bytes, aborted: [] }] })
    const [failed, next] = [decoder.run(huge, 'a', signal), decoder.run(harmless, 'a', signal)]
    await assert.rejects(failed, { code: 'DECODER_FAILED' })
    assert.equal((await next).matches.length, 1)
  })

  it('serves a user while more users than processes run slow searches', async () => {
    const controller = new AbortController()
    const job = jobOf(Buffer.alloc(900_000, 'a'), { filter: String.raw`value ~ "\pL{1000}[0-9]"` })
    let endedCount = 0
    const slow = [...'bcdefg'].map((account) =>
      decoder
        .run(job, account, controller.signal)
        .catch(() => {})
        .then(() => endedCount++),
    )
    for (const filter of ['', 'v']) {
      assert.equal(
        (await decoder.run({ ...harmless, filter, isText: true }, 'a', signal)).matches.length,
        1,
      )
    }
    assert.equal(endedCount, 0)
    controller.abort()
    await Promise.all(slow)
  })

  it('does not let a cancelled job hold up the next one', async () => {
    const controller = new AbortController()
    const filter = 'value ~ "(a|aa){500}b"'
    const slow = decoder.run(
      jobOf(Buffer.alloc(30_000_000, 'a'), { filter }),
      'a',
      controller.signal,
    )
    const startedMs = realClock.monotonicMs()
    controller.abort()
    await assert.rejects(slow, { name: 'AbortError' })
    assert.equal((await decoder.run(harmless, 'a', signal)).matches.length, 1)
    assert.ok(realClock.monotonicMs() - startedMs < 9000, 'the job ran until its deadline')
  })
})
