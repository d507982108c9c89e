/**
 * The configuration snippets that `odradek dev --secure` prints for each client. `npm run interop
 * -- --secured` runs them exactly as printed.
 */
import { commandOf } from '../../base/shell-command.ts'
import { MECHANISM } from '../deploy/init/secure-settings.ts'
import type { DevSecurity } from './dev-security.ts'

export interface ClientLines {
  readonly client: string
  readonly lines: readonly string[]
}

export function clientLines(bootstrap: string, security: DevSecurity): ClientLines[] {
  const first = bootstrap.split(',')[0]!
  const ours = ['-b', bootstrap, '--command-config', security.clientFile]
  const lines = [
    commandOf('npx odradek produce greetings hello', [], ours),
    commandOf('npx odradek consume greetings --from-beginning', [], ours),
  ]
  const languages = [shell, java, go, python, javaScript]
  return [{ client: 'odradek', lines }, ...languages.flatMap((linesOf) => linesOf(first, security))]
}

function shell(address: string, security: DevSecurity): ClientLines[] {
  const options = ['--bootstrap-server', address, '--command-config', security.clientFile, '--list']
  const flags = librdkafkaSettings(security).flatMap(([name, text]) => ['-X', `${name}=${text}`])
  return [
    { client: "Kafka's tools", lines: [commandOf('kafka-topics.sh', [], options)] },
    { client: 'kcat', lines: [commandOf('kcat', [], ['-b', address, ...flags, '-L'])] },
  ]
}

function java(address: string, { clientFile }: DevSecurity): ClientLines[] {
  const lines = [
    'var settings = new Properties();',
    `try (var file = new FileInputStream(${JSON.stringify(clientFile)})) { settings.load(file); }`,
    `settings.put("bootstrap.servers", "${address}");`,
    'var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());',
  ]
  return [{ client: 'Java', lines }]
}

function go(address: string, { authority, user, password }: DevSecurity): ClientLines[] {
  const roots =
    `ca, _ := os.ReadFile(${JSON.stringify(authority)}); ` +
    'roots := x509.NewCertPool(); roots.AppendCertsFromPEM(ca)'
  const tls = '&tls.Config{RootCAs: roots}'
  return [
    {
      client: 'franz-go',
      lines: [
        roots,
        `client, err := kgo.NewClient(kgo.SeedBrokers("${address}"), kgo.DialTLSConfig(${tls}), ` +
          `kgo.SASL(scram.Auth{User: "${user}", Pass: "${password}"}.AsSha512Mechanism()))`,
      ],
    },
    {
      client: 'sarama',
      lines: [
        roots,
        'config := sarama.NewConfig(); config.Producer.Return.Successes = true',
        `config.Net.TLS.Enable, config.Net.TLS.Config = true, ${tls}`,
        'config.Net.SASL.Enable, config.Net.SASL.User, config.Net.SASL.Password = ' +
          `true, "${user}", "${password}"`,
        `producer, err := sarama.NewSyncProducer([]string{"${address}"}, config)`,
      ],
    },
  ]
}

function python(address: string, security: DevSecurity): ClientLines[] {
  const authority = quoted(security.authority)
  const common =
    `bootstrap_servers='${address}', security_protocol='SASL_SSL', ` +
    `sasl_mechanism='${MECHANISM}', ` +
    `sasl_plain_username='${security.user}', sasl_plain_password='${security.password}'`
  const context = `ssl.create_default_context(cafile=${authority})`
  return [
    { client: 'kafka-python', lines: [`KafkaProducer(${common}, ssl_cafile=${authority})`] },
    { client: 'aiokafka', lines: [`AIOKafkaProducer(${common}, ssl_context=${context})`] },
    { client: 'confluent-kafka', lines: [`Producer(${librdkafkaLiteral(address, security)})`] },
  ]
}

function javaScript(address: string, security: DevSecurity): ClientLines[] {
  const trust = `{ ca: fs.readFileSync(${quoted(security.authority)}) }`
  const login = `username: '${security.user}', password: '${security.password}'`
  return [
    {
      client: '@confluentinc/kafka-javascript',
      lines: [`new KafkaJS.Kafka(${librdkafkaLiteral(address, security)})`],
    },
    {
      client: '@platformatic/kafka',
      lines: [
        `new Producer({ clientId: 'app', bootstrapBrokers: ['${address}'], tls: ${trust}, ` +
          `sasl: { mechanism: '${MECHANISM}', ${login} } })`,
      ],
    },
    {
      client: 'kafkajs',
      lines: [
        `new Kafka({ brokers: ['${address}'], ssl: ${trust}, ` +
          `sasl: { mechanism: '${MECHANISM.toLowerCase()}', ${login} } })`,
      ],
    },
  ]
}

function librdkafkaSettings({ authority, user, password }: DevSecurity): [string, string][] {
  return [
    ['security.protocol', 'SASL_SSL'],
    ['ssl.ca.location', authority],
    ['sasl.mechanism', MECHANISM],
    ['sasl.username', user],
    ['sasl.password', password],
  ]
}

/** Formats librdkafka settings as a literal that is valid in both Python and JavaScript. */
function librdkafkaLiteral(address: string, security: DevSecurity): string {
  const pairs = [['bootstrap.servers', address], ...librdkafkaSettings(security)]
  return `{${pairs.map((pair) => pair.map(quoted).join(': ')).join(', ')}}`
}

/** Formats a string literal that is valid in both Python and JavaScript. */
const quoted = (text: string) => `'${text.replace(/['\\]/g, '\\$&')}'`
