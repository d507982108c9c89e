/** KafkaJS clients that the cluster keeps rejecting, each a few times a minute. */

import assert from 'node:assert/strict'
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { certifiedLinks } from '../../proto/testing/certificates.ts'
import { sleep } from '../../tools/rig/processes.ts'
import { IDS } from './site.ts'
import { BUSY_MACHINE, type Drill, type Stage } from './stage.ts'

const LISTENERS = ['PLAINTEXT', 'CONTROLLER', 'SASL_PLAINTEXT', 'SASL_SSL']
const USERS = ['checkout', 'billing', 'uploads', 'imports', 'reports', 'mailer']

const FIRST_USERS = [...USERS, 'admin']
const SCRAM = 'org.apache.kafka.common.security.scram.ScramLoginModule'
const linksOf = certifiedLinks()

const settingsOf = (id: number) => [
  ...BUSY_MACHINE.settings,
  `listeners=${LISTENERS.map((name, at) => `${name}://10.0.0.${id}:${9092 + at}`)}`,
  'sasl.enabled.mechanisms=SCRAM-SHA-512',
  `sasl.first.users=${FIRST_USERS.map((name) => `SCRAM-SHA-512=[name=${name},password=secret]`)}`,
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found=true',
  'super.users=User:admin',
  ...Object.entries(linksOf(id)).map((pair) => pair.join('=')),
]

const adminFileOf = (ca: string): string => `security.protocol=SASL_SSL
ssl.truststore.location=${ca}
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=${SCRAM} required username="admin" password="secret";`

function producerOf(username: string, password = 'secret', transactionalId?: string) {
  return new Kafka({
    clientId: username,
    brokers: ['10.0.0.1:9094'],
    sasl: { mechanism: 'scram-sha-512', username, password },
    connectionTimeout: 10_000,
    logLevel: logLevel.NOTHING,
  }).producer({
    allowAutoTopicCreation: false,
    createPartitioner: Partitioners.DefaultPartitioner,
    retry: { retries: 2 },
    ...(transactionalId && { transactionalId }),
  })
}

/** Writes to the topic that has the user's name. */
async function write(user: string, sizeBytes = 1, password?: string): Promise<void> {
  const producer = producerOf(user, password)
  const record = { topic: user, messages: [{ value: Buffer.alloc(sizeBytes) }] }
  await producer
    .connect()
    .then(() => producer.send(record))
    .finally(() => producer.disconnect())
}

async function writeAsTwins(user: string): Promise<void> {
  const twins = [producerOf(user, 'secret', user), producerOf(user, 'secret', user)] as const
  try {
    for (const twin of twins) await twin.connect()
    const first = await twins[0].transaction()
    await twins[1].transaction()
    await first.send({ topic: user, messages: [{ value: 'fenced' }] })
  } finally {
    for (const twin of twins) await twin.disconnect()
  }
}

export const REJECTIONS: Stage = {
  isConcurrent: true,
  async prepare(site, monitoring) {
    await Promise.all(IDS.map((id) => site.start(id, { settings: settingsOf(id) })))
    monitoring.timeoutMs = 420_000
    const inline = linksOf(1)['ssl.truststore.certificates']!
    const ca = site.write('ca.pem', inline.replace(/ (?!CERTIFICATE-)/g, '\n'))
    monitoring.login = [
      'basic_auth: {username: admin, password: secret}',
      `tls_config: {ca_file: ${ca}}`,
    ]
    site.env['ODRADEK_BOOTSTRAP'] = '10.0.0.1:9095'
    site.env['ODRADEK_COMMAND_CONFIG'] = site.write('admin.properties', adminFileOf(ca))
    for (const name of USERS.slice(0, 4)) await site.odradek(`topic create ${name} --partitions 1`)
    await site.odradek('acl allow read --user checkout --topic checkout')
    await site.odradek('quota set producer_byte_rate=1000 --user imports')
    const drill = (
      name: string,
      user: string,
      title: string,
      attempt: (user: string) => Promise<void>,
    ): Drill => ({
      name,
      async run() {
        const notified = monitoring.notifies('RequestsRejected', { resource: user })
        while (!(await Promise.race([notified, sleep(10_000)]))) await attempt(user).catch(() => {})
        const output = await site.follow('RequestsRejected', {
          HOST: 'https://10.0.0.1',
          PORT: '9644',
        })
        assert.match(output, RegExp(`${user} has been ${title}`))
        await monitoring.clears('RequestsRejected', { resource: user })
      },
    })
    return [
      drill('a missing ACL', 'checkout', 'denied Write on topic checkout', write),
      drill('a shared transactional ID', 'billing', 'rejected with \\w*PRODUCER', writeAsTwins),
      drill(
        'oversized records',
        'uploads',
        'rejected with MESSAGE_TOO_LARGE on topic uploads',
        (user) => write(user, 2e6),
      ),
      drill('a low quota', 'imports', 'throttled by producer_byte_rate', (user) =>
        write(user, 15_000),
      ),
      drill('a rotated password', 'reports', 'rejected with SASL_AUTH', (user) =>
        write(user, 1, 'old'),
      ),
      drill('a missing topic', 'mailer', 'asking for topic mailer', write),
    ]
  },
}
