/**
 * All nodes stop, and one restarts without some of its records. The metadata still lists it as in
 * sync, so it can become the leader; its followers must prevent the records from being lost.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, readdirSync, rmSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'

const TOPICS = ['older', 'missing', 'shorter']
/**
 * The files that are not replaced with stale copies. Because they stay current, nothing on the disk
 * reveals that the other files are stale.
 */
const IDENTITY = /^(__cluster_metadata-0|last-run.*|meta\.properties.*|\.lock)$/

const lines = (from: number, end: number) =>
  Array.from({ length: end - from }, (_, i) => `record ${from + i}\n`).join('')

describe('operations/lost-records', () => {
  let group: ServerGroup

  const odradek = (args: readonly string[], at = group.bootstrap, input = '') =>
    spawnSync(process.execPath, [PROGRAM, ...args, '-b', at], { encoding: 'utf8', input })
  const run = (args: readonly string[], input = '') => {
    const done = odradek(args, group.bootstrap, input)
    assert.equal(done.status, 0, done.stderr)
    return done.stdout
  }

  before(async () => {
    group = await ServerGroup.start({ peer: 'odradek', isDamaged: true, count: 3 })
  })

  after(() => group.remove())

  /**
   * Restores a stale copy of all logs and checkpoints, then deletes one log and truncates another.
   */
  function loseRecords(data: string, old: string): void {
    for (const name of readdirSync(data)) {
      if (IDENTITY.test(name)) continue
      rmSync(join(data, name), { recursive: true })
    }
    for (const name of readdirSync(old)) {
      if (IDENTITY.test(name)) continue
      cpSync(join(old, name), join(data, name), { recursive: true })
    }
    rmSync(join(data, 'missing-0'), { recursive: true })
    truncateSync(join(data, 'shorter-0', '00000000000000000000.log'), 100)
  }

  it('keeps the records that the next leader lost while the whole cluster was down', async () => {
    const [first, second, third] = group.nodes
    for (const topic of TOPICS) {
      run(['topic', 'create', topic, '--partitions', '1', '--replicas', '3'])
      run(['produce', topic], lines(0, 5))
    }
    const old = join(third!.directory, 'old')
    // The node is running, so its temporary files may disappear during the copy.
    const isPermanent = (path: string) => !path.endsWith('.tmp')
    cpSync(third!.dataDirectory, old, { recursive: true, filter: isPermanent })
    for (const topic of TOPICS) run(['produce', topic], lines(5, 20))
    for (const node of group.nodes) await node.stop()
    loseRecords(third!.dataDirectory, old)
    // The first node stopped first, so it is no longer in the ISRs.
    for (const node of [first, third]) await node!.launch()
    await until('a leader is elected', () => {
      const { stdout } = odradek(['topic', 'describe', 'older'], third!.bootstrap)
      return /^0 +[13] /m.test(stdout)
    })
    await second!.launch()
    for (const node of group.nodes) await node.waitUntilReady()
    for (const topic of TOPICS) {
      assert.equal(run(['consume', topic, '--from-beginning', '--exit']), lines(0, 20), topic)
      run(['produce', topic], 'one more\n')
    }
  })
})
