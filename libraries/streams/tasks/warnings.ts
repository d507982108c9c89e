/** Logs warnings about single records, of which a topic can have any number. */
import { durationText } from '../../../base/units.ts'
import type { Log } from '../../client/observe/log.ts'
import type { TopicPartition } from '../partition.ts'

export class Warnings {
  /** The events and subjects that `warnOnce` has logged. */
  readonly #logged = new Set<string>()
  readonly #log: Log

  constructor(log: Log) {
    this.#log = log
  }

  /** Logs only the first warning of an event about a topic or a store. */
  readonly warnOnce: Log = (line, fields) => {
    const id = `${fields.event} ${fields['topic'] ?? fields['store']}`
    if (!this.#logged.has(id)) this.#log(line, fields)
    this.#logged.add(id)
  }

  readonly onFuture = ({ topic, partition }: TopicPartition, offset: number, aheadMs: number) => {
    this.warnOnce(
      `the time of ${topic}-${partition} offset ${offset} is ${durationText(aheadMs)} ahead of ` +
        "this machine's clock, so it closes no window and fires no timer; check the clocks of " +
        'its producer and of this machine',
      { event: 'streams.time_outlier', topic, partition, offset, aheadMs },
    )
  }
}
