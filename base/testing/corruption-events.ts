/** The log events that a node must never report unless a test has damaged a disk. */
import assert from 'node:assert/strict'
import { type LogFields, type Logger, SILENT } from '../logger.ts'

const EVENTS = [
  /log\.(\w*corrupt\w*|range_repaired|segment_rewritten)/,
  /(metadata|raft)\.\w+_corrupt/,
  /journal\.unreadable/,
  /replica\.history_differs/,
]

/** `text` is the name of an event, or a whole log line. */
export const reportsCorruption = (text: string): boolean => EVENTS.some((one) => one.test(text))

function rejectCorruption(_message: string, fields: LogFields = {}): void {
  assert.ok(!reportsCorruption(String(fields['event'])), JSON.stringify(fields))
}

/** A logger that throws if corruption is reported, and drops all other lines. */
export const UNDAMAGED: Logger = {
  ...SILENT,
  warn: rejectCorruption,
  error: rejectCorruption,
  child: () => UNDAMAGED,
}
