/** Runs `queue dead` on dead letters that the test writes itself. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { Producer } from '../../client/producer.ts'
import { deadLetterOf } from '../../client/share/dead-letters.ts'
import { startCluster, type TestCluster } from '../../node/testing/cluster.ts'
import { PROGRAM } from '../../node/version.ts'
import { withCluster } from '../client/session.ts'

describe('cli/commands/queue', () => {
  let nodes: TestCluster
  before(async () => {
    nodes = await startCluster({ nodes: 1 })
  })
  after(() => nodes.stop())

  function run(words: string) {
    const args = [fileURLToPath(PROGRAM), ...words.split(' '), '-b', nodes.bootstrap]
    return promisify(execFile)(process.execPath, args)
  }

  /** Adds each job to the queue, together with a dead letter for it. */
  function addFailed(queue: string, jobs: readonly Buffer[]): Promise<void> {
    const options = { bootstrap: nodes.bootstrap, output: 'text', timeout: '30000' }
    return withCluster(options, async (cluster) => {
      const producer = new Producer(cluster)
      for (const [offset, value] of jobs.entries()) {
        await producer.send(queue, [{ value }])
        const copy = {
          offset,
          timestampMs: 0,
          key: null,
          value,
          headers: [],
        }
        const place = { topic: queue, partition: 0, offset, group: queue }
        const letter = deadLetterOf(copy, { ...place, deliveryCount: 1, message: 'failed' })
        await producer.send(`dlq.${queue}`, [letter])
      }
    })
  }

  it('lists a binary job in base64', async () => {
    await addFailed('binary', [Buffer.from([0x00, 0x96, 0xff]), Buffer.from('é')])
    const [binary, text] = JSON.parse((await run('queue dead binary -o json')).stdout)
    assert.deepEqual([binary.value, binary.valueEncoding], ['AJb/', 'base64'])
    assert.deepEqual([text.value, text.valueEncoding], ['é', undefined])
  })
})
