/** The clients that live through the year, and what each of them promises. */
import { join } from 'node:path'
import { QUICK_START } from '../../rig/java-program.ts'
import { JAVA } from '../../rig/jdk.ts'
import {
  COMPAT_SOURCES,
  cached,
  mustRun,
  prepareGo,
  prepareKafkaLibs,
  preparePlatformatic,
  preparePython,
  requireCommands,
} from '../../rig/toolchains.ts'

export interface Command {
  readonly words: readonly string[]
  readonly environment?: Readonly<Record<string, string>>
}

export interface YearClient {
  /** The client ID, the group ID and the prefix of the topics. */
  readonly name: string
  /** Installs the client, and returns the command of its driver. */
  prepare(): Promise<Command>
  /** Only an idempotent producer promises that a retry neither repeats nor reorders records. */
  readonly isIdempotent: boolean
  /** Calls that overlap may be written in any order. */
  readonly racesCalls?: boolean
  /** The consumer stops where records were deleted unread, until an operator resets its group. */
  readonly stopsAtGap?: boolean
}

const driver = (file: string) => join(COMPAT_SOURCES, 'year/drivers', file)
const node = (file: string) => async () => ({ words: [process.execPath, driver(file)] })
const python = (file: string) => async () => ({
  words: [await preparePython(), '-B', driver(file)],
})
const go = (client: string) => async () => ({ words: [await prepareGo(), 'year', client] })

async function java(): Promise<Command> {
  requireCommands('javac')
  const jars = join(await prepareKafkaLibs(), '*')
  const classes = await cached(
    'year',
    ['java/pom.xml', 'year/drivers/Year.java'],
    async (target) => {
      await mustRun('javac', ['-proc:none', '-cp', jars, '-d', target, driver('Year.java')])
    },
  )
  return {
    words: [JAVA, ...QUICK_START, '-Dlog4j2.level=WARN', '-cp', `${classes}:${jars}`, 'Year'],
  }
}

async function platformatic(): Promise<Command> {
  const environment = { PLATFORMATIC: await preparePlatformatic() }
  return { words: [process.execPath, driver('platformatic.mjs')], environment }
}

/** A client whose producer is idempotent only on request runs both ways. */
function bothWays(client: Omit<YearClient, 'isIdempotent'>): YearClient[] {
  return [
    { ...client, isIdempotent: false },
    { ...client, name: `${client.name}-idempotent`, isIdempotent: true },
  ]
}

export const CLIENTS: readonly YearClient[] = [
  { name: 'java', prepare: java, isIdempotent: true },
  ...bothWays({ name: 'librdkafka', prepare: python('librdkafka.py') }),
  { name: 'franz-go', prepare: go('franz-go'), isIdempotent: true },
  ...bothWays({ name: 'sarama', prepare: go('sarama') }),
  ...bothWays({ name: 'kafkajs', prepare: node('kafkajs.ts'), racesCalls: true }),
  ...bothWays({ name: 'platformatic', prepare: platformatic, racesCalls: true }),
  { name: 'kafka-python', prepare: python('kafka_python.py'), isIdempotent: true },
  { name: 'odradek', prepare: node('odradek.ts'), isIdempotent: true, stopsAtGap: true },
]
