/** The operating system's limit on the file descriptors of this process. */
import { systemText } from './system-text.ts'

/** Returns the soft limit, or undefined if there is none or the system has no /proc. */
export function descriptorLimit(): number | undefined {
  const limits = systemText('/proc/self/limits') ?? ''
  return Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1]) || undefined
}
