import assert from 'node:assert/strict'
import { Command } from 'commander'
import { AUTHORIZER } from '../../../kafka/config/security.ts'
import { startCluster, type TestCluster } from '../../../testing/cluster.ts'
import { EXIT, withCluster } from '../../client/session.ts'
import { addAclCommands } from './acl.ts'
import { superUsersOf } from './super-users.ts'
import { deletionWarning } from './user.ts'

describe('the acl and user commands', () => {
  let servers: TestCluster
  before(async () => {
    const settings = {
      'authorizer.class.name': AUTHORIZER,
      'super.users': 'User:ANONYMOUS; User:admin',
      listeners: 'PLAINTEXT://:9092,CONTROLLER://127.0.0.1:9093',
      'controller.quorum.voters': '1@127.0.0.1:9093',
    }
    servers = await startCluster({ nodes: 1, settings })
  })
  after(() => servers.stop())

  for (const options of [
    '--topic orders --host 127.0.0.0/8',
    '--topic orders --host localhost',
    '--topic orders*',
    '--topic * --prefix',
  ]) {
    it(`reject an ACL that would match nothing: ${options}`, async () => {
      const program = new Command()
      addAclCommands(program)
      const line = `acl deny read --user bob ${options} --bootstrap ${servers.bootstrap}`
      await assert.rejects(program.parseAsync(line.split(' '), { from: 'user' }), {
        exitCode: EXIT.usage,
      })
    })
  }

  it('warn before the only super user with credentials is deleted', () =>
    withCluster(
      { bootstrap: servers.bootstrap, output: 'text', timeout: '5000' },
      async (cluster) => {
        const superUsers = await superUsersOf(cluster)
        assert.deepEqual(superUsers, new Set(['User:ANONYMOUS', 'User:admin']))
        assert.ok(deletionWarning('admin', ['admin', 'bob'], superUsers))
        assert.ok(deletionWarning('bob', ['bob'], superUsers))
        assert.ok(deletionWarning('bob', ['admin', 'bob'], undefined))
        assert.equal(deletionWarning('bob', ['admin', 'bob'], superUsers), undefined)
        const two = new Set(['User:admin', 'User:ops'])
        assert.equal(deletionWarning('admin', ['admin', 'ops'], two), undefined)
      },
    ))
})
