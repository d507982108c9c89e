import assert from 'node:assert/strict'
import { SimDisk } from '../../base/sim/disk.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { loadSettings } from '../../kafka/config/load.ts'
import { AUTHORIZER } from '../../kafka/config/security.ts'
import { withChecksum } from '../../kafka/metadata/identity/meta-properties.ts'
import { accessChangesOf, uncheckedAccessChanges } from './security-switches.ts'

type Lines = Readonly<Record<string, string>>

const OPEN = { listeners: 'PLAINTEXT://:9092,CONTROLLER://:9093' }
const ACLS = { 'authorizer.class.name': AUTHORIZER }
const PASSWORDS = {
  listeners: 'SASL_PLAINTEXT://:9092,CONTROLLER://:9093',
  'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
  'sasl.first.users': 'SCRAM-SHA-512=[name=admin,password=a],SCRAM-SHA-512=[name=app,password=b]',
}
const TLS = { ...PASSWORDS, 'ssl.keystore.location': 'node.pem', 'http.tls': 'node' }
const SWITCHES = { ...TLS, ...ACLS, 'http.login': 'true' }
const ADMIN = { 'super.users': 'User:admin' }

describe('node/migrations/security-switches', () => {
  let disk: SimDisk
  const mark = (...lines: string[]) =>
    disk.replaceFile('/data/last-run', withChecksum([...lines, 'version=1']))
  const changesOf = (lines: Lines) => {
    const flags = { 'node.id': '1', 'log.dirs': '/data', ...lines }
    return accessChangesOf(loadSettings({ flags }), disk).join('\n')
  }
  const RUN = ['broker.epoch=1', 'directories=a', 'generation=0', 'incarnations=a']

  beforeEach(async () => {
    disk = new SimDisk({ random: new SimRandom(1) })
    disk.makeDirectory('/data')
    await mark(...RUN)
  })

  it('accepts files that mean the same as before, and those written for the rules', () => {
    for (const lines of [
      OPEN,
      { ...OPEN, ...ACLS, 'super.users': 'User:ANONYMOUS' },
      { ...SWITCHES, ...ADMIN },
      { ...SWITCHES, 'allow.everyone.if.no.acl.found': 'true' },
      { ...TLS, ...ADMIN },
    ]) {
      assert.equal(changesOf(lines), '', JSON.stringify(lines))
    }
  })

  it('does not promote first users whom ACLs restricted, even without a mark', async () => {
    const expected = /restrict User:admin, User:app. Add super.users=User:NAME/
    assert.match(changesOf(SWITCHES), expected)
    assert.match(changesOf({ ...SWITCHES, 'super.users': '' }), expected)
    await disk.remove('/data/last-run')
    assert.match(changesOf(SWITCHES), expected)
  })

  it('reports what would stop an upgrade if the data is elsewhere', async () => {
    const settings = loadSettings({ flags: { 'node.id': '1', 'log.dirs': '/data', ...PASSWORDS } })
    const changes = accessChangesOf(settings, disk)
    assert.equal(changes.length, 2)
    assert.deepEqual(uncheckedAccessChanges(settings, disk), [])
    await disk.remove('/data/last-run')
    const reasons = uncheckedAccessChanges(settings, disk).map((one) => one.split('it stops: ')[1])
    assert.deepEqual(reasons, changes)
  })

  it('stops the first start until the line that it names is added', async () => {
    const cases: readonly [Lines, string, string][] = [
      [{ ...TLS, ...ACLS, ...ADMIN }, 'http.login', 'true'],
      [{ ...OPEN, ...ACLS, 'allow.everyone.if.no.acl.found': 'true' }, 'http.login', 'false'],
      [{}, 'listeners', 'PLAINTEXT://127.0.0.1:9092'],
      [{ ...PASSWORDS, ...ADMIN }, 'http.tls', 'none'],
      [{ ...PASSWORDS, ...ADMIN, 'http.address': ':9644' }, 'http.tls', 'node'],
      [{ ...PASSWORDS, ...ADMIN, 'controller.quorum.voters': '1@a:1,2@b:1' }, 'http.tls', 'node'],
    ]
    for (const [lines, name, value] of cases) {
      assert.ok(changesOf(lines).includes(`${name}=${value}`), JSON.stringify(lines))
      assert.equal(changesOf({ ...lines, [name]: value }), '')
    }
    await mark(...RUN, 'security=1')
    for (const [lines] of cases) assert.equal(changesOf(lines), '')
  })
})
