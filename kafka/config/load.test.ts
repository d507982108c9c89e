import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import * as fc from 'fast-check'
import { UserError } from '../../base/errors.ts'
import { editDistance, nearestName } from '../../base/suggest.ts'
import { loadSettings, type SettingsSources } from './load.ts'

const testdata = (name: string) =>
  readFileSync(new URL(`testdata/${name}`, import.meta.url), 'utf8')

const file = (text: string) => ({ path: 'a.properties', text })
const load = (text: string, more: SettingsSources = {}) =>
  loadSettings({ file: file(`node.id=1\n${text}`), ...more })

function errorOf(text: string, more: SettingsSources = {}): string {
  try {
    load(text, more)
  } catch (error) {
    assert.ok(error instanceof UserError, String(error))
    return error.message
  }
  throw new Error('nothing was rejected')
}

const WITH_CONTROLLER = 'listeners=PLAINTEXT://:9092,CONTROLLER://:9093'

describe('kafka/config/load', () => {
  it('loads the properties file that Kafka is shipped with', () => {
    const settings = loadSettings({ file: file(testdata('server.properties')) })
    assert.equal(settings.nodeId, 1)
    assert.ok(settings.isBroker && settings.isController)
    assert.deepEqual(settings.clientListeners, [{ name: 'PLAINTEXT', host: '', port: 9092 }])
    assert.deepEqual(settings.controllerListener, { name: 'CONTROLLER', host: '', port: 9093 })
    assert.deepEqual(settings.advertisedListeners, [
      { name: 'PLAINTEXT', host: 'localhost', port: 9092 },
    ])
    assert.deepEqual(settings.logDirectories, ['/tmp/kraft-combined-logs'])
    assert.deepEqual(settings.voters, [])
    assert.ok(
      settings.notes.some((note) => note.startsWith('socket.send.buffer.bytes is accepted')),
    )
  })

  it('reports all problems together, and none that only follows from another', async () => {
    const secured = 'listeners=SASL_SSL://:9092\nsasl.enabled.mechanisms=PLAIN\n'
    const mistakes = [
      'zookeeper.connect=zookeeper:2181',
      'port=9092',
      'num.partition=3',
      'log.retention.ms=soon',
      'create.topic.policy.class.name=com.example.Policy',
      'authorizer.class.name=kafka.security.authorizer.AclAuthorizer',
      'principal.builder.class=com.example.Builder',
      'sasl.enabled.mechanisms=GSSAPI',
      'ssl.cipher.suites=TLS_AES_128_GCM_SHA256',
      'security.inter.broker.protocol=SSL',
      'unstable.api.versions.enable=true',
    ]
    const problemsOf = (text: string) =>
      errorOf(secured + text)
        .replace(/line \d+/g, '')
        .split('\n  ')
    const property = fc.property(fc.shuffledSubarray(mistakes, { minLength: 2 }), (lines) => {
      assert.deepEqual(
        problemsOf(lines.join('\n')).slice(1).sort(),
        lines.flatMap(problemsOf).sort(),
      )
    })
    await fc.assert(property, { numRuns: 20 })
    assert.doesNotMatch(errorOf('listener=A://:1\nadvertised.listeners=A://a:1'), /\n/)
    assert.doesNotMatch(errorOf('ssl.keystor.kye=-----BEGIN\nhush\nhush=='), /hush/)
  })

  it('needs no more than a node id', () => {
    const settings = load('')
    assert.deepEqual(settings.clientListeners, [
      { name: 'PLAINTEXT', host: '127.0.0.1', port: 9092 },
    ])
    assert.equal(settings.controllerListener, undefined)
    assert.deepEqual(settings.logDirectories, ['.odradek'])
    assert.equal(settings.metadataDirectory, '.odradek')
    assert.deepEqual(settings.httpAddress, { host: '127.0.0.1', port: 9644 })
    assert.equal(load('http.address=').httpAddress, undefined)
    assert.match(
      (() => {
        try {
          loadSettings({})
          return ''
        } catch (error) {
          return (error as Error).message
        }
      })(),
      /node.id is missing/,
    )
  })

  it('prefers flag, then ODRADEK_, then KAFKA_, then file, then profile', () => {
    const text = 'num.partitions=1'
    const environment = { KAFKA_NUM_PARTITIONS: '2', ODRADEK_NUM_PARTITIONS: '3' }
    const flags = { 'num.partitions': '4' }
    const count = (more: SettingsSources) => load(text, more).number('num.partitions')
    assert.equal(count({}), 1)
    assert.equal(count({ environment: { KAFKA_NUM_PARTITIONS: '2' } }), 2)
    assert.equal(count({ environment }), 3)
    assert.equal(count({ environment, flags }), 4)
    const delay = 'group.initial.rebalance.delay.ms'
    assert.equal(load('', { profile: 'dev' }).number(delay), 0)
    assert.equal(load(`${delay}=7`, { profile: 'dev' }).number(delay), 7)
    assert.equal(load('').number(delay), 3000)
  })

  it('ignores environment variables of other programs', () => {
    const environment = { KAFKA_HEAP_OPTS: '-Xmx1g', PATH: '/bin', KAFKA_LOG_RETENTION_MS: '5' }
    const settings = load('', { environment })
    assert.equal(settings.number('log.retention.ms'), 5)
    assert.ok(settings.notes.some((note) => note.includes('KAFKA_HEAP_OPTS')))
    assert.match(
      errorOf('', { environment: { ODRADEK_NUM_PARTITION: '1' } }),
      /ODRADEK_NUM_PARTITION: .* num.partition; did you mean num.partitions\?/,
    )
  })

  it('reports the location of an unknown name, and suggests a known one', () => {
    assert.equal(
      errorOf('log.retention.hour=1'),
      'line 2 of a.properties: unknown setting log.retention.hour; ' +
        'did you mean log.retention.hours?',
    )
    assert.equal(
      errorOf('zzzzzzzzzzzz.zzzzzzzzzzz=1'),
      'line 2 of a.properties: unknown setting zzzzzzzzzzzz.zzzzzzzzzzz',
    )
    assert.match(errorOf('', { flags: { 'node.ids': '1' } }), /^--set node.ids: unknown setting/)
  })

  it('reports what is expected instead of an invalid value', () => {
    assert.equal(
      errorOf('num.partitions=0'),
      'line 2 of a.properties: Invalid value 0 for configuration num.partitions: ' +
        'Value must be at least 1; expected [1,...]',
    )
    assert.match(errorOf('log.retention.ms=soon'), /type LONG/)
    assert.match(errorOf('flush.policy=never'), /\[group, interval, none\]/)
    assert.match(errorOf('process.roles=broker'), /controller\.quorum\.voters is missing/)
    for (const role of ['process.roles=broker', 'process.roles=broker,controller']) {
      const voters = 'controller.quorum.voters=1@a:9093,2@b:9093'
      const text = `${role}\n${voters}\nlisteners=PLAINTEXT://:9092`
      assert.match(errorOf(text), /listeners .* add CONTROLLER:\/\/:9093/)
    }
    assert.match(errorOf('process.roles=broker,zookeeper'), /one of: broker, controller/)
    assert.match(errorOf('follower.replication.throttled.rate=1'), /rate .*dynamically/)
  })

  it('checks listeners against each other', () => {
    const cases: [text: string, message: RegExp][] = [
      ['listeners=PLAINTEXT:9092', /invalid listener 'PLAINTEXT:9092'/],
      ['listeners=PLAINTEXT://:70000', /invalid listener .*70000/],
      ['listeners=A://:1', /add A:PROTOCOL to listener.security.protocol.map, where/],
      ...['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'].map((name): [string, RegExp] => [
        `listeners=${name}://:1\nlistener.security.protocol.map=CONTROLLER:SSL`,
        new RegExp(`add ${name}:${name} to`),
      ]),
      ['listeners=PLAINTEXT://:1,CONTROLLER://:1', /both use port 1/],
      ['listeners=PLAINTEXT://:1,PLAINTEXT://:2', /different name/],
      ['listeners=CONTROLLER://:1', /no client listener/],
      ['advertised.listeners=PLAINTEXT://0.0.0.0:1', /address 0.0.0.0/],
      ['advertised.listeners=OTHER://a:1', /OTHER, which is not in listeners/],
      ['controller.quorum.voters=1@a', /invalid voter '1@a'/],
      ['controller.quorum.voters=2@a:1', /does not include node 1/],
      ['controller.quorum.voters=1@a:1,1@b:1', /different ID/],
      ['controller.quorum.voters=1@a:1,2@a:1', /same address a:1/],
      ['broker.id=2\nnode.id=1', /remove broker.id/],
      ['broker.heartbeat.interval.ms=5000', /less than broker.session.timeout.ms/],
    ]
    for (const [text, message] of cases) assert.match(errorOf(text), message, text)
  })

  it('rejects security settings that it cannot enforce', () => {
    const login = 'listeners=SASL_SSL://:1\nsasl.enabled.mechanisms=SCRAM-SHA-512'
    const tokens = `${login},OAUTHBEARER\nsasl.oauthbearer.expected.issuer=http://a.example`
    const cases: [text: string, message: RegExp][] = [
      ['listeners=SASL_SSL://:1', /is GSSAPI.* sasl.enabled.mechanisms=SCRAM-SHA-512/],
      ['listeners=SASL_PLAINTEXT://:1\nsasl.enabled.mechanisms=', /mechanisms is empty/],
      [`${login},GSSAPI`, /is GSSAPI, .*SCRAM-SHA-256/],
      [`${login},OAUTHBEARER`, /expected.issuer is missing/],
      [`${tokens}`, /expected.audience is missing/],
      [`${tokens}\nsasl.oauthbearer.expected.audience=a`, /expected.issuer must begin with https/],
      [`${login}\nssl.client.auth=required`, /ssl.client.auth=required .*SASL_SSL/],
      ['listeners=SSL://:1\nssl.principal.mapping.rules=RULE:x', /invalid rule 'RULE:x'/],
      [`${login}\nssl.cipher.suites=TLS_AES_128_GCM_SHA256`, /ssl.cipher.suites is not supported/],
      [`${login}\nssl.enabled.protocols=TLSv1.1`, /must be TLSv1.3, TLSv1.2/],
      [`${login}\nlistener.name.sasl_sl.ssl.client.auth=required`, /no listener SASL_SL/],
      [
        'listeners=PLAINTEXT://:1,CONTROLLER://:2\n' +
          'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_SSL',
        /certificates; use CONTROLLER:SSL/,
      ],
    ]
    for (const [text, message] of cases) assert.match(errorOf(text), message, text)
    const settings = load(`${login}\nlistener.security.protocol.map=SASL_SSL:SASL_SSL`)
    const security = {
      isEncrypted: true,
      mechanisms: ['SCRAM-SHA-512'],
      certificates: 'none',
    }
    assert.deepEqual(settings.securityOf('SASL_SSL'), security)
  })

  it('reads listeners of IPv6, names in any case, and named protocols', () => {
    const settings = load(
      'listeners=internal://[::1]:1,EXTERNAL://b.example:0\n' +
        'listener.security.protocol.map=INTERNAL:PLAINTEXT,external:plaintext',
    )
    assert.deepEqual(settings.clientListeners, [
      { name: 'INTERNAL', host: '::1', port: 1 },
      { name: 'EXTERNAL', host: 'b.example', port: 0 },
    ])
    assert.deepEqual(load(`${WITH_CONTROLLER}\ncontroller.quorum.voters=1@a:1,2@[::1]:2`).voters, [
      { id: 1, host: 'a', port: 1 },
      { id: 2, host: '::1', port: 2 },
    ])
  })

  it('accepts plugin settings and per-listener settings', () => {
    const settings = load('rsm.config.bucket=x\nlistener.name.plaintext.ssl.key.password=secret')
    assert.ok(settings.notes.some((note) => note.startsWith('rsm.config.bucket is a plugin')))
  })

  it('puts dynamic values above static ones', () => {
    const settings = load('log.retention.ms=1')
    const changed = settings.withDynamic(
      new Map([['log.retention.ms', '2']]),
      new Map([['log.retention.ms', '3']]),
    )
    assert.equal(settings.number('log.retention.ms'), 1)
    assert.equal(
      settings
        .withDynamic(new Map([['log.retention.ms', '2']]), new Map())
        .number('log.retention.ms'),
      2,
    )
    assert.equal(changed.number('log.retention.ms'), 3)
    assert.ok(changed.isSet('log.retention.ms') && !changed.isSet('log.roll.ms'))
  })

  it('computes the edit distance between names', () => {
    assert.equal(editDistance('', 'abc'), 3)
    assert.equal(editDistance('kitten', 'sitting'), 3)
    assert.equal(nearestName('nod.id', ['node.id', 'broker.id']), 'node.id')
    assert.equal(nearestName('completely.else', ['node.id']), undefined)
  })

  it('rejects restrictions that Kafka enforces and Odradek does not', () => {
    const servers = 'controller.quorum.bootstrap.servers'
    const three = `${WITH_CONTROLLER}\n${servers}=a:9093,b:9093,c:9093`
    assert.match(errorOf(three), /controller\.quorum\.voters=1@a:9093,2@b:9093,3@c:9093/)
    assert.match(errorOf(`${WITH_CONTROLLER}\n${servers}=a:9093`), /has no node IDs/)
    load(`${WITH_CONTROLLER}\n${servers}=localhost:9093`)
    load(`listeners=PLAINTEXT://a:9092,CONTROLLER://a:9093\n${servers}=a:9093`)
    load(`${three}\ncontroller.quorum.voters=1@a:9093`)
    assert.match(errorOf('authorizer.class.name=com.example.Own'), /use org.apache.kafka.metadata/)
    assert.match(errorOf('create.topic.policy.class.name=a.B'), /would not be enforced/)
    load('authorizer.class.name=')
  })

  it('explains how a suspicious path or value was interpreted', () => {
    const path = (text: string) => errorOf(`log.dirs=${text}`)
    assert.match(path('"/data"'), /Remove the quotes/)
    assert.match(path('~/data'), /full path of the home directory/)
    assert.match(path('/a,$' + '{HOME}/data'), /Variables are not expanded/)
    assert.match(path('/data # fast disk'), /A comment must be on its own line/)
    assert.match(path('C:\\data'), /use C:\/data or C:\\\\data/)
    assert.match(errorOf('num.partitions="3"'), /remove the quotes$/)
    assert.match(errorOf('num.partitions=3 # three'), /a comment must be on its own line$/)
    assert.match(errorOf('log.dirs=C:\\data\\\nnum.partitions=3'), /line 2 ends in a backslash/)
    for (const first of ['num.partitions=8', 'listeners=A://:1,', 'compression.type=', 'unknown']) {
      for (const next of ['a.license.password=S3CRET', 'a.b: S3CRET', 'token S3CRET', 'S3CRET']) {
        assert.doesNotMatch(errorOf(`${first}\\\n${next}`), /S3CRET/i)
      }
    }
    assert.deepEqual(load('log.dirs=./~/data,/a b').logDirectories, ['./~/data', '/a b'])
    assert.deepEqual(load('log.dirs=C:\\\\data').logDirectories, ['C:\\data'])
  })

  it('explains a line that is not in properties format', () => {
    const nameValue = / NAME=VALUE, such as node\.id=1$/
    for (const text of ['[server]', '{', 'export node.id=1', 'kafka:']) {
      assert.match(errorOf(text), nameValue, text)
    }
    assert.match(errorOf('NODE_ID=1'), /did you mean node\.id\?/)
    assert.match(errorOf('LOG.DIRS=/data'), /did you mean log\.dirs\?/)
    assert.match(errorOf('log.segment.bytes=1GB'), /without a unit$/)
    assert.match(errorOf('num.partitions='), /num\.partitions has no value; expected/)
    assert.match(errorOf('log.dirs=file:///data'), /Remove the file: prefix/)
    load('ssl.key.password="a # b"')
  })

  it('uses a string literally, and warns if that looks unintended', () => {
    const remarks: [text: string, remark: RegExp][] = [
      ['"eu-1"', /^line 2 of .* broker\.rack="eu-1": the quotes are part of the value/],
      ['eu-1 # rack', /a comment must be on its own line/],
      ['$' + '{env:RACK}', /variables are not expanded/],
    ]
    for (const [text, remark] of remarks) {
      const settings = load(`broker.rack=${text}`)
      assert.equal(settings.text('broker.rack'), text)
      assert.match(settings.notes.join(), remark)
    }
  })

  it('warns about duplicate keys, and deduplicates directories', () => {
    const settings = load('log.dirs=/data/,/data\nmetadata.log.dir=/data/\nnode.id=2')
    assert.equal(settings.nodeId, 2)
    assert.ok(settings.notes.some((note) => note.startsWith('node.id is set on lines 1, 4 of')))
    assert.deepEqual(settings.logDirectories, ['/data'])
    assert.equal(settings.metadataDirectory, '/data')
    assert.deepEqual(load('log.dirs=/').logDirectories, ['/'])
  })

  it('ignores CLI variables and Kubernetes service variables', () => {
    const environment = {
      ODRADEK_BOOTSTRAP: 'a:9092',
      ODRADEK_LOG_LEVEL: 'debug',
      ODRADEK_SERVICE_HOST: '10.0.0.1',
      ODRADEK_SERVICE_PORT_HTTP: '9644',
      ODRADEK_PORT: 'tcp://10.0.0.1:9092',
      ODRADEK_HEADLESS_PORT_9092_TCP_ADDR: '10.0.0.1',
      KAFKA_PORT: 'tcp://10.0.0.1:9092',
    }
    assert.deepEqual(load('', { environment }).notes, [])
  })

  it('rejects removed settings in the environment that are unsafe to ignore', () => {
    const missed = (name: string, value = 'x') => errorOf('', { environment: { [name]: value } })
    assert.match(
      missed('KAFKA_ZOOKEEPER_CONNECT', 'zookeeper:2181'),
      /variable KAFKA_ZOOKEEPER_CONNECT: .*ZooKeeper; remove/,
    )
    assert.match(missed('KAFKA_CFG_SUPER_USERS'), /super.users .*authorizer.class.name=/)
    assert.match(missed('KAFKA_ADVERTISED_HOST_NAME'), /use listeners=/)
    load('', { environment: { KAFKA_ZOOKEEPER_CONNECT: '' } })
  })

  it('loads files of other distributions, or reports what is unsupported', () => {
    const confluent = load('confluent.license.topic.replication.factor=1')
    assert.ok(confluent.notes.some((note) => note.startsWith('confluent.license.topic')))
    const provider = 'config.providers.env.class=org.apache.kafka.common.config.provider.EnvVar'
    assert.match(errorOf(provider), /config providers are not supported/)
    const bitnami = load('', { environment: { KAFKA_KRAFT_CLUSTER_ID: 'MkU3OEVBNTcwNTJENDM2Qk' } })
    assert.ok(bitnami.notes.some((note) => note.startsWith('KAFKA_KRAFT_CLUSTER_ID is ignored')))
  })

  it('explains a name that belongs to another version or format', () => {
    assert.match(errorOf('zookeeper.connect=a:2181'), /ZooKeeper; remove/)
    assert.match(errorOf('KAFKA_NODE_ID=1'), /in a file, use node\.id/)
    assert.match(errorOf('super.users=User:a'), /super.users .*authorizer.class.name=/)
    const standard = 'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer'
    assert.match(errorOf(`${standard}\nsuper.users=User:a;bob`), /such as User:bob/)
    load(`${standard}\nsuper.users=User:CN=a,O=b; User:c`)
    const environment = { KAFKA_CFG_NUM_PARTITIONS: '5', CLUSTER_ID: 'MkU3OEVBNTcwNTJENDM2Qk' }
    const settings = load('', { environment })
    assert.equal(settings.number('num.partitions'), 5)
    assert.ok(settings.notes.some((note) => note.startsWith('CLUSTER_ID is ignored')))
  })
})
