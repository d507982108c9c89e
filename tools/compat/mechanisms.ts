/**
 * Tests each authentication method with the clients that support it: client certificates, PLAIN,
 * SCRAM and OAuth tokens. Sessions expire after two seconds, so a client that produces for longer
 * must have re-authenticated or reconnected. The node uses a Java key store.
 */
import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'
import { Kafka, logLevel, type SASLOptions } from 'kafkajs'
import { realClock } from '../../base/real/clock.ts'
import { realRandom } from '../../base/real/random.ts'
import { makeAuthority, makeCertificate } from '../../base/security/certificate-maker.ts'
import { freePorts } from '../../base/testing/free-ports.ts'
import { JAVA } from '../rig/jdk.ts'
import { type ServerProcess, sleep, startServer } from '../rig/processes.ts'
import {
  COMPAT_SOURCES,
  prepareConfluentJs,
  prepareGo,
  prepareKafkaLibs,
  prepareKcat,
  preparePlatformatic,
  preparePython,
  run,
} from '../rig/toolchains.ts'
import { makeTopic } from '../rig/wire.ts'
import type { Report } from './report.ts'

const TOPIC = 'mechanisms'
const HOWS = ['SSL', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'PLAIN', 'OAUTHBEARER'] as const
type How = (typeof HOWS)[number]

const SESSION_MS = 2000
const WRITE_SECONDS = 5
const LIMIT_MS = 120_000
const PASSWORD = 'of-alice'
const STORE_PASSWORD = 'changeit'
const AUDIENCE = 'kafka'
const LOOPBACK = Buffer.of(127, 0, 0, 1)
const LOGIN = 'org.apache.kafka.common.security'

interface Stage {
  readonly directory: string
  /** The listener ports, by security protocol. */
  readonly ports: Readonly<Record<'SSL' | 'SASL_SSL', number>>
  readonly authority: string
  readonly certificate: string
  readonly key: string
  readonly store: string
  readonly token: string
  readonly tokenEnds: number
}

/** `clients` selects the clients to test, by the names that `--only` uses. */
export async function runMechanisms(
  report: Report,
  logDirectory: string,
  clients: ReadonlySet<string>,
): Promise<void> {
  const directory = join(logDirectory, 'mechanisms')
  mkdirSync(directory)
  const provider = await startProvider()
  let server: ServerProcess | undefined
  try {
    const made = await prepare(directory, provider)
    server = made.server
    for (const [client, write, hows = HOWS] of CLIENTS) {
      if (!clients.has(client)) continue
      const check = (how: How) =>
        report.check(client, `authenticates with ${how}`, () => write(how, made.stage))
      await Promise.all(hows.map(check))
    }
    for (const [client, write] of Object.entries({
      java: javaByToken,
      'franz-go': franzGoByToken,
    })) {
      if (!clients.has(client)) continue
      await report.check(client, 'authenticates with a delegation token', () => write(made.stage))
    }
  } catch (error) {
    report.fail('secured', 'a node with all mechanisms', String(error))
  } finally {
    await server?.stop()
    provider.close()
  }
}

