import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { PROGRAM } from '../../base/testing/program.ts'
import { AUTHORIZER } from '../../kafka/config/security.ts'
import { connect } from '../../libraries/client/client.ts'
import { prepareServer } from '../../tools/rig/processes.ts'

const DECLARED = { 'authorizer.class.name': AUTHORIZER, 'super.users': 'User:ANONYMOUS' }

describe('a node of a cluster that has users or ACLs', () => {
  it('lets anonymous clients do everything only if its settings say so', async () => {
    const server = await prepareServer({ peer: 'odradek' })
    const { kafka, controller } = server.ports
    const remote = { listeners: `PLAINTEXT://:${kafka},CONTROLLER://127.0.0.1:${controller}` }
    const restart = async (properties: Record<string, string>) => {
      if (server.isRunning) await server.stop()
      server.options.properties = properties
      await server.start()
    }
    const doctor = () =>
      new Promise<string>((resolve) => {
        const words = [PROGRAM, 'doctor', join(server.directory, 'server.properties')]
        execFile(process.execPath, words, (_, stdout) => resolve(stdout))
      })
    try {
      await restart(remote)
      {
        await using client = await connect({ brokers: server.bootstrap })
        await client.admin.setPassword('ann', 'secret')
      }
      assert.match(await doctor(), /^security +fail +The cluster has users/m)
      await assert.rejects(restart({}), /has users, but/)
      await restart(DECLARED)
      {
        await using client = await connect({ brokers: server.bootstrap })
        await client.admin.deleteUser('ann')
        await client.admin.createAcls([
          { principal: 'User:ann', operation: 'read', resource: 'topic', name: 'salaries' },
        ])
      }
      await assert.rejects(restart(remote), /has ACLs, but/)
      await restart({ ...remote, ...DECLARED })
    } finally {
      await server.remove()
    }
  })
})
