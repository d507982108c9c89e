/** Tests which dead-letter topic a worker takes, and its errors if it may not set that up. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { messageOf } from '../../base/errors.ts'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { connect } from '../../libraries/client/client.ts'
import { queue, Reject, string } from '../../libraries/queue/queue.ts'
import { startCluster } from '../../testing/cluster.ts'

const settings = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:admin',
}
const ADMIN = `security.protocol=SASL_PLAINTEXT
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=ScramLoginModule required username="admin" password="secret";
`

describe('a worker with only Write and DescribeConfigs on its dead-letter topic', () => {
  for (const [exists, cause] of [
    [true, /^dead-letter topic jobs\.dlq does not have errors\.deadletterqueue\.group\.enable/],
    [false, /^topic jobs\.dlq does not exist/],
  ] as const) {
    it(`names the cause and a command that fixes it (the topic exists: ${exists})`, async () => {
      const users = { admin: 'secret', worker: 'secret' }
      const topics = [{ name: 'jobs', configs: { 'queue.enable': true } }]
      await using nodes = await startCluster({ nodes: 1, users, settings, topics })
      using folder = mkdtempDisposableSync(join(tmpdir(), 'odradek-'))
      const file = join(folder.path, 'admin.properties')
      writeFileSync(file, ADMIN)
      const run = (words: string) => {
        const args = [PROGRAM, ...words.split(' '), '-b', nodes.bootstrap, '--command-config', file]
        return promisify(execFile)(process.execPath, args)
      }
      if (exists) await run('topic create jobs.dlq')
      await run('acl allow all --user worker --topic jobs --group jobs')
      await run('acl allow write describe-configs --user worker --topic jobs.dlq')
      const sasl = { user: 'worker', password: 'secret' }
      await using jobs = queue('jobs', string, { brokers: nodes.brokers, sasl, log() {} })
      const work = () => jobs.work({}, () => Promise.reject(new Reject('bad')))
      const message = await work().then(() => 'started', messageOf)
      assert.match(message, cause)
      await run(/npx odradek ([^;]*)/.exec(message)![1]!)
      await work()
      await jobs.add('job')
      const isDead = async () => (await run('queue dead jobs')).stdout.includes('bad')
      await until('the job is a dead letter', isDead)
    })
  }
})

describe('the default dead-letter topic', () => {
  it('is QUEUE.dlq, unless dlq.QUEUE exists or is the only name allowed', async () => {
    const users = { admin: 'secret', team: 'secret' }
    await using nodes = await startCluster({ nodes: 1, users, settings })
    const as = (user: string) => {
      return { brokers: nodes.brokers, sasl: { user, password: 'secret' }, log() {} }
    }
    await using root = await connect(as('admin'))
    const grant = (resource: 'topic' | 'group', name: string, pattern: 'literal' | 'prefixed') =>
      ({ principal: 'User:team', operation: 'all', resource, name, pattern }) as const
    await root.admin.createAcls([
      grant('group', '*', 'literal'),
      grant('topic', 'chat.', 'prefixed'),
      ...['dlq.chat.old', 'narrow', 'dlq.narrow'].map((name) => grant('topic', name, 'literal')),
    ])
    await root.admin.createTopics(['dlq.chat.old'])
    const fail = async (name: string, letters: string) => {
      await using jobs = queue(name, string, as('team'))
      await jobs.work({}, () => Promise.reject(new Reject('bad')))
      await jobs.add('job')
      const isDead = async () => (await root.admin.listOffsets(letters)).some((it) => it.latest > 0)
      await until(`the job is in ${letters}`, isDead)
    }
    await fail('chat.new', 'chat.new.dlq')
    await fail('chat.old', 'dlq.chat.old')
    const denials = nodes.nodes[0]!.log().filter((line) => line.includes('access_denied'))
    assert.deepEqual(denials, [])
    await fail('narrow', 'dlq.narrow')
    // A start that fails leaves no `dlq.wide` behind, which the next one would have to keep.
    const wide = (['create', 'read', 'write'] as const).map((operation) => {
      return { ...grant('topic', '*', 'literal'), operation }
    })
    await root.admin.createAcls(wide)
    await assert.rejects(fail('wide', 'wide.dlq'), /DescribeConfigs on .* wide\.dlq/)
    await root.admin.createAcls([grant('topic', 'wide', 'prefixed')])
    await fail('wide', 'wide.dlq')
    await root.admin.deleteAcls(wide)
    await root.admin.alterConfigs(
      { broker: 1 },
      { 'errors.deadletterqueue.topic.name.prefix': 'dlq.' },
    )
    await root.admin.createAcls([grant('topic', 'dlq.chat.strict', 'literal')])
    await fail('chat.strict', 'dlq.chat.strict')
    await assert.rejects(fail('chat.after', 'chat.after.dlq'), /must start with 'dlq\.'/)
  })
})
