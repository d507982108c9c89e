/** Upgrades and rolls back clusters with queues that release 0.7.0 has created. */
import assert from 'node:assert/strict'
import { until } from '../../base/testing/until.ts'
import { ADD } from '../../base/wire/messages/1000-queue-jobs.ts'
import { BLANK, performAll } from '../../libraries/client/admin/job-operations.ts'
import { featureLevelOf } from '../../libraries/client/admin/queue-settings.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { connect, string, topic } from '../../libraries/client/client.ts'
import { queue, Reject, RetryAfter } from '../../libraries/queue/queue.ts'
import { certifiedLinks } from '../../proto/testing/certificates.ts'
import { runCommand } from '../../tools/rig/command.ts'
import { PREVIOUS_RELEASE, RELEASES } from '../../tools/rig/releases.ts'
import { ServerGroup, waitUntilInSync } from '../../tools/rig/server-group.ts'
import { orSkip, prepareRelease } from '../../tools/rig/toolchains.ts'
import { QUICK_SETTINGS } from '../queue/queue-fixture.ts'
import { clientOf } from './node.ts'
import { quiet } from './services.ts'

const RELEASE = RELEASES.find(({ name }) => name === '0.7.0')!
const SHORT = { 'retention.ms': 500, 'segment.ms': 500 }
const WAIT = { timeoutMs: 90_000 }
const properties = {
  ...QUICK_SETTINGS,
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found': 'true',
  'super.users': 'User:admin',
  'log.retention.check.interval.ms': '200',
}
const texts = (name: string) => topic(name, { value: string })

