import assert from 'node:assert/strict'
import { usableCores } from './cores.ts'

/** `quotas` has the quota of each visible cgroup, for a period of 100,000. */
function coresOf(cgroups: string | undefined, quotas: Record<string, number>): number {
  const files = new Map([['/proc/self/cgroup', cgroups]])
  for (const [folder, quota] of Object.entries(quotas)) {
    files.set(`/sys/fs/cgroup/cpu${folder}cpu.cfs_quota_us`, `${quota}\n`)
    files.set(`/sys/fs/cgroup/cpu${folder}cpu.cfs_period_us`, '100000\n')
  }
  return usableCores((path) => files.get(path), 16)
}

describe('base/real/cores', () => {
  it('counts the CPU limit of cgroup v1, which Node does not find', () => {
    for (const controllers of ['cpu', 'cpu,cpuacct', 'cpuacct,cpu']) {
      const cgroups = `3:cpuset:/other\n2:${controllers}:/pod/node\n0::/\n`
      assert.equal(coresOf(cgroups, { '/': -1, '/pod/': -1, '/pod/node/': 350_000 }), 3)
      assert.equal(coresOf(cgroups, { '/pod/': 200_000, '/pod/node/': -1 }), 2, 'an ancestor')
      assert.equal(coresOf(cgroups, { '/': 50_000 }), 1, 'the view from inside a container')
    }
  })

  it('counts all cores without a lower limit', () => {
    assert.equal(coresOf('1:cpu:/\n', { '/': -1 }), 16)
    assert.equal(coresOf('1:cpu:/\n', { '/': 6_400_000 }), 16)
    assert.equal(coresOf('0::/\n', {}), 16)
    assert.equal(coresOf(undefined, {}), 16)
  })
})
