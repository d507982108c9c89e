import assert from 'node:assert/strict'
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { skip } from '../../base/testing/skip.ts'
import { accessOf } from '../../cli/client/client-properties.ts'
import { makeSecrets } from './secured.ts'
import { find } from './tools.ts'

describe('deploy/local/secrets.sh', () => {
  let directory = ''
  const read = (name: string) => readFileSync(join(directory, name), 'utf8')
  const make = (hosts = 'localhost') => makeSecrets(directory, [hosts])

  beforeEach(function () {
    directory = mkdtempSync(join(tmpdir(), 'odradek-secrets-'))
    if (find('openssl') === undefined) skip(this, 'openssl is not installed')
  })
  afterEach(() => rmSync(directory, { recursive: true, force: true }))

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
