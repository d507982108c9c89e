/**
 * Runs Apache Kafka's Java programs as child processes that a test can start, kill and restart.
 * Also has helpers for writing their configuration and reading their output topics.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { createWriteStream, existsSync, readFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { type ConsumedRecord, Fetcher } from '../../libraries/client/fetcher.ts'
import { JAVA } from './jdk.ts'

/** The runner keeps this directory when a check fails. */
export const LOG_DIRECTORY = process.env['INTEROP_LOG_DIRECTORY'] ?? '.'

const running = new Set<ChildProcess>()
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

export const QUICK_START = ['-Xmx512M', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC']

interface JavaOptions {
  /** The working directory, which also gets the log. */
  readonly directory?: string
  readonly flags?: readonly string[]
}

/** A Java program whose class path is the jars in the `kafkaLibs` directory. */
export class JavaProgram {
  readonly #command: readonly string[]
  readonly #name: string
  readonly #directory: string
  #child: ChildProcess | undefined
  #ended: Promise<void> = Promise.resolve()

  constructor(
    name: string,
    kafkaLibs: string,
    className: string,
    programArguments: string[],
    { directory = LOG_DIRECTORY, flags = QUICK_START }: JavaOptions = {},
  ) {
    this.#directory = directory
    this.#name = name
    this.#command = [
      ...flags,
      '-Dlog4j2.level=WARN',
      '-cp',
      join(kafkaLibs, '*'),
      className,
      ...programArguments,
    ]
  }

  get pid(): number {
    return this.#child!.pid!
  }

  get isRunning(): boolean {
    return this.#child !== undefined
  }

  get #logFile(): string {
    return join(this.#directory, `${this.#name}.log`)
  }

  /** The output of all runs so far, without the frames of stack traces. */
  get output(): string {
    const text = existsSync(this.#logFile) ? readFileSync(this.#logFile, 'utf8') : ''
    return text.replace(/^\s+at .*\n/gm, '')
  }

  start(): void {
    const child = spawn(JAVA, this.#command, { cwd: this.#directory })
    const log = createWriteStream(this.#logFile, { flags: 'a' })
    child.stdout.pipe(log, { end: false })
    child.stderr.pipe(log, { end: false })
    running.add(child)
    this.#child = child
    this.#ended = new Promise((resolve) => {
      const end = () => {
        running.delete(child)
        this.#child = undefined
        log.end()
        resolve()
      }
      child.once('error', end)
      child.once('close', end)
    })
  }

  async end(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    this.#child?.kill(signal)
    await this.#ended
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.end('SIGKILL')
  }
}

/** Writes a properties file to the log directory and returns its path. */
export async function propertiesFile(
  name: string,
  properties: Readonly<Record<string, string | number>>,
): Promise<string> {
  const file = join(LOG_DIRECTORY, `${name}.properties`)
  const lines = Object.entries(properties).map(([key, value]) => `${key}=${value}\n`)
  await writeFile(file, lines.join(''))
  return file
}

export function clientOf(bootstrap: string): Cluster {
  const deps = { network: realNetwork, clock: realClock }
  return new Cluster(deps, {
    bootstrap: bootstrap.split(','),
    clientId: 'interop',
    timeoutMs: 20_000,
  })
}

/** Reads a partition to its current end with read_committed isolation. */
export async function readCommitted(
  client: Cluster,
  topic: string,
  partition = 0,
): Promise<ConsumedRecord[]> {
  const consumer = new Fetcher(client, { startAt: 'earliest', isolation: 'committed' })
  const end = await consumer.offset(topic, partition, 'latest')
  await consumer.assign([{ topic, partition }])
  const records: ConsumedRecord[] = []
  while (consumer.positions()[0]!.offset < end) records.push(...(await consumer.poll()))
  return records
}

export const textOf = (bytes: Uint8Array | null): string =>
  bytes === null ? '' : Buffer.from(bytes).toString()
