/** The tests that catch the deliberate bugs of several areas. */

export const DISKS = 'node/replicas/disks.slow.test.ts'
export const DIRECTORIES = 'chaos-tests/sim/scenarios/directories.slow.test.ts'
export const CLOCKS = 'chaos-tests/sim/scenarios/clocks.suite.ts'
export const TOMBSTONES = 'replication/tombstones.test.ts'
export const CORRUPTION = 'chaos-tests/sim/scenarios/corruption.suite.ts'
export const TIER = 'chaos-tests/sim/scenarios/tier.suite.ts'
export const BACKUP = 'chaos-tests/sim/scenarios/backup.slow.test.ts'
