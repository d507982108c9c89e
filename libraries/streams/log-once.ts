/** Limits the warnings that any number of records or partitions can cause. */
import type { Log } from '../client/observe/log.ts'

/** Returns a log that has only the first line of an event about a topic, or with equal fields. */
export function logOnce(log: Log): Log {
  const logged = new Set<string>()
  return (line, fields) => {
    const id = `${fields.event} ${fields['topic'] ?? JSON.stringify(fields)}`
    if (!logged.has(id)) log(line, fields)
    logged.add(id)
  }
}
