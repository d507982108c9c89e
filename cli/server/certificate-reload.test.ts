import assert from 'node:assert/strict'
import { UserError } from '../../base/errors.ts'
import { SimLogger } from '../../base/sim/logger.ts'
import { CertificateReloader } from './certificate-reload.ts'

const DAY_MS = 86_400_000

describe('cli/server/certificate-reload', () => {
  const scene = (endsMs = 100 * DAY_MS) => {
    const used: string[] = []
    const logger = new SimLogger()
    const self = {
      file: 'first',
      nowMs: 0,
      loads: 0,
      used,
      logger,
      refuses: false,
      reloader: undefined as unknown as CertificateReloader<{ text: string; expiryAt(): number }>,
    }
    self.reloader = new CertificateReloader({
      logger,
      nowMs: () => self.nowMs,
      read: () => Buffer.from(self.file),
      load: (read) => {
        self.loads++
        const text = read('node.pem').toString()
        if (text === 'half') throw new UserError('half written')
        return { text, expiryAt: () => endsMs }
      },
      use: ({ text }) => {
        if (self.refuses) throw Object.assign(new Error('no key'), { code: 'ERR_OSSL' })
        used.push(text)
      },
    })
    return self
  }

  it('loads a new certificate once, and keeps the old one while the new one is invalid', () => {
    const self = scene()
    self.reloader.poll()
    assert.deepEqual([self.used, self.loads], [[], 1], 'an unchanged file is not opened again')
    self.file = 'half'
    self.reloader.poll()
    self.reloader.poll()
    assert.deepEqual([self.used.length, self.logger.lines.length], [0, 1], 'logged once')
    assert.equal(self.reloader.current.text, 'first')
    self.file = 'second'
    self.refuses = true
    self.reloader.poll()
    assert.equal(self.reloader.current.text, 'first')
    self.refuses = false
    self.reloader.poll()
    self.reloader.poll()
    assert.deepEqual(self.used, ['second'])
    assert.equal(self.reloader.current.text, 'second')
  })

  it('warns once a day that the certificate expires soon', () => {
    const self = scene(31 * DAY_MS)
    self.reloader.poll()
    assert.equal(self.logger.lines.length, 0)
    self.nowMs = 2 * DAY_MS
    self.reloader.poll()
    self.reloader.poll()
    assert.equal(self.logger.lines.length, 1)
    self.nowMs = 3 * DAY_MS
    self.reloader.poll()
    assert.equal(self.logger.lines.length, 2)
  })
})
