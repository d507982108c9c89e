/** The operating system's limit on the file descriptors of this process. */
import { readFileSync } from 'node:fs'

/** Returns the soft limit, or undefined if there is none or the system has no /proc. */
export function descriptorLimit(): number | undefined {
  try {
    const limits = readFileSync('/proc/self/limits', 'latin1')
    return Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1]) || undefined
  } catch {
    return undefined
  }
}
