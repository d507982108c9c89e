/** Logs warnings about single records and keys, of which a topic can have any number. */
import type { Clock } from '../../../base/clock.ts'
import { RepeatedLine } from '../../../base/repeated-line.ts'
import type { Log, LogFields } from '../../client/observe/log.ts'
import type { TopicPartition } from '../partition.ts'
import type { TimeFinding } from './time-findings.ts'

/** The warnings of each event that are logged before the rate is limited. */
const UNLIMITED_COUNT = 100

export class Warnings {
  /** The events and subjects that `warnOnce` has logged. */
  readonly #logged = new Set<string>()
  readonly #clock: Clock
  readonly #log: Log
  readonly #events = new Map<unknown, { count: number; readonly line: RepeatedLine }>()

  constructor(clock: Clock, log: Log) {
    this.#clock = clock
    this.#log = log
  }

  readonly warn = (line: string, fields: LogFields): void => {
    const known = this.#events.get(fields.event) ?? { count: 0, line: new RepeatedLine() }
    this.#events.set(fields.event, known)
    if (known.count++ < UNLIMITED_COUNT) this.#log(line, fields)
    else {
      known.line.write(this.#clock, (leftOut) => {
        this.#log(`${line} (${leftOut} similar lines were left out)`, { ...fields, leftOut })
      })
    }
  }

  /** Logs only the first warning of an event about a topic or a store. */
  readonly warnOnce: Log = (line, fields) => {
    const id = `${fields.event} ${fields['topic'] ?? fields['store']}`
    if (!this.#logged.has(id)) this.#log(line, fields)
    this.#logged.add(id)
  }

  readonly onTimeFinding = ({ topic, partition }: TopicPartition, finding: TimeFinding): void => {
    const { kind, offset, timestampMs, clockMs } = finding
    const distance = durationText(Math.abs(timestampMs - clockMs))
    const side = timestampMs > clockMs ? 'ahead of' : 'behind'
    const { event, outcome } = FINDINGS[kind]
    const where =
      clockMs > 0
        ? `${distance} ${side} the rest of its partition`
        : 'ahead of the wall clock or of later records'
    const line = `the time of ${topic}-${partition} offset ${offset} is ${where}${outcome}`
    this.warn(line, { event, topic, partition, offset, timestampMs, clockMs })
  }
}

const FINDINGS = {
  outlier: {
    event: 'streams.time_outlier',
    outcome:
      '; it keeps that time but does not move the clock, so it looks up the same rows as ' +
      'the records around it',
  },
  followed: {
    event: 'streams.clock_misled',
    outcome:
      ', and the clock has followed it, but a later record has returned to the earlier time ' +
      'and can be late; check the clocks of the producers',
  },
  unconfirmed: {
    event: 'streams.time_unconfirmed',
    outcome:
      ', and the clock follows it into the future, so punctual records can be late; check the ' +
      'clocks of the producers and of this machine, or reject future times with the options ' +
      "{ maxAhead: '10s', deadLetter }",
  },
} as const

const UNITS = [
  ['days', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
] as const

export function durationText(durationMs: number): string {
  const [name, unitMs] = UNITS.find(([, ms]) => durationMs >= 2 * ms) ?? ['s', 1000]
  return `${Math.round(durationMs / unitMs)} ${name}`
}
