import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { Command } from 'commander'
import { closedAddress } from '../../../base/testing/closed-address.ts'
import { skip } from '../../../base/testing/skip.ts'
import { addDebugCommands } from './debug.ts'
import { withoutSecretSettings, withoutSecrets } from './redaction.ts'

/** Parses a tar archive into the name and text of each entry. */
function entriesOf(archive: Buffer): Map<string, string> {
  const entries = new Map<string, string>()
  for (let at = 0; archive[at] !== 0;) {
    const text = (from: number, to: number) =>
      archive.toString('utf8', at + from, at + to).split('\0', 1)[0]!
    const size = Number.parseInt(text(124, 136), 8)
    const sum = archive
      .subarray(at, at + 512)
      .reduce((total, byte, i) => total + (i >= 148 && i < 156 ? 32 : byte), 0)
    assert.equal(Number.parseInt(text(148, 156), 8), sum, 'header checksum')
    entries.set(text(0, 100), archive.toString('utf8', at + 512, at + 512 + size))
    at += 512 + Math.ceil(size / 512) * 512
  }
  return entries
}

describe('cli/commands/support/debug', () => {
  let directory: string
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'odradek-bundle-'))
  })
  afterEach(() => rmSync(directory, { recursive: true }))

  it('writes archives that tar reads', async function () {
    const [file, log] = [join(directory, 'a.tar.gz'), join(directory, 'node.log')]
    writeFileSync(log, 'größe\n'.repeat(200))
    const program = new Command()
    addDebugCommands(program)
    const options = ['--http', await closedAddress(), '--log', log, '--file', file]
    await program.parseAsync(['debug', 'bundle', ...options], { from: 'user' })
    const tar = spawnSync('tar', ['-xzOf', file, 'log-1-node.log'], { encoding: 'utf8' })
    if (tar.error !== undefined) skip(this, 'there is no tar on this machine')
    assert.deepEqual([tar.status, tar.stderr, tar.stdout], [0, '', readFileSync(log, 'utf8')])
  })

  it('redacts secrets in settings, including continuation lines', () => {
    const text = [
      'node.id=1',
      'ssl.key.password = hunter2',
      'listener.name.x.sasl.jaas.config=org.Module required \\',
      '  username="u" password="hunter2";',
      'ssl.keystore.key=-----BEGIN PRIVATE KEY----- \\',
      ' hunter2',
      'log.dirs=/data',
    ].join('\n')
    const shown = withoutSecretSettings(text)
    assert.ok(!shown.includes('hunter2'), shown)
    assert.ok(!shown.includes('BEGIN'), shown)
    assert.match(shown, /^node\.id=1\nssl\.key\.password=\(hidden\)\n/)
    assert.match(shown, /\nlog\.dirs=\/data$/)
  })

  it('redacts secrets in comments, stray lines and unknown settings, with any line ending', () => {
    const lines = [
      'ssl.keystore.key=-----BEGIN PRIVATE KEY----- \\',
      ' hunter2 \\',
      ' -----END PRIVATE KEY-----',
      '# the admin password is hunter2',
      '#ssl.key.password hunter2',
      '! user_admin="hunter2" \\',
      'node.id=1',
      'ssl.key.pass\\u0077ord=hunter2',
      'ssl.key.pasword=hunter2',
      'sasl.jaas.config=org.Module required',
      '  user_admin="hunter2";',
      'hunter2==',
      'listeners=SSL://:9092',
      'num.partitions=3 # was hunter2',
      'broker.rack=a\\',
      'ssl.key.password=one hunter2',
      'sasl.oauthbearer.jwks.endpoint.url=https://me:hunter2@example.com/keys',
      'sasl.oauthbearer.jwks.endpoint.url=https://example.com/keys?v=1&api_key=hunter2',
    ]
    for (const ending of ['\n', '\r\n', '\r']) {
      const shown = withoutSecretSettings(lines.join(ending))
      assert.doesNotMatch(shown, /hunter2/)
      assert.match(shown, /^node\.id=1$/m)
      assert.match(shown, /^listeners=SSL:\/\/:9092$/m)
    }
  })

  it('redacts secrets in logs', () => {
    const lines = [
      '{"msg":"x","ssl.key.password":"hun\\"ter2","n":1}',
      'password=hunter2, user=u',
      "secret: 'hunter2'",
      'password=hun,ter2',
      JSON.stringify({ msg: 'Module required password="hun ter2";' }),
      'Module required user_admin="hun ter2";',
      'sasl.jaas.config=Module required other="hunter2";',
      'ODRADEK_SASL_FIRST_USERS=SCRAM-SHA-512=[name=a,password=hunter2]',
      'Authorization: Basic hunter2',
      'tool --password hunter2',
      'GET https://me:hunter2@example.com/',
      'GET https://example.com/keys?a=1&sig=hunter2 failed',
      'GET https://example.com/keys#hunter2',
      'GET https://me:hun?ter2@example.com/',
      'rejected eyJhbGc.eyJzdWI.hunter2',
      'hunter2\n-----END PRIVATE KEY-----',
      '-----BEGIN PRIVATE KEY-----\r\nhunter2',
      '-----BEGIN EC PRIVATE KEY-----\nhunter2\n-----END EC PRIVATE KEY-----',
    ]
    for (const line of lines) assert.doesNotMatch(withoutSecrets(line), /ter2/, line)
    assert.equal(JSON.parse(withoutSecrets(lines[0]!)).n, 1)
    const url = 'https://example.com/keys?'
    for (const wrap of [(text: string) => text, JSON.stringify]) {
      const json = (query: string) => wrap(JSON.stringify({ url: url + query, n: 1 }))
      assert.equal(withoutSecrets(json('api_key=hunter2')), json('(hidden)'))
    }
    const setting = `sasl.oauthbearer.jwks.endpoint.url=${url}`
    assert.equal(withoutSecretSettings(`${setting}api_key=hunter2`), `${setting}(hidden)`)
    assert.equal(withoutSecrets('12 records, node 3'), '12 records, node 3')
  })

  it('bundles the responses of nodes, and records which did not respond', async () => {
    const server: Server = createServer((request, response) => {
      response.end(JSON.stringify({ path: request.url, 'ssl.key.password': 'hunter2' }))
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const { port } = server.address() as AddressInfo
    const settings = join(directory, 'node.properties')
    const log = join(directory, 'node.log')
    const file = join(directory, 'out.tar.gz')
    writeFileSync(settings, 'node.id=1\nssl.key.password=hunter2\n')
    writeFileSync(log, `${'x'.repeat(99)}\n`.repeat(30_000))
    const program = new Command()
    addDebugCommands(program)
    const closed = await closedAddress()
    const http = `127.0.0.1:${port},${closed}`
    const words = ['debug', 'bundle', '--http', http, '--file', file]
    words.push('--settings', settings, '--log', log)
    await program.parseAsync(words, { from: 'user' })
    server.closeAllConnections()
    await new Promise((resolve) => server.close(resolve))
    const entries = entriesOf(gunzipSync(readFileSync(file)))
    const all = [...entries.values()].join('\n')
    assert.ok(!all.includes('hunter2'))
    assert.match(entries.get(`node-127.0.0.1_${port}/quorum.json`)!, /"\/api\/v1\/quorum"/)
    assert.match(entries.get(`node-${closed.replace(':', '_')}/no-answer.txt`)!, /ECONNREFUSED/)
    assert.equal(
      entries.get('settings-1-node.properties'),
      'node.id=1\nssl.key.password=(hidden)\n',
    )
    const end = entries.get('log-1-node.log')!
    assert.ok(end.length > 2_000_000 && end.length % 100 === 0, String(end.length))
    await assert.rejects(program.parseAsync(words, { from: 'user' }), /already exists/)
  })
})
