import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { UserError } from '../../base/errors.ts'
import { realNetwork } from '../../base/real/network.ts'
import { accessOf } from './client-properties.ts'

const LOGIN =
  'security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n' +
  'sasl.jaas.config=a.b.Module required username="al ice" password="p\\\\"w;";\n'

describe('cli/client/client-properties', () => {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-access-'))
  const file = join(directory, 'client.properties')
  after(() => rmSync(directory, { recursive: true }))
  const access = (text: string) => {
    writeFileSync(file, text)
    return accessOf(file)
  }

  it('reads Kafka client properties', () => {
    assert.deepEqual(accessOf(undefined), { network: realNetwork, login: undefined })
    const { network, login } = access(LOGIN)
    assert.equal(network, realNetwork)
    assert.deepEqual([login?.mechanism, login?.user, login?.password], ['PLAIN', 'al ice', 'p"w;'])
    assert.notEqual(access('security.protocol=SSL').network, realNetwork)
  })

  it('names the setting to fix when the file is invalid', () => {
    for (const [text, pattern] of [
      ['security.protocol=TLS', /security.protocol .* PLAINTEXT, SSL/],
      [LOGIN.replace('=PLAIN\n', '=GSSAPI\n'), /sasl.mechanism .* SCRAM-SHA-256/],
      [LOGIN.replace('username', 'user'), /sasl.jaas.config=/],
      ['security.protocol=SSL\nssl.truststore.location=x.jks', /ssl.truststore.type=PEM/],
      ['security.protocol=SSL\nssl.keystore.location=x', /remove ssl.keystore/],
    ] as const) {
      assert.throws(
        () => access(text),
        (error) => error instanceof UserError && pattern.test(error.message),
        text,
      )
    }
    assert.throws(() => accessOf(join(directory, 'none')), /cannot read \S+none/)
  })
})
