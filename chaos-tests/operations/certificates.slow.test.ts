/** A node with missing or mismatched certificates fails to start, with a one-line error. */
import assert from 'node:assert/strict'
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { AUTHORIZER } from '../../kafka/config/security.ts'
import { TestAuthority } from '../../proto/testing/certificates.ts'
import { failedStart, propertiesOf } from '../../tools/rig/nodes.ts'

const CLUSTER = 'Zm9vYmFyYmF6cXV4cXV1eA'
const OTHER = 'b3RoZXJvdGhlcm90aGVybw'

describe('operations/certificates', () => {
  it('fails to start with invalid certificates, and explains the fix', async () => {
    const root = mkdtempSync(join(tmpdir(), 'odradek-operations-'))
    const authority = new TestAuthority()
    const stranger = new TestAuthority()
    try {
      const one = authority.make(CLUSTER, 1)
      const good = {
        ...(await propertiesOf(join(root, 'data'))),
        'cluster.id': CLUSTER,
        'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,CONTROLLER:SSL',
        'ssl.keystore.type': 'PEM',
        'ssl.truststore.type': 'PEM',
        'ssl.keystore.location': one.own,
        'ssl.truststore.location': one.authority,
      }
      const two = authority.make(CLUSTER, 2).own
      // One node's key with another node's certificate, as if the wrong file had been copied.
      const mixed = join(root, 'mixed.pem')
      const [key] = readFileSync(two, 'utf8').match(
        /-----BEGIN PRIVATE KEY[\s\S]+?END PRIVATE KEY-+/,
      )!
      const [leaf] = readFileSync(one.own, 'utf8').match(
        /-----BEGIN CERT[\s\S]+?END CERTIFICATE-+/,
      )!
      writeFileSync(mixed, `${key}\n${leaf}\n`)
      const gone = join(root, 'gone.pem')
      const garbage = join(root, 'garbage.pem')
      writeFileSync(garbage, 'no certificate')
      const foreign = join(root, 'foreign.pem')
      copyFileSync(stranger.make(CLUSTER, 1).own, foreign)
      const keyless = join(root, 'tls.crt')
      writeFileSync(keyless, leaf)
      const cases: readonly [Record<string, string>, RegExp][] = [
        [{ 'ssl.keystore.location': gone }, /ssl\.keystore\.location: .*gone\.pem/],
        [{ 'ssl.truststore.location': gone }, /ssl\.truststore\.location: .*gone\.pem/],
        [{ 'ssl.keystore.location': garbage }, /not valid PEM: .*odradek certs/],
        [{ 'ssl.keystore.location': keyless }, /ssl\.keystore\.key\.location/],
        [{ 'ssl.keystore.location': two }, /belongs to node 2.* node 1/],
        [{ 'ssl.keystore.location': mixed }, /private key does not match/],
        [{ 'ssl.keystore.location': foreign }, /not signed by .*ssl\.truststore/],
        [{ 'cluster.id': OTHER }, new RegExp(`cluster\\.id=${CLUSTER}`)],
        [
          {
            listeners: 'PLAINTEXT://127.0.0.1:0,CONTROLLER://:0',
            'listener.security.protocol.map': 'PLAINTEXT:SSL,CONTROLLER:PLAINTEXT',
            'controller.quorum.voters': '1@127.0.0.1:1,2@127.0.0.1:2',
            'authorizer.class.name': AUTHORIZER,
          },
          /add listener\.security\.protocol\.map=PLAINTEXT:SSL,CONTROLLER:SSL/,
        ],
      ]
      for (const [change, expected] of cases) {
        const { code, stderr } = await failedStart({ ...good, ...change })
        assert.ok(code === 1 || code === 2, `code ${code}: ${stderr}`)
        assert.match(stderr, /^odradek: [^\n]+\n$/)
        assert.match(stderr, expected)
      }
    } finally {
      authority.remove()
      stranger.remove()
      rmSync(root, { recursive: true, force: true })
    }
  })
})
