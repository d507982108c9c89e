import assert from 'node:assert/strict'
import { loadSettings } from './load.ts'
import { expectNoLostPeers, nodeSecurity } from './node-security.ts'
import { AUTHORIZER } from './security.ts'

type Lines = Readonly<Record<string, string>>

const MAP = 'listener.security.protocol.map'
const userOf = (name: string, more = '') => `SCRAM-SHA-512=[name=${name},password=secret${more}]`
const ACLS = { 'authorizer.class.name': AUTHORIZER }
const OPEN = {
  listeners: 'PLAINTEXT://:9092,CONTROLLER://:9093',
  'controller.quorum.voters': '1@a:9093,2@b:9093',
}
const PASSWORDS = {
  ...OPEN,
  listeners: 'SASL_SSL://:9092,CONTROLLER://:9093',
  'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
  'ssl.keystore.location': 'node.pem',
}
const CERTIFIED = { ...PASSWORDS, [MAP]: 'PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:SSL' }
const SECURE = { ...CERTIFIED, 'sasl.first.users': userOf('admin') }
const SECURING = {
  ...SECURE,
  listeners: 'PLAINTEXT://:9092,SASL_SSL://:9094,CONTROLLER://:9093',
  'ssl.links.optional': 'true',
}
const CONTROLLER = { ...OPEN, listeners: 'CONTROLLER://:9093', 'process.roles': 'controller' }
const EXPLICIT = { ...ACLS, 'http.tls': 'node', 'super.users': 'User:admin' }
const OPTIONAL_CERTIFICATES = {
  ...SECURE,
  listeners: 'SSL://:9092,CONTROLLER://:9093',
  [MAP]: 'SSL:SSL,CONTROLLER:SSL',
  'ssl.client.auth': 'requested',
}
const INTERNAL = { ...SECURE, listeners: SECURING.listeners }
const IMAGE = { 'http.address': ':9644' }

const settingsOf = (lines: Lines) => loadSettings({ flags: { 'node.id': '1', ...lines } })
const securityOf = (lines: Lines) => nodeSecurity(settingsOf(lines))
const superUsersOf = (lines: Lines) => [...(securityOf(lines).authorization?.superUsers ?? [])]

