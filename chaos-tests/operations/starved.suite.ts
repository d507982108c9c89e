import { until } from '../../base/testing/until.ts'
import { connect, string, topic } from '../../libraries/client/client.ts'
import { TestAuthority } from '../../proto/testing/certificates.ts'
import { sleep } from '../../tools/rig/processes.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'

const CLUSTER = 'Zm9vYmFyYmF6cXV4cXV1eA'
const RUN_MS = 5
const STOPPED_MS = 95
const LIMIT_MS = 115_000

describe('operations/starved', () => {
  it('accepts writes on all replicas after a restart, on a twentieth of a core', async function () {
    this.timeout(2 * LIMIT_MS)
    const authority = new TestAuthority()
    const propertiesOf = (at: number) => {
      const files = authority.make(CLUSTER, at + 1)
      return {
        'cluster.id': CLUSTER,
        'min.insync.replicas': '3',
        'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,CONTROLLER:SSL',
        'ssl.keystore.type': 'PEM',
        'ssl.truststore.type': 'PEM',
        'ssl.keystore.location': files.own,
        'ssl.truststore.location': files.authority,
      }
    }
    const group = await ServerGroup.start({ peer: 'odradek', count: 3, propertiesOf })
    const client = await connect({ brokers: group.bootstrap.split(',') })
    const write = () => client.send(topic('t', { value: string }), { value: 'v' })
    await client.admin.createTopics(['t'], { partitions: 1, replicationFactor: 3 })
    await write()
    let isOver = false
    const starving = Promise.all(
      group.nodes.map(async (node, at) => {
        for (await sleep(33 * at); !isOver; await sleep(RUN_MS)) {
          node.signal('SIGSTOP')
          await sleep(STOPPED_MS)
          node.signal('SIGCONT')
        }
      }),
    )
    try {
      await group.nodes[0]!.kill()
      await group.nodes[0]!.launch()
      let written = 0
      const writeAll = async () => {
        for (; written < 10; written++) await write()
      }
      writeAll().catch(() => {}) // The count below shows a failure.
      const logs = () => group.nodes.map((node) => node.logTail(25)).join('\n')
      const describe = () => `10 records are written, not ${written}\n${logs()}`
      await until(describe, () => written === 10, { timeoutMs: LIMIT_MS, intervalMs: 100 })
    } finally {
      isOver = true
      await starving
      await client.close()
      await group.remove()
      authority.remove()
    }
  })
})
