/**
 * Emulates Windows signal handling on other systems, for tests. Load it with `node --import`. On
 * Windows, a signal terminates a process immediately, and no signal can pause one.
 */
import { ChildProcess } from 'node:child_process'

const ENDINGS: ReadonlySet<unknown> = new Set(['SIGTERM', 'SIGINT', 'SIGKILL', 'SIGQUIT'])

function asThere(signal: string | number = 'SIGTERM'): NodeJS.Signals | 0 {
  if (signal === 0) return 0
  if (ENDINGS.has(signal)) return 'SIGKILL'
  throw Object.assign(new Error('kill ENOSYS'), { code: 'ENOSYS' })
}

Object.defineProperty(process, 'platform', { value: 'win32' })
const { kill } = process
process.kill = (pid, signal) => kill(pid, asThere(signal))
const killChild = ChildProcess.prototype.kill
ChildProcess.prototype.kill = function (signal) {
  return killChild.call(this, asThere(signal))
}
