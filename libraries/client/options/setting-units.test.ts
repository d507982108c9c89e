import assert from 'node:assert/strict'
import { plainValue } from './setting-units.ts'

describe('client/options/setting-units', () => {
  it('takes every spelling of a size, for sizes and for rates', () => {
    for (const name of ['retention.bytes', 'producer_byte_rate', 'log.scrub.bytes.per.second']) {
      assert.equal(plainValue(name, '500B'), '500')
      for (const [at, prefix] of [...'KMGT'].entries()) {
        for (const suffix of ['', 'B', 'b', 'i', 'iB']) {
          const bytes = 1.5 * (suffix.startsWith('i') ? 1024 : 1000) ** (at + 1)
          assert.equal(plainValue(name, `1.5${prefix}${suffix}`), String(bytes))
        }
      }
    }
  })

  it('names the units if it does not know one', () => {
    assert.throws(() => plainValue('retention.bytes', '10 gigs'), /10GB/)
    assert.throws(() => plainValue('retention.ms', '1w'), /7d/)
  })

  it('leaves plain numbers and other settings to the broker', () => {
    for (const value of ['-1', '1.5', '9223372036854775807', '1e6', '']) {
      for (const name of ['retention.bytes', 'retention.ms']) {
        assert.equal(plainValue(name, value), value)
      }
    }
    assert.equal(plainValue('share.topics', '7d'), '7d')
  })
})
