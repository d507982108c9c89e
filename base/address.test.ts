import assert from 'node:assert/strict'
import { listenError } from './address.ts'

describe('base/address', () => {
  it('explains what to do about a privileged or reserved port', () => {
    const messageFor = (port: number) => {
      const denied = Object.assign(new Error('listen EACCES'), { code: 'EACCES' })
      return listenError(denied, { host: '127.0.0.1', port }).message
    }
    assert.match(messageFor(443), /127\.0\.0\.1:443 .*above 1023/)
    assert.match(messageFor(9092), /9092 .*excludedport/)
  })
})
