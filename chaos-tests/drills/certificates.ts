/** Incidents of TLS on the client listeners. */
import assert from 'node:assert/strict'
import { consumerCommands } from './consumers.ts'
import type { Monitoring } from './monitoring.ts'
import { BOOTSTRAP, CLIENT_HOST, end, IDS, type Site, shell } from './site.ts'
import type { Stage } from './stage.ts'

const YEAR_MS = 365 * 86_400_000
const NEW_KEY = '-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
const CA_SETTINGS = [
  '[drill]',
  'database=index',
  'rand_serial=yes',
  'unique_subject=no',
  'copy_extensions=copy',
  'policy=names',
  '[names]',
  'commonName=supplied',
]

export const CERTIFICATES: Stage = {
  async prepare(site, monitoring) {
    site.write('ca.cnf', CA_SETTINGS.join('\n'))
    site.write('index', '')
    for (const ca of ['right', 'wrong']) {
      shell(
        `openssl req -x509 ${NEW_KEY} -days 400 -subj /CN=${ca} -keyout ${ca}.key -out ${ca}.pem`,
        site.directory,
      )
      site.write(
        `${ca}.properties`,
        `security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=${ca}.pem`,
      )
    }
    site.env['ODRADEK_COMMAND_CONFIG'] = 'right.properties'
    const starts = IDS.map((id) => {
      issue(site, id, YEAR_MS)
      const listeners = `listeners=SSL://10.0.0.${id}:9092,CONTROLLER://10.0.0.${id}:9093`
      const protocols = 'listener.security.protocol.map=SSL:SSL,CONTROLLER:PLAINTEXT'
      return site.start(id, {
        settings: [
          listeners,
          protocols,
          'ssl.keystore.type=PEM',
          `ssl.keystore.location=node-${id}.pem`,
        ],
      })
    })
    await Promise.all(starts)
    return [
      {
        name: 'a certificate expires',
        critical: ['CertificateExpired'],
        run: () => expiry(site, monitoring),
      },
      { name: 'a client has the wrong CA', run: () => wrongCa(site, monitoring) },
    ]
  },
}

function issue(site: Site, id: number, validMs: number): void {
  const endDate = new Date(Date.now() + validMs).toISOString().replace(/[-:T]|\.\d+/g, '')
  const script = [
    `openssl req ${NEW_KEY} -subj /CN=n -addext subjectAltName=IP:10.0.0.${id} -keyout k -out r`,
    'openssl ca -batch -notext -config ca.cnf -name drill -md sha256 -outdir . -in r ' +
      `-cert right.pem -keyfile right.key -enddate ${endDate} >>k`,
    `mv k node-${id}.pem`,
  ]
  shell(script.join('\n'), site.directory)
}

async function expiry(site: Site, monitoring: Monitoring): Promise<void> {
  issue(site, 2, 80_000)
  await monitoring.fires('CertificateEnds', { broker: '2' })
  await monitoring.notifies('CertificateExpired', { broker: '2' })
  const expired = /10.0.0.2:9092: its TLS certificate has expired/
  assert.match(await site.follow('CertificateExpired'), expired)
  assert.match(await site.odradek('cluster health -b 10.0.0.2:9092', { codes: [3] }), expired)
  assert.match(await site.odradek('doctor', { codes: [7] }), expired)
  issue(site, 2, YEAR_MS)
  await monitoring.clears('CertificateExpired')
  await site.odradek('cluster health')
}

async function wrongCa(site: Site, monitoring: Monitoring): Promise<void> {
  const { librdkafka } = await consumerCommands()
  const client = site.spawn('librdkafka', [
    ...librdkafka,
    BOOTSTRAP,
    'security.protocol=SSL',
    'ssl.ca.location=wrong.pem',
  ])
  client.stdin!.write('read orders\n')
  const { annotations } = await monitoring.notifies('TlsHandshakesFailing')
  assert.ok(annotations['summary']!.includes(CLIENT_HOST), annotations['summary'])
  const values = { HOST: '10.0.0.1', PORT: '9092', FILE: 'wrong.properties' }
  assert.match(await site.follow('TlsHandshakesFailing', values), /not signed by a CA/)
  await end(client, 'SIGKILL')
  await monitoring.clears('TlsHandshakesFailing')
}
