import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { UserError } from '../../base/errors.ts'
import { realClock } from '../../base/real/clock.ts'
import { Settings } from '../../kafka/config/settings.ts'
import { TestAuthority } from '../../proto/testing/certificates.ts'
import { nodeCertificates } from './ssl.ts'

/** Skips the validation of `loadSettings`, which would reject some of these values first. */
function settingsOf(values: Readonly<Record<string, string>>) {
  const node = { 'node.id': '4', listeners: 'PLAINTEXT://:9092,CONTROLLER://:9093' }
  return new Settings(new Map(Object.entries({ ...node, ...values })))
}

const SSL = { 'listener.security.protocol.map': 'CONTROLLER:SSL,PLAINTEXT:PLAINTEXT' }
const PEM = { ...SSL, 'ssl.keystore.type': 'PEM', 'ssl.truststore.type': 'PEM' }

function certificatesOf(values: Readonly<Record<string, string>>) {
  return nodeCertificates({
    settings: settingsOf(values),
    read: (path) => readFileSync(path),
    nowMs: realClock.nowMs(),
  })
}

describe('node/peers/ssl', () => {
  it('reads no files when nodes use PLAINTEXT', () => {
    assert.equal(certificatesOf({}), undefined)
    assert.equal(certificatesOf({ 'listener.security.protocol.map': 'X:SSL' }), undefined)
  })

  it('names the setting to correct', () => {
    const missing = '/nowhere/node.pem'
    for (const [values, pattern] of [
      [{ 'listener.security.protocol.map': 'CONTROLLER:SASL_SSL' }, /CONTROLLER:SSL/],
      [{ ...SSL, 'ssl.keystore.type': 'BCFKS' }, /ssl.keystore.type is BCFKS.*JKS/],
      [PEM, /ssl.keystore.location \(or ssl.keystore.certificate.chain\)/],
      [{ ...PEM, 'ssl.keystore.certificate.chain': 'x' }, /\(or ssl.keystore.key\)/],
      [{ ...PEM, 'ssl.keystore.location': missing }, /ssl.keystore.location: cannot read/],
    ] as const) {
      assert.throws(
        () => certificatesOf(values),
        (error) => error instanceof UserError && pattern.test(error.message),
        String(pattern),
      )
    }
  })

  it('reads certificates from files and from inline PEM', () => {
    const authority = new TestAuthority()
    try {
      const { own, authority: trusted } = authority.make('cluster', 4)
      const files = {
        ...PEM,
        'ssl.keystore.location': own,
        'ssl.truststore.location': trusted,
      }
      const pem = readFileSync(own, 'utf8')
      const texts = {
        ...PEM,
        'ssl.keystore.certificate.chain': pem,
        'ssl.keystore.key': pem,
        'ssl.truststore.certificates': readFileSync(trusted, 'utf8'),
      }
      for (const values of [files, texts]) {
        assert.throws(() => certificatesOf(values), /cluster.id=cluster$/)
        const read = certificatesOf({ ...values, 'cluster.id': 'cluster' })
        assert.deepEqual(read?.identity, { nodeId: 4, clusterId: 'cluster' })
      }
    } finally {
      authority.remove()
    }
  })
})
