import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { ensureBuilt } from '../../../base/testing/build.ts'
import { skip } from '../../../base/testing/skip.ts'
import { startCluster } from '../../../testing/start-cluster.ts'

ensureBuilt()

const ROOT = join(import.meta.dirname, '../../../')
const FILL = 'node cli/bin.cjs produce notes text --key k -b $BROKERS'
const ALTER = 'node cli/bin.cjs topic alter notes --config cleanup.policy=compact -b $BROKERS'

describe('topic alter on a terminal', function () {
  this.timeout(60_000)
  for (const [flags, asks] of [
    ['', true],
    ['--yes', false],
  ] as const) {
    it(`${asks ? 'asks' : 'does not ask'} with ${flags || 'no flag'}`, async function () {
      if (process.platform !== 'linux') skip(this, 'the options of script are those of Linux')
      await using nodes = await startCluster({ nodes: 1, topics: ['notes'] })
      const env = { ...process.env, BROKERS: nodes.brokers[0] }
      const line = `${FILL} && ${ALTER} ${flags}`
      const running = promisify(execFile)('script', ['-qc', line, '/dev/null'], { cwd: ROOT, env })
      const { stdin, stdout } = running.child
      stdout!.on('data', (text: string) => text.includes('[y/N]') && stdin!.write('n\n'))
      const outcome = asks ? /Compaction .*nothing was changed/s : /Compaction .*altered topic/s
      assert.match((await running).stdout, outcome)
    })
  }
})
