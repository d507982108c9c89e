/**
 * Wraps each connection snippet that `odradek dev --secure` prints in a program, which adds the
 * imports and produces one record.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { JAVA } from '../rig/jdk.ts'
import {
  COMPAT_SOURCES,
  type Output,
  prepareConfluentJs,
  prepareGo,
  prepareKafkaLibs,
  prepareKcat,
  preparePlatformatic,
  preparePython,
  run,
} from '../rig/toolchains.ts'

export const TOPIC = 'pasted'
const LIMIT = { limitMs: 120_000 }

/** Runs a snippet. Source files are written to `directory`. */
export type Runner = (lines: string, directory: string) => Promise<Output>

/** The main classes behind Kafka's shell scripts. */
const TOOLS: Readonly<Record<string, string>> = {
  'kafka-topics.sh': 'org.apache.kafka.tools.TopicCommand',
  'kafka-configs.sh': 'org.apache.kafka.tools.ConfigCommand',
  'kafka-acls.sh': 'org.apache.kafka.tools.AclCommand',
}

export const kafkaTool: Runner = async (line) => {
  const java = `java -XX:TieredStopAtLevel=1 -cp '${await prepareKafkaLibs()}/*'`
  return run('sh', ['-c', line.replace(/^\S+/, (script) => `${java} ${TOOLS[script]}`)], LIMIT)
}

const kcat: Runner = async (line) => {
  await prepareKcat()
  return run('sh', ['-c', line], LIMIT)
}

const java: Runner = async (lines, directory) => {
  const libs = await prepareKafkaLibs()
  const file = join(directory, 'Pasted.java')
  const source = `
    import java.io.FileInputStream;
    import java.util.Properties;
    import org.apache.kafka.clients.producer.*;
    import org.apache.kafka.common.serialization.StringSerializer;
    class Pasted {
      public static void main(String[] words) throws Exception {
        ${lines}
        producer.send(new ProducerRecord<>("${TOPIC}", "hello")).get();
      }
    }`
  writeFileSync(file, source)
  return run(JAVA, ['-XX:TieredStopAtLevel=1', '-cp', `${libs}/*`, file], LIMIT)
}

/** The code in `send` must set `err`. */
const go =
  (packages: readonly string[], send: string): Runner =>
  async (lines, directory) => {
    await prepareGo()
    const file = join(directory, 'pasted.go')
    const imports = ['crypto/tls', 'crypto/x509', 'os', ...packages]
    const source = `package main
      ${imports.map((name) => `import "${name}"`).join('\n')}
      func main() {
        ${lines}
        if err == nil { ${send} }
        if err != nil { panic(err) }
      }`
    writeFileSync(file, source)
    return run('go', ['run', '-mod=readonly', file], { ...LIMIT, cwd: join(COMPAT_SOURCES, 'go') })
  }

const franzGo = go(
  ['context', 'github.com/twmb/franz-go/pkg/kgo', 'github.com/twmb/franz-go/pkg/sasl/scram'],
  // A produce call would retry authentication forever, while a ping returns the error.
  `if err = client.Ping(context.Background()); err == nil {
    err = client.ProduceSync(context.Background(), &kgo.Record{Topic: "${TOPIC}"}).FirstErr()
  }`,
)

const sarama = go(
  ['github.com/IBM/sarama'],
  `_, _, err = producer.SendMessage(&sarama.ProducerMessage{Topic: "${TOPIC}"})`,
)

const python =
  (client: string): Runner =>
  async (line) =>
    run(await preparePython(), [join(COMPAT_SOURCES, 'python/secured.py'), client, line], LIMIT)

export const kafkaPython = python('kafka-python')

/** Packages are resolved from `cwd`. */
function javaScript(source: string, options: { cwd: string; limitMs?: number }): Promise<Output> {
  const program = `import fs from 'node:fs'\n${source}`
  return run(process.execPath, ['--input-type=module', '--eval', program], { ...LIMIT, ...options })
}

const sendAsKafkajs = (line: string) => `
  const producer = ${line}.producer()
  await producer.connect()
  await producer.send({ topic: '${TOPIC}', messages: [{ value: 'hello' }] })
  await producer.disconnect()`

const kafkajs: Runner = (line) => {
  const source = `import { Kafka } from 'kafkajs'${sendAsKafkajs(line)}`
  return javaScript(source, { cwd: COMPAT_SOURCES })
}

const confluentJs: Runner = async (line) => {
  const source = `import { KafkaJS } from '@confluentinc/kafka-javascript'${sendAsKafkajs(line)}`
  // After an authentication failure, this client prints the error but does not exit.
  const limitMs = 20_000
  return javaScript(source, { cwd: await prepareConfluentJs(), limitMs })
}

const platformatic: Runner = async (line) => {
  const directory = await preparePlatformatic()
  const source = `import { Producer } from '@platformatic/kafka'
    const producer = ${line}
    await producer.send({ messages: [{ topic: '${TOPIC}', value: Buffer.from('hello') }] })
    await producer.close()`
  return javaScript(source, { cwd: directory })
}

/** The runners by snippet heading, each with the client name that `--only` uses. */
export const PASTED: Readonly<Record<string, readonly [client: string, runner: Runner]>> = {
  "Kafka's tools": ['java', kafkaTool],
  kcat: ['kcat', kcat],
  Java: ['java', java],
  'franz-go': ['franz-go', franzGo],
  sarama: ['sarama', sarama],
  'kafka-python': ['kafka-python', kafkaPython],
  aiokafka: ['aiokafka', python('aiokafka')],
  'confluent-kafka': ['confluent-kafka', python('confluent-kafka')],
  '@confluentinc/kafka-javascript': ['confluent-js', confluentJs],
  '@platformatic/kafka': ['platformatic', platformatic],
  kafkajs: ['kafkajs', kafkajs],
}
