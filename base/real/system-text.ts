/** Reads the files in which the operating system describes itself, such as those in /proc. */
import { readFileSync } from 'node:fs'

/** Returns the contents of a system file, or undefined if it cannot be read. */
export function systemText(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return undefined
  }
}
