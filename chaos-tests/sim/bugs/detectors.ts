/** The faults and tests that find the deliberate bugs of several areas. */
import type { FaultName } from '../runner/plan.ts'

export const DISKS = 'node/replicas/disks.slow.test.ts'
export const POWER: readonly FaultName[] = ['power-loss', 'power-loss-all', 'kill', 'reset']
export const FAILOVER: readonly FaultName[] = [
  'kill',
  'restart',
  'isolate',
  'cut',
  'pause',
  'power-loss',
]
export const DIRECTORIES = 'chaos-tests/sim/scenarios/directories.slow.test.ts'
export const CLOCKS = 'chaos-tests/sim/scenarios/clocks.slow.test.ts'
export const TOMBSTONES = 'replication/tombstones.test.ts'
export const CORRUPTION = 'chaos-tests/sim/scenarios/corruption.suite.ts'
export const TIER = 'chaos-tests/sim/scenarios/tier.slow.test.ts'
export const BACKUP = 'chaos-tests/sim/scenarios/backup.slow.test.ts'
