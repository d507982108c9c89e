import assert from 'node:assert/strict'
import { UserError } from '../../base/errors.ts'
import { parseJaas } from '../../base/security/jaas.ts'
import { INVALID_REQUEST } from '../../base/wire/errors.ts'
import { alterIncrementally, alterWhole, isRefused, OPERATION } from './alter.ts'
import { BROKER_SETTINGS } from './broker-settings.ts'
import { describeBroker } from './describe.ts'
import { loadSettings } from './load.ts'
import { plainUsersOf } from './security.ts'

const PLAIN = 'org.apache.kafka.common.security.plain.PlainLoginModule'
const NODE = `node.id=1
listeners=A://:1,B://:2,C://:3,CONTROLLER://:4
listener.security.protocol.map=A:SASL_SSL,B:SASL_SSL,C:SSL,CONTROLLER:SSL,ELSEWHERE:SSL
sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN
`
const load = (text = '', environment = {}) =>
  loadSettings({ file: { path: 'a.properties', text: NODE + text }, environment })

describe('kafka/config/security', () => {
  it('rejects every dynamic change that would not take effect', () => {
    const settings = load()
    const security = BROKER_SETTINGS.map(({ name }) => name).filter((name) =>
      /^(ssl|sasl|principal)\./.test(name),
    )
    for (const name of [
      ...security.flatMap((one) => [one, `listener.name.a.${one}`]),
      'listener.name.a.plain.sasl.jaas.config',
      'ssl.truststore.locaton',
      'listeners',
      'listener.security.protocol.map',
      'listener.name.a.log.retention.ms',
      'listener.name.A.max.connections',
      'listener.name.controller.max.connections',
    ]) {
      // An older release may have stored the same value.
      for (const current of [new Map(), new Map([[name, '1']])]) {
        const change = { name, value: '1', operation: OPERATION.set }
        for (const outcome of [
          alterIncrementally('broker', current, [change], settings),
          alterWhole('broker', current, [change], settings),
        ]) {
          assert.ok(isRefused(outcome) && outcome.error === INVALID_REQUEST, name)
        }
      }
    }
  })

  it('does not describe a stored truststore as in effect, and can delete it', () => {
    const name = 'ssl.truststore.location'
    const stored = new Map([[name, 'new.pem']])
    const settings = load(`${name}=old.pem`).withDynamic(new Map(), stored)
    assert.equal(describeBroker(settings, [name], false)[0]!.value, 'old.pem')
    const deletion = { name, value: null, operation: OPERATION.delete }
    const outcome = alterIncrementally('broker', stored, [deletion], settings)
    assert.deepEqual(outcome, new Map([[name, null]]))
  })

  it('changes and describes the limit of a listener, and hides its passwords', () => {
    const name = 'listener.name.a.max.connections'
    const jaas = 'listener.name.a.plain.sasl.jaas.config'
    const settings = load(`${jaas}=${PLAIN} required user_a="secret";`)
    const own = new Map([[name, '5']])
    assert.deepEqual(alterWhole('broker', new Map(), [{ name, value: '5' }], settings), own)
    const rows = describeBroker(settings.withDynamic(new Map(), own), [name, jaas], false)
    assert.deepEqual(
      rows.map(({ value }) => value),
      ['5', null],
    )
    assert.ok(!JSON.stringify(rows).includes('secret'))
  })

  it('applies an override to its listener only', () => {
    const settings = load(
      `ssl.client.auth=requested
ssl.keystore.location=all.crt
ssl.keystore.key.location=all.key
security.inter.broker.protocol=SASL_SSL
listener.name.A.ssl.client.auth=required
listener.name.a.ssl.keystore.key=inline
listener.name.a.plain.connections.max.reauth.ms=5
listener.name.elsewhere.ssl.client.auth=none`,
      { KAFKA_LISTENER_NAME_B_SASL_ENABLED_MECHANISMS: 'PLAIN' },
    )
    const all = ['A', 'B', 'C'].map((name) => settings.securityOf(name))
    assert.deepEqual(
      all.map(({ certificates, mechanisms }) => [certificates, mechanisms.join()]),
      [
        ['required', 'SCRAM-SHA-512,PLAIN'],
        ['none', 'PLAIN'],
        ['requested', ''],
      ],
    )
    for (const name of ['ssl.keystore.location', 'ssl.keystore.key.location']) {
      assert.ok(!settings.forListener('A').isSet(name) && settings.forListener('B').isSet(name))
    }
    const reauthMs = (mechanism: string) =>
      settings.forListener('A', mechanism).number('connections.max.reauth.ms')
    assert.deepEqual([reauthMs('PLAIN'), reauthMs('SCRAM-SHA-512')], [5, 0])
    assert.ok(settings.notes.some((note) => note.startsWith('listener.name.elsewhere.')))
  })

  it('does not start with an override that it would not enforce', () => {
    for (const line of [
      'listener.name.typo.ssl.client.auth=required',
      'listener.name.a.sasl.enabled.mechanisms=GSSAPI',
      'listener.name.a.sasl.enabled.mechanisms=OAUTHBEARER',
      'listener.name.c.ssl.enabled.protocols=TLSv1.1',
      'listener.name.c.ssl.principal.mapping.rules=RULE:x',
      'listener.name.controller.ssl.cipher.suites=X',
      'listener.name.a.plain.ssl.client.auth=required',
      'listener.name.a.plain.sasl.server.callback.handler.class=com.example.Ldap',
      'principal.builder.class=com.example.Builder',
      `listener.name.a.sasl.jaas.config=${PLAIN} required user_a="hunter2";`,
      'listener.name.a.plain.sasl.jaas.config=com.example.Ldap required user_a="hunter2";',
      `listener.name.a.plain.sasl.jaas.config=${PLAIN} required user_a="hunter2`,
      `listener.name.a.plain.sasl.jaas.config=${PLAIN} required user_a="\${env:PASSWORD}";`,
    ]) {
      const isClean = (error: unknown) =>
        error instanceof UserError && !error.message.includes('hunter2')
      assert.throws(() => load(line), isClean, line)
    }
  })

  it('never takes a placeholder as a secret', () => {
    const passwords = BROKER_SETTINGS.filter(({ name, type, noEffect }) => {
      return type === 'PASSWORD' && noEffect === undefined && name !== 'sasl.jaas.config'
    }).map(({ name }) => name)
    assert.ok(passwords.includes('sasl.first.users'))
    const isRejection = ({ message }: Error) =>
      message.includes('placeholder') && !message.includes('hunter2')
    for (const name of [...passwords, 'listener.name.A.plain.sasl.jaas.config']) {
      for (const inner of ['env:PW', 'file:/etc/secrets:key', 'PW']) {
        const secret = `hunter2 \${${inner}}`
        const value = name.endsWith('.endpoint') ? `http://collector/?key=${secret}` : secret
        assert.throws(() => load(`${name}=${value}`), isRejection, name)
      }
    }
    assert.throws(() => load(`super.users=User:\${env:ADMIN}`), isRejection)
    load(`ssl.key.password=\${env:PW}`, { KAFKA_SSL_KEY_PASSWORD: 'a$b{c}' })
    load(`ssl.principal.mapping.rules=RULE:^CN=(?<name>.*)$/\${name}/`)
  })

  const jaas = (options: string) =>
    `listener.name.a.plain.sasl.jaas.config=${PLAIN} required ${options};`

  it('rejects a password that consists of an unexpanded variable', () => {
    for (const password of ['$(PW)', `\${PW-x}`, `\${1}`]) {
      for (const line of [
        `ssl.key.password=${password}`,
        `sasl.first.users=SCRAM-SHA-512=[name=a,password=${password}]`,
        jaas(`user_a="literal" user_b="${password}"`),
      ]) {
        assert.throws(() => load(line), /placeholder/, line)
      }
    }
    load('ssl.key.password=a$(b)c')
    load(jaas('user_a="a$(b)c"'))
  })

  it('ignores a placeholder in a JAAS comment', () => {
    load(jaas(`/* was \${env:PW} */ user_a="b"`))
    load(`${jaas('user_a="b"')} // was \${PW}`)
    assert.throws(() => load(jaas(`user_a="/* \${env:PW} */"`)), /placeholder/)
  })

  it('starts with obsolete TLS versions or a JAAS file, and notes that they are not used', () => {
    const { notes } = load('ssl.enabled.protocols=TLSv1.2,TLSv1.1,TLSv1', {
      KAFKA_OPTS: '-Xmx1g -Djava.security.auth.login.config=/etc/kafka/jaas.conf',
    })
    assert.ok(notes.some((note) => note.includes('TLSv1.1, TLSv1')))
    assert.ok(notes.some((note) => note.includes('JAAS file')))
    assert.throws(() => load('ssl.enabled.protocols=TLSv1.2,TLSv13'), UserError)
    assert.throws(() => load('listener.name.controller.ssl.enabled.protocols=TLSv1'), UserError)
  })

  it('reads the PLAIN users of a listener from JAAS', () => {
    const settings = load(String.raw`sasl.jaas.config=${PLAIN} required user_global="x";
listener.name.a.plain.sasl.jaas.config=${PLAIN} required \
  username="admin" password="p" /* user_old="gone" */ \
  user_a='single "; //' user_b = bare "user_c@example.com"="q\\"\\101"; // user_d="gone"`)
    assert.deepEqual(Object.fromEntries(plainUsersOf(settings, 'A')!), {
      a: 'single "; //',
      b: 'bare',
      'c@example.com': 'q"A',
    })
    assert.equal(plainUsersOf(settings, 'B'), undefined)
  })

  it('rejects malformed JAAS', () => {
    for (const text of [
      '',
      'M;',
      'M required',
      'M required a;',
      'M required /* ;',
      'M optional; N',
    ]) {
      assert.throws(() => parseJaas('setting', text), UserError, text)
    }
  })
})
