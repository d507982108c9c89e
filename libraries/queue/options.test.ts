import assert from 'node:assert/strict'
import { json, queue, type WorkOptions } from './queue.ts'

describe('libraries/queue/options', () => {
  // Invalid options are rejected before the queue connects.
  const options = { brokers: '127.0.0.1:0' }
  const mails = queue('mails', json<string>(), options)

  it('rejects invalid options of a worker', async () => {
    const invalid: [object | undefined, RegExp][] = [
      [{ attempts: 0 }, /attempts must be an integer from 1 to 25, not 0/],
      [{ attempts: 26 }, /attempts/],
      [{ concurrency: 0 }, /concurrency/],
      [{ concurrency: 1.5 }, /concurrency/],
      [{ backoff: 'soon' }, /invalid duration/],
      [{ backoff: '30d' }, /backoff must be at most/],
      [{ deadLetter: 'mails' }, /its own deadLetter/],
      [{ deadLetter: 'a b' }, /invalid name/],
      [{ ordering: true }, /ordering/],
      [{ backoff: '2s', maxBackoff: '1s' }, /maxBackoff must be at least/],
      [{ onCompleted: 3 }, /onCompleted must be a function/],
      [undefined, /needs options and a handler/],
      [{ retries: 3 }, /no option retries/],
    ]
    for (const [given, message] of invalid) {
      await assert.rejects(
        mails.work(given as WorkOptions, () => {}),
        { name: 'UserError', message },
      )
    }
  })

  it('rejects invalid options of a queue and of a job', async () => {
    assert.throws(() => queue('mails', json(), {} as never), /needs the option brokers/)
    assert.throws(() => queue('mails', options as never, options), /needs a codec/)
    assert.throws(() => queue('mails', json(), { ...options, partitions: 0 }), /partitions/)
    await assert.rejects(mails.add('a', { priority: 5 } as never), /no option priority/)
    await assert.rejects(mails.add('a', { delay: '367d' }), /at most 366 days/)
    await assert.rejects(mails.add('a', { id: 'a\ud800' }), /not valid Unicode/)
    await assert.rejects(mails.add('a', { key: 5 } as never), /key of a job/)
    for (const given of [null, 'key', 5, { headers: null }, { headers: 'a' }, { headers: ['a'] }]) {
      const expected = { name: 'UserError', message: /must be an object/ }
      await assert.rejects(mails.add('a', given as never), expected)
    }
    await assert.rejects(mails.add('a', { headers: new Map() } as never), /must be an object/)
    await assert.rejects(mails.add(undefined as never), /cannot encode/)
  })

  it('takes no more work once it is closed', async () => {
    const closed = queue('mails', json<string>(), options)
    await closed.close()
    await assert.rejects(closed.add('a'), /is closed/)
    await assert.rejects(
      closed.work({}, () => {}),
      /is closed/,
    )
  })
})
