/** A queue with a name of its own, and what the tests of `odradek/queue` need to observe it. */
import assert from 'node:assert/strict'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import {
  type LogFields,
  type Queue,
  type QueueOptions,
  queue,
  string,
} from '../../libraries/queue/queue.ts'
import { run } from '../../tools/rig/toolchains.ts'
import { Client } from '../streams/client.ts'

const WAIT = { timeoutMs: 90_000 }

/** Broker settings that allow short locks, and make the internal topics quick to create. */
export const QUICK_SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'share.coordinator.state.topic.num.partitions': '1',
  'group.share.min.record.lock.duration.ms': '1000',
}

export interface DeadRow {
  readonly value: string | null
  readonly key: string | null
  readonly error: string
  readonly attempts: number
}

let count = 0

export class QueueFixture {
  readonly name = `jobs-${Date.now().toString(36)}-${++count}`
  readonly deadLetter = `dlq.${this.name}`
  readonly brokers: string
  readonly jobs: Queue<string>
  readonly client: Client
  readonly logged: (LogFields & { line: string })[] = []
  /** The jobs whose completion the broker has confirmed, if `onCompleted` is passed to a worker. */
  readonly completed: string[] = []
  readonly onCompleted = (job: string): void => void this.completed.push(job)

  constructor(brokers: string, options: Partial<QueueOptions> = {}) {
    this.brokers = brokers
    this.client = new Client(brokers.split(','))
    const log = (line: string, fields: LogFields) => void this.logged.push({ ...fields, line })
    this.jobs = queue(this.name, string, { brokers, log, partitions: 1, ...options })
  }

  async add(...jobs: string[]): Promise<void> {
    await Promise.all(jobs.map((job) => this.jobs.add(job)))
  }

  events(event: string): LogFields[] {
    return this.logged.filter((fields) => fields.event === event)
  }

  until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const lines = () => this.logged.map(({ line }) => line).join('\n')
    return until(() => `${what}\n${lines()}`, condition, WAIT)
  }

  untilCompleted(jobs: number): Promise<void> {
    return this.until(`${jobs} jobs are completed`, () => this.completed.length >= jobs)
  }

  /** Runs `odradek queue COMMAND NAME`, and returns its output. */
  cli(command: string, ...flags: string[]): Promise<string> {
    return this.odradek('queue', command, ...(command === 'list' ? [] : [this.name]), ...flags)
  }

  async odradek(...words: string[]): Promise<string> {
    return (await this.run(...words)).stdout
  }

  async run(...words: string[]): Promise<{ stdout: string; stderr: string }> {
    const args = [PROGRAM, ...words, '-b', this.brokers]
    const { code, stdout, stderr } = await run(process.execPath, args)
    assert.equal(code, 0, stderr)
    return { stdout, stderr }
  }

  async dead(): Promise<DeadRow[]> {
    return JSON.parse(await this.cli('dead', '-o', 'json'))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.jobs.close()
    await this.client.close()
  }
}

export function numbered(count: number): string[] {
  return Array.from({ length: count }, (_, index) => `job-${index}`)
}
