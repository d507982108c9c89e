/** The log events that a node must never report unless a test has damaged a disk. */
const EVENTS = [
  /log\.(\w*corrupt\w*|range_repaired|segment_rewritten)/,
  /(metadata|raft)\.\w+_corrupt/,
  /journal\.unreadable/,
  /replica\.history_differs/,
]

/** `text` is the name of an event, or a whole log line. */
export const reportsCorruption = (text: string): boolean => EVENTS.some((one) => one.test(text))
