import assert from 'node:assert/strict'
import { SimDisk } from '../../base/sim/disk.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { loadSettings } from '../../kafka/config/load.ts'
import { AUTHORIZER } from '../../kafka/config/security.ts'
import { withChecksum } from '../../kafka/metadata/identity/meta-properties.ts'
import { accessChangesOf } from './security-switches.ts'

type Lines = Readonly<Record<string, string>>

const OPEN = { listeners: 'PLAINTEXT://:9092,CONTROLLER://:9093' }
const ACLS = { 'authorizer.class.name': AUTHORIZER }
const PASSWORDS = {
  listeners: 'SASL_PLAINTEXT://:9092,CONTROLLER://:9093',
  'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
  'sasl.first.users': 'SCRAM-SHA-512=[name=admin,password=a],SCRAM-SHA-512=[name=app,password=b]',
}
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

  it('stops a start that would promote the first users, until super.users is set', () => {
    for (const lines of [
      PASSWORDS,
      { ...PASSWORDS, ...ACLS },
      { ...PASSWORDS, 'super.users': '' },
    ]) {
      assert.match(changesOf(lines), /\(User:admin, User:app\). Add super.users=User:NAME/)
      assert.equal(changesOf({ ...lines, ...ADMIN }), '')
    }
  })

  it('does not stop a start that promotes nobody', () => {
    const unrestricted = { ...PASSWORDS, ...ACLS, 'allow.everyone.if.no.acl.found': 'true' }
    for (const lines of [{}, OPEN, { ...OPEN, ...ACLS }, unrestricted]) {
      assert.equal(changesOf(lines), '', JSON.stringify(lines))
    }
  })

  it('does not stop a new node, or one that has run with the present rules', async () => {
    await mark(...RUN, 'security=1')
    assert.equal(changesOf(PASSWORDS), '')
    await disk.remove('/data/last-run')
    assert.equal(changesOf(PASSWORDS), '')
  })
})
