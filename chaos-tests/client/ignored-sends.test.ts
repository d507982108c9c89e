import assert from 'node:assert/strict'
import { setImmediate } from 'node:timers/promises'
import { realClock } from '../../base/real/clock.ts'
import { Attempt } from '../../libraries/client/consume/attempt.ts'
import { senderOf } from '../../libraries/client/produce/sender.ts'
import { string } from '../../libraries/client/topics/codec.ts'
import { topic } from '../../libraries/client/topics/topic.ts'

describe('odradek/client: a tracked attempt', () => {
  it('does not hide the failure of a send that its handler ignores', async () => {
    const words = topic('words', { value: string })
    const send = senderOf(realClock, undefined, () => Promise.reject(new Error('rejected')))
    const listeners = process.listeners('unhandledRejection')
    const unhandled: unknown[] = []
    process.removeAllListeners('unhandledRejection')
    process.on('unhandledRejection', (error) => unhandled.push(error))
    try {
      new Attempt(1).run(() => {
        void send(words, { value: 'one' })
        void send(words, [{ value: 'many' }])
      })
      await setImmediate()
    } finally {
      process.removeAllListeners('unhandledRejection')
      for (const listener of listeners) process.on('unhandledRejection', listener)
    }
    assert.equal(unhandled.length, 2)
  })
})
