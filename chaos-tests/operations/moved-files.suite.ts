/** An operator changes the files of all nodes in one downtime, as is commonly done to Kafka's. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import type { ServerProcess } from '../../tools/rig/processes.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'

const FIRST_SEGMENT = `${'0'.repeat(20)}.log`
/** The events of a replica that drops, quarantines or fetches again what it had. */
const LOSS =
  /"event":"((log|replica|journal)\.\w*(quarantined|truncated|refetch|lost|missing|incomplete)\w*)"/

const lines = (from: number, end: number) =>
  Array.from({ length: end - from }, (_, i) => `record ${from + i}\n`).join('')

describe('operations/moved-files', () => {
  let group: ServerGroup

  const odradek = (args: readonly string[], input = '') =>
    spawnSync(process.execPath, [PROGRAM, ...args, '-b', group.bootstrap], {
      encoding: 'utf8',
      input,
    })
  const run = (args: readonly string[], input = '') => {
    const done = odradek(args, input)
    assert.equal(done.status, 0, done.stderr)
    return done.stdout
  }
  const directoriesOf = ({ options }: ServerProcess) => options.properties!['log.dirs']!.split(',')
  /** The log directory that has the partition, and then the other one. */
  const homeOf = (node: ServerProcess) => {
    const paths = directoriesOf(node)
    return existsSync(join(paths[0]!, 'orders-0')) ? paths : paths.toReversed()
  }

  before(async () => {
    const properties = { 'log.retention.check.interval.ms': '500' }
    group = await ServerGroup.prepare({ peer: 'odradek', count: 3, properties, isDamaged: true })
    for (const { options, directory } of group.nodes)
      options.properties!['log.dirs'] = `${directory}/disk1,${directory}/disk2`
    await group.start()
    run(['topic', 'create', 'orders', '-p', '1', '-r', '3', '-c', 'retention.ms=1000'])
    run(['produce', 'orders'], 'expires\n')
    const hasFirst = (node: ServerProcess) =>
      existsSync(join(homeOf(node)[0]!, 'orders-0', FIRST_SEGMENT))
    await until('retention deletes the first segment', () => !group.nodes.some(hasFirst))
    run(['topic', 'alter', 'orders', '-c', 'retention.ms=-1'])
    run(['produce', 'orders'], lines(0, 60))
  })

  after(() => group.remove())

  const acts: Record<string, (node: ServerProcess) => void> = {
    'a partition is moved to the other log directory'(node) {
      const [from, to] = homeOf(node)
      renameSync(join(from!, 'orders-0'), join(to!, 'orders-0'))
    },
    'the log start offsets are removed'(node) {
      rmSync(join(homeOf(node)[0]!, 'log-start-offset-checkpoint'))
    },
    'all checkpoints are removed'(node) {
      const [home] = homeOf(node)
      for (const name of readdirSync(home!))
        if (name.includes('-checkpoint')) rmSync(join(home!, name))
    },
    'a whole log directory is moved'(node) {
      const [from, other] = homeOf(node)
      cpSync(from!, `${from}-new`, { recursive: true })
      rmSync(from!, { recursive: true })
      node.options.properties!['log.dirs'] = `${other},${from}-new`
    },
  }

  for (const [name, act] of Object.entries(acts)) {
    it(`keeps and serves every record after ${name}`, async () => {
      await group.stop()
      for (const node of group.nodes) act(node)
      await group.start()
      // A crash before the first periodic checkpoint must not change the result.
      await Promise.all(group.nodes.map((node) => node.kill()))
      await group.start()
      assert.equal(run(['consume', 'orders', '--from-beginning', '--exit']), lines(0, 60))
      for (const { logFile } of group.nodes)
        assert.equal(LOSS.exec(readFileSync(logFile, 'utf8'))?.[1], undefined)
    })
  }
})
