import assert from 'node:assert/strict'
import { setImmediate } from 'node:timers/promises'
import { realClock } from '../../../base/real/clock.ts'
import { Attempt, handlerScope } from '../consume/attempt.ts'
import { string } from '../topics/codec.ts'
import { topic } from '../topics/topic.ts'
import { senderOf } from './sender.ts'

describe('libraries/client/produce/sender', () => {
  it('does not hide the failure of a send that its handler ignores', async () => {
    const words = topic('words', { value: string })
    const send = senderOf(realClock, undefined, () => Promise.reject(new Error('rejected')))
    const listeners = process.listeners('unhandledRejection')
    const unhandled: unknown[] = []
    process.removeAllListeners('unhandledRejection')
    process.on('unhandledRejection', (error) => unhandled.push(error))
    try {
      new Attempt(1).run(handlerScope(), () => {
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
