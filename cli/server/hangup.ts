/** Tells whether SIGHUP should end this process. */
import { isatty } from 'node:tty'

/**
 * `nohup` makes a process ignore SIGHUP, but Node.js undoes that when it starts. What remains to be
 * seen is that `nohup` has taken the terminal from the output, and on Linux from the input too.
 */
export function isAttachedToTerminal(): boolean {
  if (process.platform === 'win32') return true
  return isatty(1) || isatty(2) || (process.platform === 'linux' && isatty(0))
}