describe('chaos-tests/upgrade: queues', () => {
  it(`keeps the jobs, delays and dead letters of ${RELEASE.name}`, async function () {
    this.timeout('10m')
    const program = await orSkip(this, prepareRelease(RELEASE.commit))
    const linksOf = certifiedLinks()
    const propertiesOf = (at: number) => linksOf(at + 1)
    const options = { peer: 'odradek', count: 3, program, properties, propertiesOf } as const
    const group = await ServerGroup.start(options)
    await using _group = { [Symbol.asyncDispose]: () => group.remove() }
    const cluster = clientOf(group.nodes[0]!.ports.kafka)
    await using _cluster = { [Symbol.asyncDispose]: () => cluster.close() }
    await using client = await connect({ brokers: group.bootstrap, ...quiet })
    const { admin } = client
    await admin.createTopics(['claimed', 'timed', 'clock'], { partitions: 1, configs: SHORT })
    const allow = async (acl: string) => {
      const words = `acl allow ${acl} --everybody -b ${group.bootstrap}`.split(' ')
      const { code, output } = await runCommand(words)
      assert.equal(code, 0, output)
    }
    await allow('read write --topic claimed')
    await allow('write --topic timed')
    await allow('alter describe --cluster')
    const [claimed, timed] = [queue('claimed', string, client), queue('timed', string, client)]
    await assert.rejects(
      claimed.work({}, () => {}),
      /the settings of topic claimed cannot be read; grant DescribeConfigs/,
    )
    await allow('describe-configs --topic claimed')
    const worker = await claimed.work({}, () => Promise.reject(new Reject('no')))
    await client.send(texts('claimed'), { value: 'failed' })
    await claimed.drained()
    await worker.close()
    await client.send(texts('claimed'), { value: 'waiting' })
    const operation = { ...BLANK, kind: ADD, id: 'a', delayMs: 3_600_000, value: Buffer.of(1) }
    await performAll(remoteRequests(cluster), 'timed', [{ operation, mayExist: false }])

    const startOf = async (name: string) => (await admin.listOffsets(name))[0]!.earliest
    const expectKept = async (failed: number) => {
      for (let round = 0; round < 2; round++) {
        const { offset } = await client.send(texts('clock'), { value: 'tick' })
        await until('retention has run', async () => (await startOf('clock')) > offset, WAIT)
      }
      assert.deepEqual(await claimed.counts(), { waiting: 1, delayed: 0, running: 0, failed })
      assert.equal((await timed.counts()).delayed, 1)
    }
    const previous = await orSkip(this, prepareRelease(PREVIOUS_RELEASE.commit))
    const roll = async (next: string | undefined, failed: number) => {
      for (const node of group.nodes) {
        await node.stop()
        node.options.program = next
        await node.start()
        await waitUntilInSync(cluster, null, WAIT.timeoutMs)
        await expectKept(failed)
      }
    }
    const letters = { topic: 'dlq.claimed' }
    await group.stop()
    for (const node of group.nodes) node.options.program = undefined
    await group.start()
    await waitUntilInSync(cluster, null, WAIT.timeoutMs)
    await expectKept(1)
    await admin.alterConfigs(letters, SHORT)
    await expectKept(1)
    await assert.rejects(timed.add('new'), /queue\.enable=true/)
    await roll(previous, 1)
    await roll(undefined, 1)

    await admin.alterConfigs(letters, SHORT)
    await claimed.add('new')
    assert.equal((await claimed.replay({ allowUnverified: true })).replayed, 1)
    const runs: string[] = []
    await claimed.work({}, (job) => runs.push(job))
    await claimed.drained()
    assert.deepEqual(runs, ['waiting', 'new', 'failed'])
    await until('the letter is deleted', async () => (await startOf(letters.topic)) === 1, WAIT)
  })

  it('cancels only delayed jobs, and has no outcomes, until it is finalized', async function () {
    this.timeout('10m')
    const program = await orSkip(this, prepareRelease(PREVIOUS_RELEASE.commit))
    const options = { peer: 'odradek', count: 1, program, properties: QUICK_SETTINGS } as const
    const group = await ServerGroup.start(options)
    await using _group = { [Symbol.asyncDispose]: () => group.remove() }
    const connection = { brokers: group.bootstrap, ...quiet }
    await using jobs = queue('hooks', string, connection)
    await using answers = queue('answers', string, { ...connection, result: string })
    await jobs.add('old', { id: 'old' })
    for (const next of [undefined, program, undefined]) {
      await group.stop()
      group.nodes[0]!.options.program = next
      await group.start()
      await jobs.add('later', { id: 'later', delay: '1h' })
      assert.deepEqual([await jobs.cancel('later'), await jobs.cancel('later')], ['removed', false])
      const rejection = { code: 'unsupported', message: /cluster finalize/ }
      await assert.rejects(jobs.cancel('old'), rejection)
      await assert.rejects(jobs.cancel({ key: 'a' }), rejection)
      await assert.rejects(answers.add('question'), rejection)
      await assert.rejects(
        answers.work({}, () => ''),
        rejection,
      )
    }
    const { code, output } = await runCommand(['cluster', 'finalize', '-b', group.bootstrap])
    assert.equal(code, 0, output)
    assert.equal(await jobs.cancel('old'), 'removed')
    await answers.work({}, (question) => `${question}!`)
    const outcome = await answers.outcome((await answers.add('yes')).id)
    assert.deepEqual(outcome, { status: 'completed', result: 'yes!' })
  })

  it('finalizes a cluster of the previous release, and rolls keyed jobs back', async function () {
    this.timeout('10m')
    const program = await orSkip(this, prepareRelease(RELEASE.commit))
    const previous = await orSkip(this, prepareRelease(PREVIOUS_RELEASE.commit))
    const group = await ServerGroup.start({
      peer: 'odradek',
      count: 1,
      program,
      properties: QUICK_SETTINGS,
    })
    await using _group = { [Symbol.asyncDispose]: () => group.remove() }
    await using jobs = queue('hooks', string, { brokers: group.bootstrap, partitions: 1, ...quiet })
    const runs: string[] = []
    let count = 0
    /** The jobs of one key wait, between the finished ones of another. */
    const runOthers = async () => {
      const add = (at: number) => jobs.add(`${count++}`, { key: at % 2 === 0 ? 'down' : 'up' })
      await Promise.all(Array.from({ length: 200 }, (_, at) => add(at)))
      await using _worker = await jobs.work({ ordering: 'key' }, (job, { key }) => {
        if (key === 'down') throw new RetryAfter(200)
        runs.push(job)
      })
      await until('the other key is done', () => runs.length >= count / 2, WAIT)
    }
    const restartWith = async (next: string | undefined) => {
      await group.stop()
      group.nodes[0]!.options.program = next
      await group.start()
    }
    const cluster = clientOf(group.nodes[0]!.ports.kafka)
    await using _cluster = { [Symbol.asyncDispose]: () => cluster.close() }
    const level = () => featureLevelOf(cluster, 'odradek.version')
    await runOthers()
    await restartWith(previous)
    await runOthers()
    assert.equal(await level(), 5)
    for (const next of [undefined, previous, undefined]) {
      await restartWith(next)
      await runOthers()
      assert.equal(await level(), 6)
    }
    await jobs.work({ concurrencyPerKey: 2 }, (job) => runs.push(job))
    await jobs.drained()
    const all = Array.from({ length: count }, (_, at) => `${at}`)
    assert.deepEqual(
      runs,
      [1, 0].flatMap((odd) => all.filter((job) => Number(job) % 2 === odd)),
    )
  })
})
