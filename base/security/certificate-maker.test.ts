import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { makeAuthority, makeCertificate } from './certificate-maker.ts'

const NOW_MS = 1_798_009_200_000
const common = { nowMs: NOW_MS, serial: Buffer.from('00ff01', 'hex') }

describe('base/security/certificate-maker', () => {
  const authority = makeAuthority({ ...common, name: 'cluster of tests', days: 9000 })
  const made = makeCertificate(
    {
      ...common,
      name: 'node 1',
      days: 825,
      names: {
        hosts: ['localhost'],
        addresses: [Buffer.of(127, 0, 0, 1)],
        uris: ['odradek://cluster/nodes/1'],
      },
    },
    { name: 'cluster of tests', key: authority.key },
  )

  it('issues a certificate signed by the CA', () => {
    const above = new X509Certificate(authority.certificate)
    const certificate = new X509Certificate(made.certificate)
    assert.equal(above.ca, true)
    assert.ok(above.verify(above.publicKey))
    assert.equal(certificate.ca, false)
    assert.ok(certificate.checkIssued(above))
    assert.ok(certificate.verify(above.publicKey))
    assert.equal(certificate.serialNumber, 'FF01')
  })

  it('names hosts, addresses and the node', () => {
    const certificate = new X509Certificate(made.certificate)
    assert.equal(
      certificate.subjectAltName,
      'DNS:localhost, URI:odradek://cluster/nodes/1, IP Address:127.0.0.1',
    )
    assert.equal(certificate.checkHost('localhost'), 'localhost')
    assert.equal(certificate.checkIP('127.0.0.1'), '127.0.0.1')
    assert.equal(certificate.checkHost('example.com'), undefined)
  })

  it('is valid from the day before, also beyond 2049', () => {
    const certificate = new X509Certificate(made.certificate)
    assert.equal(certificate.validFrom, 'Dec 22 07:00:00 2026 GMT')
    assert.equal(certificate.validTo, 'Mar 26 06:59:59 2029 GMT')
    const above = new X509Certificate(authority.certificate)
    assert.equal(above.validTo, 'Aug 13 06:59:59 2051 GMT')
  })
})
