import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import {
  chmodSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { skip } from '../../base/testing/skip.ts'
import { skipWithout } from '../../base/testing/skip-without.ts'
import { accessOf } from '../../cli/client/client-properties.ts'
import { identityIn, readCertificates } from '../../proto/certificates.ts'
import { ROOT } from '../test/files.ts'
import { makeSecrets } from './secured.ts'

describe('deploy/local/secrets.sh', () => {
  let directory = ''
  const read = (name: string) => readFileSync(join(directory, name), 'utf8')
  const make = (hosts = 'localhost') => makeSecrets(directory, [hosts])

  beforeEach(function () {
    directory = mkdtempSync(join(tmpdir(), 'odradek-secrets-'))
    if (process.platform === 'win32') skip(this, 'Windows has no file modes')
    skipWithout(this, 'sh', 'openssl')
  })
  afterEach(() => rmSync(directory, { recursive: true, force: true }))

  const certs = (...args: string[]) =>
    execFileSync('sh', [join(ROOT, 'deploy/local/certs.sh'), ...args], { stdio: 'pipe' })

  it('issues certificates that a node accepts, with the host names that clients verify', () => {
    certs(directory, 'abc', '7=*.example.com,10.0.0.1')
    const pem = read('node-7.pem')
    readCertificates({ chain: pem, key: pem, authorities: read('ca.pem') }, 7, Date.now())
    const certificate = new X509Certificate(pem)
    assert.deepEqual(identityIn(certificate.subjectAltName), { nodeId: 7, clusterId: 'abc' })
    assert.equal(certificate.checkHost('kafka.example.com'), '*.example.com')
    assert.equal(certificate.checkIP('10.0.0.1'), '10.0.0.1')
    assert.equal(statSync(join(directory, 'node-7.pem')).mode & 0o077, 0)
    // TLS rejects a key that lists the parameters of its curve instead of naming it.
    const p256 = Buffer.from('06082a8648ce3d030107', 'hex')
    for (const name of ['ca.pem', 'node-7.pem']) {
      assert.ok(new X509Certificate(read(name)).raw.includes(p256), name)
    }
  })

  it('issues certificates only for valid names', () => {
    for (const args of [[], ['abc'], ['a b', '1'], ['abc', 'x'], ['abc', '1', '']]) {
      assert.throws(() => certs(directory, ...args), /\ncerts\.sh: /, args.join(' '))
    }
  })

  it('renews the certificates and keeps everything else', async () => {
    const kept = ['ca.pem', 'node.env', 'metrics-password', 'client.properties']
    await make()
    const [before, certificate] = [kept.map(read), read('node-1.pem')]
    await make()
    assert.deepEqual(kept.map(read), before)
    assert.notEqual(read('node-1.pem'), certificate)
  })

  it('strips the trailing newline from an existing password file', async () => {
    writeFileSync(join(directory, 'admin-password'), 'my-own\n')
    await make()
    assert.equal(read('admin-password'), 'my-own')
    const { login } = accessOf(join(directory, 'client.properties'))
    assert.equal(login && 'password' in login && login.password, 'my-own')
  })

  it('rejects a password with unsafe characters, and a node without a host', async () => {
    await assert.rejects(make(''), /names no host/)
    writeFileSync(join(directory, 'admin-password'), 'one,two')
    await assert.rejects(make(), /admin-password may have letters/)
  })

  it('writes nothing to a directory that others can read', async () => {
    chmodSync(directory, 0o755)
    await assert.rejects(make(), /other users can read/)
    assert.deepEqual(readdirSync(directory), [])
  })
})
