import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { readCertificates } from '../../../proto/certificates.ts'
import { addCertsCommands } from './certs.ts'

describe('cli/commands/security/certs', () => {
  let directory: string
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'odradek-certs-'))
  })
  afterEach(() => rmSync(directory, { recursive: true }))

  function certs(...words: string[]): void {
    const program = new Command()
    addCertsCommands(program)
    program.parse(['certs', ...words, '--dir', directory], { from: 'user' })
  }
  const read = (name: string) => readFileSync(join(directory, name), 'utf8')
  function certificatesOf(name: string, nodeId: number) {
    const texts = { chain: read(name), key: read(name), authorities: read('ca.pem') }
    return readCertificates(texts, nodeId, Date.now())
  }

  it('issues node certificates, and reuses the CA and its cluster ID', () => {
    certs('node', '1=*.example.com,10.0.0.1,fd00::a:1,::1')
    const { clusterId } = certificatesOf('node-1.pem', 1).identity
    certs('node', '2')
    assert.equal(certificatesOf('node-1.pem', 1).identity.clusterId, clusterId)
    assert.deepEqual(certificatesOf('node-2.pem', 2).identity, { clusterId, nodeId: 2 })
    const certificate = new X509Certificate(read('node-1.pem'))
    assert.ok(certificate.checkHost('kafka.example.com'))
    for (const ip of ['10.0.0.1', 'fd00::a:1', '::1']) assert.equal(certificate.checkIP(ip), ip)
    if (process.platform === 'win32') return
    for (const name of ['ca.key', 'node-1.pem']) {
      assert.equal(statSync(join(directory, name)).mode & 0o077, 0, name)
    }
  })

  it('issues client certificates that are valid for neither a node nor a server', () => {
    certs('node', '1')
    certs('client', 'app')
    const certificate = new X509Certificate(read('client-app.pem'))
    assert.ok(certificate.verify(new X509Certificate(read('ca.pem')).publicKey))
    assert.deepEqual(certificate.keyUsage, ['1.3.6.1.5.5.7.3.2'])
    assert.equal(certificate.subjectAltName, undefined)
    assert.throws(() => certificatesOf('client-app.pem', 1), UserError)
  })

  it('signs with a CA that OpenSSL created', () => {
    const url = new URL('../../deploy/init/testdata/script-ca.json', import.meta.url)
    const files: Record<string, string> = JSON.parse(readFileSync(url, 'utf8'))
    for (const name of ['ca.key', 'ca.pem']) writeFileSync(join(directory, name), files[name]!)
    certs('node', '2')
    const identity = { clusterId: files['cluster-id'], nodeId: 2 }
    assert.deepEqual(certificatesOf('node-2.pem', 2).identity, identity)
  })

  it('writes nothing if an argument is invalid, and never replaces a CA', () => {
    for (const words of [
      ['node', '1', 'x'],
      ['node', '1=a b'],
      ['node', '1', '--cluster-id', 'a/b'],
      ['node', '1', '--days', '0'],
      ['client', 'app'],
    ]) {
      assert.throws(() => certs(...words), UserError, words.join(' '))
    }
    assert.deepEqual(readdirSync(directory), [])
    certs('node', '1')
    assert.throws(() => certs('client', '../app'), UserError)
    rmSync(join(directory, 'ca.key'))
    assert.throws(() => certs('node', '2'), UserError)
    assert.deepEqual(readdirSync(directory).sort(), ['.gitignore', 'ca.pem', 'node-1.pem'])
  })
})
