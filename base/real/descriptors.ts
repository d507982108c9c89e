/** The operating system's limit on the file descriptors of this process. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'

/** Returns the soft limit, or undefined if there is none or it cannot be determined. */
export function descriptorLimit(): number | undefined {
  const limit = Number(readLimit())
  return Number.isSafeInteger(limit) && limit > 0 ? limit : undefined
}

function readLimit(): string | undefined {
  if (process.platform === 'win32') return undefined
  try {
    return /^Max open files\s+(\S+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1]
  } catch {
    // There is no /proc, as on macOS. A child process inherits the limit.
    return spawnSync('/bin/sh', ['-c', 'ulimit -n'], { encoding: 'utf8', timeout: 5000 }).stdout
  }
}
