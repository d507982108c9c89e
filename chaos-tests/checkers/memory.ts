/** A node must stay within its memory limits, even if clients do not read their responses. */
import { entriesOf, type History, type Violation } from './history.ts'

export function memoryBeyondLimit(history: History): Violation[] {
  return entriesOf(history, 'memory')
    .filter(({ usedBytes, limitBytes }) => usedBytes > limitBytes)
    .map(({ node, what, usedBytes, limitBytes, atMs }) => {
      const message =
        `node ${node} holds ${usedBytes} bytes of ${what} at ${atMs} ms, above its limit of ` +
        `${limitBytes}`
      return { checker: 'memory-bound', message }
    })
}