describe('kafka/config/node-security', () => {
  it('binds loopback without listeners', () => {
    assert.deepEqual(
      settingsOf({}).clientListeners.map(({ host }) => host),
      ['127.0.0.1'],
    )
  })

  it('binds the controller listener to loopback if all clients and voters are local', () => {
    const listeners = 'PLAINTEXT://localhost:9092,CONTROLLER://:9093'
    const settings = settingsOf({ listeners, 'controller.quorum.voters': '1@127.0.0.1:9093' })
    assert.equal(settings.controllerListener?.host, '127.0.0.1')
    assert.deepEqual(nodeSecurity(settings).violations, [])
    const open = settingsOf({ ...OPEN, 'controller.quorum.voters': '1@127.0.0.1:9093' })
    assert.equal(open.controllerListener?.host, '')
  })

  it('accepts open files and secure files', () => {
    for (const lines of [
      {},
      OPEN,
      { ...OPEN, ...IMAGE },
      { ...OPEN, ...ACLS, 'super.users': 'User:ANONYMOUS' },
      CONTROLLER,
      SECURE,
      SECURING,
      { ...INTERNAL, ...ACLS },
      { ...INTERNAL, 'super.users': 'User:admin;User:ANONYMOUS' },
      { ...OPTIONAL_CERTIFICATES, ...ACLS },
      { ...OPTIONAL_CERTIFICATES, ...ACLS, 'super.users': 'User:admin;User:ANONYMOUS' },
      { ...SECURE, 'listener.name.sasl_ssl.ssl.client.auth': 'requested' },
      { ...SECURE, 'http.address': ':9644', 'schema.registry.address': ':8081' },
      { ...CERTIFIED, ...EXPLICIT },
      { ...CERTIFIED, ...EXPLICIT, ...IMAGE },
      { ...CERTIFIED, ...EXPLICIT, ...IMAGE, 'http.tls': 'proxy' },
      { ...CERTIFIED, ...CONTROLLER, ...EXPLICIT },
    ]) {
      assert.deepEqual(securityOf(lines).violations, [], JSON.stringify(lines))
    }
  })

  it('names the line that fixes a broken rule', () => {
    const local = 'PLAINTEXT://127.0.0.1:9092,SASL_SSL://:9094,CONTROLLER://:9093'
    const cases: readonly [Lines, string][] = [
      [{ 'advertised.listeners': 'PLAINTEXT://kafka:9092' }, 'listeners=PLAINTEXT://:9092'],
      [CERTIFIED, 'super.users=User:NAME'],
      [INTERNAL, 'super.users=User:admin;User:ANONYMOUS'],
      [{ ...INTERNAL, listeners: local }, `authorizer.class.name=${AUTHORIZER}`],
      [OPTIONAL_CERTIFICATES, 'Set ssl.client.auth=required'],
      [
        { ...OPTIONAL_CERTIFICATES, 'listener.name.ssl.ssl.client.auth': 'requested' },
        'Set listener.name.ssl.ssl.client.auth=required',
      ],
      [{ ...CERTIFIED, ...CONTROLLER }, 'super.users=User:NAME'],
      [{ ...CERTIFIED, 'super.users': 'User:ANONYMOUS' }, 'super.users=User:NAME'],
      [{ ...SECURE, 'sasl.first.users': userOf('m', ',scrape=true') }, 'super.users=User:NAME'],
      [{ ...PASSWORDS, 'super.users': 'User:a' }, `${MAP}=SASL_SSL:SASL_SSL,CONTROLLER:SSL`],
      [{ ...OPEN, ...ACLS }, `${MAP}=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL`],
      [{ ...SECURE, 'ssl.links.optional': 'true' }, 'ssl.links.optional=false'],
      [{ ...SECURING, ...ACLS }, 'ssl.links.optional=false'],
      [{ ...SECURING, listeners: local }, 'ssl.links.optional=false'],
      [{ ...SECURE, 'http.address': ':9644', 'http.tls': 'none' }, 'http.tls=node'],
      [{ ...OPEN, listeners: 'PLAINTEXT://127.0.0.1:9092,CONTROLLER://:9093' }, 'CONTROLLER:SSL'],
      [{ 'schema.registry.address': ':8081' }, 'schema.registry.address=127.0.0.1:8081'],
      [{ 'http.monitoring.address': ':9744' }, 'http.monitoring.address=127.0.0.1:9744'],
      [{ 'http.address': '127.0.0.1.example.org:1' }, 'http.address=127.0.0.1:1'],
      [
        { listeners: 'SSL://:9092', 'super.users': 'User:a' },
        `authorizer.class.name=${AUTHORIZER}`,
      ],
    ]
    for (const [lines, line] of cases) {
      const { violations } = securityOf(lines)
      assert.equal(violations.length, 1, JSON.stringify([lines, violations]))
      assert.ok(violations[0]!.includes(line), violations[0])
    }
  })

  it('sends only an open cluster to the steps that keep an open listener', () => {
    const adviceOf = (lines: Lines) => securityOf(lines).violations.join()
    for (const lines of [
      PASSWORDS,
      { ...OPEN, ...ACLS },
      { ...SECURING, ...ACLS },
      { ...SECURE, 'ssl.links.optional': 'true' },
    ]) {
      assert.match(adviceOf(lines), /follow UPGRADING.md#security-settings first/)
      assert.doesNotMatch(adviceOf(lines), /securing-a-running/)
    }
    assert.match(adviceOf({ ...PASSWORDS, listeners: SECURING.listeners }), /securing-a-running/)
  })

  it('rejects a setting that asks for an HTTP login, also in the environment', () => {
    const advice = /client listener authenticates; remove this setting/
    assert.throws(() => settingsOf({ ...OPEN, 'http.login': 'true' }), advice)
    const environment = { KAFKA_NODE_ID: '1', KAFKA_HTTP_LOGIN: 'true' }
    assert.throws(() => loadSettings({ environment }), advice)
  })

  it('makes the first users administrators, unless the settings name others', () => {
    const users = { 'sasl.first.users': [userOf('a'), userOf('m', ',scrape=true')].join() }
    assert.deepEqual(superUsersOf({ ...CERTIFIED, ...users }), ['User:a', 'User:ANONYMOUS'])
    const lines = { ...CERTIFIED, ...ACLS, ...users }
    assert.deepEqual(superUsersOf(lines), ['User:a'])
    assert.deepEqual(superUsersOf({ ...lines, 'super.users': 'User:b' }), ['User:b'])
    assert.deepEqual(superUsersOf({ ...lines, 'allow.everyone.if.no.acl.found': 'true' }), [])
  })

  it('admits no peer to a single node without a certificate, and notices lost ones', () => {
    const single = { ...PASSWORDS, 'controller.quorum.voters': '', 'super.users': 'User:a' }
    const { peers, violations } = securityOf(single)
    assert.deepEqual({ peers, violations }, { peers: 'nobody', violations: [] })
    expectNoLostPeers(settingsOf(single), [1])
    expectNoLostPeers(settingsOf(SECURE), [1, 2])
    assert.throws(() => expectNoLostPeers(settingsOf(single), [1, 2]), /CONTROLLER:SSL/)
  })
})
