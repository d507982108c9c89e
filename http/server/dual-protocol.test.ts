import assert from 'node:assert/strict'
import { get as getHttp } from 'node:http'
import { get as getHttps } from 'node:https'
import { SILENT } from '../../base/logger.ts'
import { realClock } from '../../base/real/clock.ts'
import { TlsListeners } from '../../base/real/tls.ts'
import { makeAuthority, makeCertificate } from '../../base/security/certificate-maker.ts'
import { HttpServer } from './server.ts'

function issue() {
  const options = { name: 'test', nowMs: realClock.nowMs(), days: 1, serial: Buffer.of(1) }
  const authority = makeAuthority({ ...options, name: 'ca' })
  const names = { hosts: [], addresses: [Buffer.of(127, 0, 0, 1)], uris: [] }
  const made = makeCertificate({ ...options, names }, { name: 'ca', key: authority.key })
  return { ca: authority.certificate, chain: made.certificate, key: made.key }
}

describe('http/server/dual-protocol', () => {
  it('serves HTTPS with a renewable certificate, and plaintext on the same port', async () => {
    const [first, second] = [issue(), issue()]
    const versions = { oldest: 'TLSv1.2', newest: 'TLSv1.3' } as const
    const tls = new TlsListeners({ certificate: first, ...versions, onRefused() {} })
    const server = new HttpServer(SILENT, [])
    server.useTls(tls)
    await server.listen('127.0.0.1', 0)
    const status = (ca?: string) =>
      new Promise((resolve, reject) => {
        const options = { host: '127.0.0.1', port: server.port, path: '/livez', agent: false, ca }
        const get = ca === undefined ? getHttp : getHttps
        get(options, (response) => resolve(response.resume().statusCode)).on('error', reject)
      })
    try {
      assert.deepEqual([await status(first.ca), await status()], [200, 200])
      tls.renew(second)
      await assert.rejects(status(first.ca))
      assert.equal(await status(second.ca), 200)
    } finally {
      await server.close()
    }
  })
})
