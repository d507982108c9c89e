/** Tells whether SIGHUP should end this process. */
import { fstatSync } from 'node:fs'
import { isatty } from 'node:tty'

/**
 * `nohup` makes a process ignore SIGHUP, but Node.js undoes that when it starts. The remaining sign
 * of `nohup` is that the output goes to a file, and on Linux that the input is no terminal either.
 * A pipe indicates a process runner, whose children must end when its terminal is closed.
 */
export function endsOnHangup(): boolean {
  if (process.platform === 'win32') return true
  const output = fstatSync(1, { bigint: true })
  if (output.isFIFO() || output.isSocket()) return true
  return isatty(1) || isatty(2) || (process.platform === 'linux' && isatty(0))
}
