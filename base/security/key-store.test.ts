import assert from 'node:assert/strict'
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { KeyStoreError, readKeyStore } from './key-store.ts'

/** Stores created by Java 17's keytool and by OpenSSL 3, all with the password `changeit`. */
const STORES = JSON.parse(
  readFileSync(new URL('testdata/key-stores.json', import.meta.url), 'utf8'),
) as Record<string, string>
const storeOf = (name: string) => Buffer.from(STORES[name]!, 'base64')
const GOOD = { store: 'changeit', key: undefined }

const certificatesIn = (pem: string) =>
  (pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []).map(
    (one) => new X509Certificate(one),
  )

describe('base/security/key-store', () => {
  it('reads PEM in UTF-16, and with attributes in Latin-1', () => {
    const pem = `friendlyName: é\n${readKeyStore(storeOf('trust-jks'), GOOD).authorities}`
    for (const bytes of [Buffer.from(`\uFEFF${pem}`, 'utf16le'), Buffer.from(pem, 'latin1')])
      assert.ok(certificatesIn(readKeyStore(bytes, GOOD).authorities).length > 0)
  })

  for (const [name, length] of [
    ['jks-rsa', 2],
    ['jks-ec', 2],
    ['pkcs12-rsa', 2],
    ['pkcs12-ec', 2],
    ['openssl', 1],
    ['openssl-legacy', 1],
  ] as const) {
    it(`reads a key with its certificates (${name})`, () => {
      const { chain, key, authorities } = readKeyStore(storeOf(name), GOOD)
      const certificates = certificatesIn(chain)
      assert.equal(certificates.length, length)
      assert.ok(certificates[0]!.checkPrivateKey(createPrivateKey(key)))
      if (length > 1) assert.ok(certificates[0]!.checkIssued(certificates[1]!))
      assert.ok(certificatesIn(authorities).every(({ subject }) => subject === 'CN=ca'))
    })
  }

  it('reads a trust store with only CA certificates', () => {
    for (const name of ['trust-jks', 'trust-pkcs12', 'openssl-trust']) {
      const { chain, key, authorities } = readKeyStore(storeOf(name), GOOD)
      assert.deepEqual([chain, key], ['', ''])
      assert.equal(certificatesIn(authorities)[0]!.subject, 'CN=ca', name)
    }
    const open = readKeyStore(storeOf('trust-jks'), { store: undefined, key: undefined })
    assert.equal(certificatesIn(open.authorities).length, 2)
  })

  it('reads a JKS key that has its own password', () => {
    const bytes = storeOf('jks-key-password')
    assert.throws(() => readKeyStore(bytes, GOOD), /set ssl.key.password/)
    assert.match(readKeyStore(bytes, { store: 'changeit', key: 'another' }).key, /PRIVATE KEY/)
  })

  it('returns PEM unchanged', () => {
    assert.equal(readKeyStore(Buffer.from('-----BEGIN'), GOOD).chain, '-----BEGIN')
  })

  it('rejects a wrong password and a corrupt or truncated file with a clear error', () => {
    for (const name of ['jks-ec', 'pkcs12-ec']) {
      const bytes = storeOf(name)
      const refuses = (given: Buffer, passwords = GOOD) =>
        assert.throws(() => readKeyStore(given, passwords), KeyStoreError, name)
      refuses(bytes, { store: 'wrong', key: undefined })
      for (let at = 40; at < bytes.length; at += 401) {
        refuses(bytes.subarray(0, at))
        const changed = Buffer.from(bytes)
        changed[at] = changed[at]! ^ 0x55
        refuses(changed)
      }
    }
  })
})