/** Starts a fake token issuer, which signs tokens and serves its keys. */
async function startProvider(): Promise<Server & { sign(user: string): Promise<string> }> {
  const { publicKey, privateKey } = await generateKeyPair('RS256')
  const keys = [{ ...(await exportJWK(publicKey)), kid: 'one', alg: 'RS256' }]
  const server = createServer((request, response) => {
    const issuer = issuerOf(server)
    const isKeys = request.url === '/keys'
    response.end(JSON.stringify(isKeys ? { keys } : { issuer, jwks_uri: `${issuer}/keys` }))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const sign = (user: string) =>
    new SignJWT({ sub: user, scope: 'kafka' })
      .setProtectedHeader({ alg: 'RS256', kid: 'one' })
      .setIssuer(issuerOf(server))
      .setAudience(AUDIENCE)
      .setIssuedAt()
      .setExpirationTime('1h')
      .sign(privateKey)
  return Object.assign(server, { sign })
}

const issuerOf = (server: Server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`

async function prepare(
  directory: string,
  provider: Awaited<ReturnType<typeof startProvider>>,
): Promise<{ server: ServerProcess; stage: Stage }> {
  const file = (name: string, text?: string) => {
    const path = join(directory, name)
    if (text !== undefined) writeFileSync(path, text)
    return path
  }
  const common = () => ({ nowMs: realClock.nowMs(), days: 3, serial: realRandom.bytes(16) })
  const name = 'interop'
  const above = makeAuthority({ ...common(), name })
  const certify = (whose: string) => {
    const names = { hosts: ['localhost'], addresses: [LOOPBACK], uris: [] }
    const made = makeCertificate({ ...common(), name: whose, names }, { name, key: above.key })
    return {
      certificate: file(`${whose}.pem`, made.certificate),
      key: file(`${whose}.key`, made.key),
    }
  }
  const authority = file('ca.pem', above.certificate)
  const node = storeOf(directory, 'node', certify('node'))
  const alice = certify('alice')
  const [kafka, controller, http, ssl, sasl] = await freePorts(5)
  const clients =
    `PLAINTEXT://127.0.0.1:${kafka},` + `SSL://127.0.0.1:${ssl},SASL_SSL://127.0.0.1:${sasl}`
  const server = await startServer({
    peer: 'odradek',
    directory: join(directory, 'node'),
    ports: { kafka: kafka!, controller: controller!, http: http! },
    properties: {
      listeners: `${clients},CONTROLLER://127.0.0.1:${controller}`,
      'advertised.listeners': clients,
      'ssl.keystore.location': node,
      'ssl.keystore.password': STORE_PASSWORD,
      'ssl.truststore.location': authority,
      'ssl.client.auth': 'required',
      'ssl.principal.mapping.rules': 'RULE:^CN=([^,]+),.*$/$1/,DEFAULT',
      'sasl.enabled.mechanisms': HOWS.slice(1).join(','),
      'sasl.first.users': ['256', '512']
        .map((bits) => `SCRAM-SHA-${bits}=[name=alice,password=${PASSWORD}]`)
        .join(','),
      'super.users': 'User:alice;User:ANONYMOUS',
      'sasl.oauthbearer.expected.issuer': issuerOf(provider),
      'sasl.oauthbearer.expected.audience': AUDIENCE,
      'delegation.token.secret.key': STORE_PASSWORD,
      'connections.max.reauth.ms': String(SESSION_MS),
    },
  })
  await makeTopic(kafka!, { name: TOPIC, partitions: 1 })
  const stage = {
    directory,
    authority,
    ...alice,
    store: storeOf(directory, 'alice', alice),
    ports: { SSL: ssl!, SASL_SSL: sasl! },
    token: await provider.sign('alice'),
    tokenEnds: Math.floor(realClock.nowMs() / 1000) + 3600,
  }
  return { server, stage }
}

/** Creates a JKS key store if keytool is installed, and a PKCS12 one otherwise. */
function storeOf(directory: string, name: string, own: { certificate: string; key: string }) {
  const made = join(directory, `${name}.p12`)
  const pass = ['-passout', `pass:${STORE_PASSWORD}`]
  const pair = ['-in', own.certificate, '-inkey', own.key, '-name', name]
  const { status, stderr } = spawnSync('openssl', [
    'pkcs12',
    '-export',
    ...pair,
    ...pass,
    '-out',
    made,
  ])
  if (status !== 0) throw new Error(`openssl failed to create the key store: ${stderr}`)
  const store = join(directory, `${name}.jks`)
  const passwords = ['-srcstorepass', STORE_PASSWORD, '-deststorepass', STORE_PASSWORD]
  const stores = ['-srckeystore', made, '-destkeystore', store, '-deststoretype', 'JKS']
  const tool = spawnSync('keytool', ['-importkeystore', ...stores, ...passwords])
  return tool.status === 0 ? store : made
}

type Write = (how: How, stage: Stage) => Promise<void>

const portFor = (how: How, { ports }: Stage) => (how === 'SSL' ? ports.SSL : ports.SASL_SSL)

/** Writes a Java client properties file. `login` has the options of its JAAS module. */
function javaSettings(how: How, stage: Stage, login: string): string {
  const token = join(stage.directory, 'token')
  writeFileSync(token, stage.token)
  const settings = {
    'bootstrap.servers': `127.0.0.1:${portFor(how, stage)}`,
    'security.protocol': how === 'SSL' ? 'SSL' : 'SASL_SSL',
    'ssl.truststore.type': 'PEM',
    'ssl.truststore.location': stage.authority,
    ...(how === 'SSL'
      ? {
          'ssl.keystore.type': stage.store.endsWith('jks') ? 'JKS' : 'PKCS12',
          'ssl.keystore.location': stage.store,
          'ssl.keystore.password': STORE_PASSWORD,
        }
      : { 'sasl.mechanism': how }),
    ...(how.startsWith('SCRAM') && {
      'sasl.jaas.config': `${LOGIN}.scram.ScramLoginModule required ${login};`,
    }),
    ...(how === 'PLAIN' && {
      'sasl.jaas.config': `${LOGIN}.plain.PlainLoginModule required ${login};`,
    }),
    ...(how === 'OAUTHBEARER' && {
      'sasl.jaas.config': `${LOGIN}.oauthbearer.OAuthBearerLoginModule required;`,
      'sasl.login.callback.handler.class': `${LOGIN}.oauthbearer.OAuthBearerLoginCallbackHandler`,
      'sasl.oauthbearer.token.endpoint.url': `file://${token}`,
    }),
  }
  const file = join(stage.directory, `java-${how}-${login.length}.properties`)
  const lines = Object.entries(settings).map(([name, value]) => `${name}=${value}\n`)
  writeFileSync(file, lines.join(''))
  return file
}

async function javaTool(stage: Stage, name: string, words: readonly string[]): Promise<string> {
  const libs = await prepareKafkaLibs()
  const token = `file://${join(stage.directory, 'token')}`
  const allowed = `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=${token}`
  const flags = ['-XX:TieredStopAtLevel=1', allowed, '-Dlog4j2.level=ERROR', '-cp', `${libs}/*`]
  const all = [...flags, `org.apache.kafka.tools.${name}`, ...words]
  const { code, stdout, stderr } = await run(JAVA, all, { limitMs: LIMIT_MS })
  if (code !== 0 || /Exception/.test(stdout + stderr))
    throw new Error(`${code}: ${stdout}${stderr}`)
  return stdout
}

async function javaWrites(stage: Stage, file: string): Promise<void> {
  const count = WRITE_SECONDS * 10
  const load = ['--topic', TOPIC, '--throughput', '10', '--num-records', `${count}`]
  const words = [...load, '--record-size', '10', '--producer.config', file]
  const said = await javaTool(stage, 'ProducerPerformance', words)
  if (!said.includes(`${count} records sent`)) throw new Error(said)
}

const ALICE = `username="alice" password="${PASSWORD}"`
const java: Write = (how, stage) => javaWrites(stage, javaSettings(how, stage, ALICE))

function tokenTool(stage: Stage, words: readonly string[]): Promise<string> {
  const file = javaSettings('SCRAM-SHA-256', stage, ALICE)
  const where = ['--bootstrap-server', `127.0.0.1:${stage.ports.SASL_SSL}`]
  return javaTool(stage, 'DelegationTokenCommand', [...where, '--command-config', file, ...words])
}

async function makeDelegationToken(stage: Stage): Promise<{ id: string; hmac: string }> {
  const made = await tokenTool(stage, ['--create', '--max-life-time-period', '-1'])
  const [, id = '', hmac = ''] = /^([\w-]{22})\s+(\S{80,})\s/m.exec(made) ?? []
  return { id, hmac }
}

/** Creates, describes and expires a delegation token (KIP-48) with Kafka's tool. */
async function javaByToken(stage: Stage): Promise<void> {
  const how = 'SCRAM-SHA-256'
  const ask = (...words: string[]) => tokenTool(stage, words)
  const { id, hmac } = await makeDelegationToken(stage)
  const login = `username="${id}" password="${hmac}" tokenauth="true"`
  const byToken = javaSettings(how, stage, login)
  await javaWrites(stage, byToken)
  await ask('--renew', '--renew-time-period', '-1', '--hmac', hmac)
  const shown = await ask('--describe', '--owner-principal', 'User:alice')
  if (!shown.includes(id)) throw new Error(`the token is not shown: ${shown}`)
  await ask('--expire', '--expiry-time-period', '-1', '--hmac', hmac)
  const isOver = await javaWrites(stage, byToken).then(
    () => false,
    (error: unknown) => /SaslAuthenticationException/.test(String(error)),
  )
  if (!isOver) throw new Error('an expired token was accepted')
}

/** Returns the librdkafka settings, except the token source, which differs in each binding. */
function librdkafkaSettings(how: How, stage: Stage): Record<string, string> {
  const common = {
    'bootstrap.servers': `127.0.0.1:${portFor(how, stage)}`,
    'ssl.ca.location': stage.authority,
  }
  if (how === 'SSL') {
    const own = { 'ssl.certificate.location': stage.certificate, 'ssl.key.location': stage.key }
    return { ...common, 'security.protocol': 'SSL', ...own }
  }
  const login = how !== 'OAUTHBEARER' && { 'sasl.username': 'alice', 'sasl.password': PASSWORD }
  return { ...common, 'security.protocol': 'SASL_SSL', 'sasl.mechanism': how, ...login }
}

async function expectSuccess(command: string, words: readonly string[]): Promise<void> {
  const { code, stdout, stderr } = await run(command, words, { limitMs: LIMIT_MS })
  if (code !== 0) throw new Error(`${code}: ${stdout}${stderr}`)
}

/** Runs a program whose last arguments are the mechanism and its credentials as JSON. */
const program =
  (prepareCommand: () => Promise<readonly [string, ...string[]]>, login: object = {}): Write =>
  async (how, stage) => {
    const given = {
      ...stage,
      bootstrap: `127.0.0.1:${portFor(how, stage)}`,
      user: 'alice',
      password: PASSWORD,
      ends: stage.tokenEnds,
      seconds: WRITE_SECONDS,
      librdkafka: librdkafkaSettings(how, stage),
      ...login,
    }
    const [command, ...words] = await prepareCommand()
    await expectSuccess(command, [...words, how, JSON.stringify(given)])
  }

const python = (client: string) =>
  program(async () => [await preparePython(), join(COMPAT_SOURCES, 'python/mechanisms.py'), client])

const go = (client: string, login: object = {}) =>
  program(async () => [await prepareGo(), 'mechanisms', client], login)

async function franzGoByToken(stage: Stage): Promise<void> {
  const { id, hmac } = await makeDelegationToken(stage)
  await go('franz-go', { user: id, password: hmac, isDelegated: true })('SCRAM-SHA-512', stage)
}

const confluentJs = program(async () => {
  const script = join(COMPAT_SOURCES, 'confluent-js/mechanisms.mjs')
  return [process.execPath, script, await prepareConfluentJs()]
})

const platformatic = program(async () => {
  const directory = await preparePlatformatic()
  return [process.execPath, join(directory, 'mechanisms.mjs')]
})

const kcat: Write = async (how, stage) => {
  await prepareKcat()
  const settings = { ...librdkafkaSettings(how, stage), 'message.timeout.ms': '30000' }
  const flags = Object.entries(settings).flatMap(([name, value]) => ['-X', `${name}=${value}`])
  // kcat reads its input in kilobytes. Without -E, it exits when its only connection closes.
  const lines = `for i in $(seq ${WRITE_SECONDS}); do printf '%01024d\\n' $i; sleep 1; done`
  await expectSuccess('sh', ['-c', `${lines} | kcat -P -E -t ${TOPIC} "$@"`, 'sh', ...flags])
}

const kafkajs: Write = async (how, stage) => {
  const text = (path: string) => readFileSync(path, 'utf8')
  const login = { username: 'alice', password: PASSWORD }
  const sasl: Record<How, SASLOptions | undefined> = {
    SSL: undefined,
    'SCRAM-SHA-256': { mechanism: 'scram-sha-256', ...login },
    'SCRAM-SHA-512': { mechanism: 'scram-sha-512', ...login },
    PLAIN: { mechanism: 'plain', ...login },
    OAUTHBEARER: {
      mechanism: 'oauthbearer',
      oauthBearerProvider: async () => ({ value: stage.token }),
    },
  }
  const own = how === 'SSL' && { cert: text(stage.certificate), key: text(stage.key) }
  const kafka = new Kafka({
    brokers: [`127.0.0.1:${portFor(how, stage)}`],
    ssl: { ca: text(stage.authority), ...own },
    ...(sasl[how] && { sasl: sasl[how] }),
    logLevel: logLevel.NOTHING,
  })
  const producer = kafka.producer()
  await producer.connect()
  try {
    for (let sent = 0; sent < WRITE_SECONDS * 10; sent++) {
      await producer.send({ topic: TOPIC, messages: [{ value: 'hello' }] })
      await sleep(100)
    }
  } finally {
    await producer.disconnect()
  }
}

const CLIENTS: readonly (readonly [client: string, write: Write, hows?: readonly How[]])[] = [
  ['java', java],
  ['confluent-kafka', python('confluent-kafka')],
  ['confluent-js', confluentJs],
  // kcat cannot be given a token, and Debian's build cannot fetch one.
  ['kcat', kcat, HOWS.filter((how) => how !== 'OAUTHBEARER')],
  ['franz-go', go('franz-go')],
  ['sarama', go('sarama')],
  ['kafka-python', python('kafka-python')],
  ['aiokafka', python('aiokafka')],
  ['kafkajs', kafkajs],
  ['platformatic', platformatic],
]
