/**
 * Loaded into a node with `--import`. Injects disk faults according to the rules file named by
 * STORAGE_FAULTS (see faulty-disk.ts). It patches RealDisk from outside, so the product contains no
 * fault injection code.
 */
import type { Disk } from '../../base/disk.ts'
import { RealDisk } from '../../base/real/disk.ts'
import { FaultyDisk } from './faulty-disk.ts'

const rulesFile = process.env['STORAGE_FAULTS']
if (rulesFile !== undefined) install(rulesFile)

function install(rules: string): void {
  const methods = Object.getOwnPropertyNames(RealDisk.prototype).filter(
    (name) => name !== 'constructor',
  ) as (keyof Disk)[]
  const below = new RealDisk()
  for (const name of methods) Object.assign(below, { [name]: below[name] })
  const faulty = new FaultyDisk(below, rules)
  for (const name of methods) {
    Object.assign(RealDisk.prototype, { [name]: (faulty[name] as () => unknown).bind(faulty) })
  }
}
