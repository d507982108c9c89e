/** Waits for the disk space that a node reserves shortly after it starts, and refills later. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../../base/testing/until.ts'

/** The logs and the metadata log each have a reserve, whose empty file is created last. */
const LAST_FILES = ['.reserve-empty', 'reserve/empty']

export function untilReserved(...dataDirectories: string[]): Promise<void> {
  const paths = dataDirectories.flatMap((one) => LAST_FILES.map((name) => join(one, name)))
  const missing = () => paths.filter((path) => !existsSync(path))
  const describe = () => `the reserves are full; missing: ${missing().join(', ')}`
  return until(describe, () => missing().length === 0)
}
