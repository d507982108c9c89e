import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { UserError } from '../../base/errors.ts'
import { RealNetwork, realNetwork } from '../../base/real/network.ts'
import { TlsListeners } from '../../base/real/tls.ts'
import { makeAuthority, makeCertificate } from '../../base/security/certificate-maker.ts'
import { subjectOf } from '../../base/security/subject.ts'
import { readConfigFile } from '../../libraries/client/options/config-file.ts'
import { authorizationOf } from '../../libraries/schemas/file-credentials.ts'
import { accessOf } from './client-properties.ts'

const LOGIN =
  'security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n' +
  'sasl.jaas.config=a.b.Module required username="al ice" password="p\\\\"w;";\n'

const OAUTH = 'security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n'
const ENDPOINT = 'sasl.oauthbearer.token.endpoint.url'

const escaped = (path: string): string => path.replaceAll('\\', '\\\\')

describe('cli/client/client-properties', () => {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-access-'))
  const file = join(directory, 'client.properties')
  after(() => rmSync(directory, { recursive: true }))
  const access = (text: string) => {
    writeFileSync(file, text)
    return accessOf(file)
  }

  it('reads Kafka client properties', () => {
    assert.deepEqual(accessOf(undefined), {
      network: realNetwork,
      brokers: undefined,
      login: undefined,
    })
    const { network, login } = access(LOGIN)
    assert.equal(network, realNetwork)
    assert.deepEqual(login, { ...login, mechanism: 'PLAIN', user: 'al ice', password: 'p"w;' })
    assert.deepEqual(access(LOGIN.replace(';\n', '\n')).login, login)
    assert.deepEqual(access(LOGIN.replace('"al ice"', "'al ice' /* user */")).login, login)
    assert.notEqual(access('security.protocol=SSL').network, realNetwork)
  })

  it('does not take a file in UTF-16 without a BOM for an empty one', () => {
    writeFileSync(file, LOGIN, 'utf16le')
    assert.throws(() => accessOf(file), /line 1 of .*client.properties .*UTF-8/)
  })

  it('reads the token file again for each authentication', async () => {
    const path = join(directory, 'token')
    const { login } = access(`${OAUTH}${ENDPOINT}=${pathToFileURL(path)}`)
    assert.ok(login?.mechanism === 'OAUTHBEARER')
    for (const token of ['a.b.c', 'd.e.f']) {
      writeFileSync(path, `${token}\n`)
      assert.equal(await login.token(), token)
    }
  })

  it('presents a client certificate from a file or from inline PEM', async () => {
    const options = { nowMs: Date.now(), days: 1, serial: Buffer.of(1) }
    const ca = makeAuthority({ ...options, name: 'ca' })
    const names = { hosts: [], addresses: [Buffer.of(127, 0, 0, 1)], uris: [] }
    const issued = { ...options, name: 'app', names }
    const { certificate: chain, key } = makeCertificate(issued, { name: 'ca', key: ca.key })
    const tls = new TlsListeners({
      certificate: { chain, key, authorities: ca.certificate },
      oldest: 'TLSv1.2',
      newest: 'TLSv1.3',
      onRefused: () => {},
    })
    const handler = { onBytes: () => {}, onDrain: () => {}, onClose: () => {} }
    let onClient = (_subject: string) => {}
    const listener = await new RealNetwork({ tls }).listen(
      { host: '127.0.0.1', port: 0, isEncrypted: true, asksCertificate: 'required' },
      ({ certificate }) => {
        onClient(subjectOf(certificate!))
        return handler
      },
    )
    const store = join(directory, 'client.pem')
    writeFileSync(store, key + chain)
    const inline = (pem: string) => pem.trim().replaceAll('\n', ' \\\n')
    const trust = `security.protocol=SSL\nssl.truststore.certificates=${inline(ca.certificate)}\n`
    try {
      for (const identity of [
        `ssl.keystore.location=${escaped(store)}`,
        `ssl.keystore.key=${inline(key)}\nssl.keystore.certificate.chain=${inline(chain)}`,
      ]) {
        const subject = new Promise<string>((resolve) => {
          onClient = resolve
        })
        const target = { host: '127.0.0.1', port: listener.port, timeoutMs: 5000 }
        const connection = await access(trust + identity).network.connect(target, () => handler)
        assert.match(await subject, /CN=app/)
        connection.destroy()
      }
    } finally {
      await listener.close()
    }
  })

  it('never quotes a secret that a mistake has moved into another value', () => {
    for (const name of ['ssl.truststore.password', 'sasl.jaas.config', 'ssl.keystore.key']) {
      for (const separator of [' ', ' \\\n']) {
        assert.throws(
          () =>
            access(`security.protocol=SSL\nssl.truststore.location=x${separator}${name}=hunter2`),
          (error) => error instanceof UserError && !error.message.includes('hunter2'),
        )
      }
    }
  })

  it("URL-encodes OAuth credentials on request, and quotes the endpoint's error", async () => {
    const server = createServer(({ headers }, response) => {
      const pair = atob(headers.authorization!.slice('Basic '.length)).split(':')
      const decoded = pair.map((one) => new URLSearchParams(`a=${one}`).get('a'))
      const rejection = { error: 'invalid_client', error_description: pair.join() }
      if (decoded.join() === 'urn:ops,hush+/= %é') response.end('{"access_token":"token"}')
      else response.writeHead(401).end(JSON.stringify(rejection))
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const authorize = async (more: string) => {
      const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
      const client = 'sasl.oauthbearer.client.credentials.client'
      const credentials = `${client}.id=urn:ops\n${client}.secret=hush+/= %é`
      writeFileSync(file, `${OAUTH}${ENDPOINT}=${url}\n${credentials}\n${more}`)
      return authorizationOf(file, readConfigFile(file), []).authorization!()
    }
    try {
      const { message } = await authorize('').catch((error) => error)
      assert.match(message, /^(?!.*hush).*401 \(invalid_client\)/)
      const advice = `${/(sasl\.[\w.]+) is true/.exec(message)![1]}=true`
      assert.equal(await authorize(advice), 'Bearer token')
      await assert.rejects(authorize(advice.replace('true', 'yes')), /must be true or false/)
    } finally {
      server.closeAllConnections()
      await once(server.close(), 'close')
    }
  })

  it('names the setting to fix when the file is invalid', () => {
    for (const [text, pattern] of [
      ['security.protocol=TLS', /security.protocol .* PLAINTEXT, SSL/],
      [LOGIN.replace('=PLAIN\n', '=GSSAPI\n'), /sasl.mechanism .* SCRAM-SHA-256/],
      [LOGIN.replace('username', 'user'), /sasl.jaas.config=/],
      ['security.protocol=SSL\nssl.truststore.location=x.jks', /x\.jks/],
      [`security.protocol=SSL\nssl.keystore.location=${escaped(file)}`, /ssl.keystore/],
      [OAUTH, /token.endpoint.url/],
      [`${OAUTH}${ENDPOINT}=http://id.example.com`, /https:/],
      [`${OAUTH}${ENDPOINT}=https://id.example.com`, /client.secret/],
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
