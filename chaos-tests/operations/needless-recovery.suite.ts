/** Checks that `cluster recover` changes nothing while the cluster can continue without it. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'

const run = (...args: string[]) =>
  spawnSync(process.execPath, [PROGRAM, ...args], { encoding: 'utf8' })

describe('operations/needless-recovery', () => {
  let group: ServerGroup
  before(async () => {
    group = await ServerGroup.start({ peer: 'odradek', count: 3 })
  })
  after(() => group.remove())

  it('is refused beside a working quorum, and beside a voter that would complete one', async () => {
    const [first, second, third] = group.nodes
    const recover = () =>
      run('cluster', 'recover', join(first!.directory, 'server.properties'), '--accept-loss')
    const health = () => run('cluster', 'health', '-b', third!.bootstrap).stdout
    await first!.stop()
    assert.match(recover().stderr, /quorum is working, as reported by these nodes: 2, 3\./)
    await second!.kill()
    await until('the quorum has no leader', () => /has no leader/.test(health()))
    assert.match(recover().stderr, /running and have their metadata: 3\./)
    await first!.start()
    const voters = run('cluster', 'quorum', '-b', first!.bootstrap).stdout
    assert.equal(voters.match(/ (voter|leader) /g)?.length, 3, voters)
  })
})
