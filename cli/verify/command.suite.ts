/** Runs `odradek cluster verify` as a process, against clusters with and without faults. */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { realRandom } from '../../base/real/random.ts'
import { PROGRAM } from '../../base/testing/program.ts'
import { deleteRecords } from '../../base/wire/messages/21-delete-records.ts'
import { VERIFY_PREFIX } from '../../base/wire/topic-names.ts'
import { adminOf } from '../../libraries/client/admin/admin.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { type ConsumedRecord, Fetcher } from '../../libraries/client/fetcher.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { startCluster, type TestCluster } from '../../testing/cluster.ts'
import { EXIT, withCluster } from '../client/session.ts'
import type { Report } from './report.ts'
import { Verification } from './verification.ts'

const REJECTS_TRANSACTIONS = { 'transaction.max.timeout.ms': 1 }

function withClient<T>({ bootstrap }: TestCluster, work: (client: Cluster) => Promise<T>) {
  return withCluster({ bootstrap, output: 'text', timeout: '30000' }, work)
}

function start({ bootstrap }: TestCluster, options: string) {
  const words = `cluster verify -b ${bootstrap} ${options}`.split(' ')
  return spawn(process.execPath, [PROGRAM, ...words])
}

function assertCleanedUp(nodes: TestCluster): Promise<void> {
  return withClient(nodes, async (client) => {
    const admin = adminOf(client, realRandom)
    assert.deepEqual([await admin.listTopics(), await admin.listGroups()], [[], []])
  })
}

/** With `meanwhile`, the command keeps going until that has finished, and is then interrupted. */
async function verify(nodes: TestCluster, meanwhile?: (client: Cluster) => Promise<void>) {
  const child = start(nodes, `-o json --timeout 20s${meanwhile ? ' --for 5m' : ''}`)
  const ended = Promise.all([text(child.stdout), once(child, 'exit')])
  if (meanwhile !== undefined) {
    await Promise.race([once(child.stderr, 'data'), ended])
    await withClient(nodes, meanwhile).finally(() => child.kill('SIGINT'))
  }
  const [output] = await ended
  return { exitCode: child.exitCode, ...(JSON.parse(output) as Report) }
}

/** Waits for the next numbered record in the first partition of the command's topic. */
async function nextRecord(client: Cluster): Promise<ConsumedRecord> {
  const [topic] = await adminOf(client, realRandom).listTopics()
  const fetcher = new Fetcher(client, { startAt: 'latest' })
  await fetcher.assign([{ topic: topic!, partition: 0 }])
  for (;;) {
    const record = (await fetcher.poll()).find(({ headers }) => headers.length > 0)
    if (record !== undefined) return record
  }
}

describe('cli/verify: the command', () => {
  it('uses each node, survives a kill, cleans up, and then names the dead node', async () => {
    await using nodes = await startCluster({ nodes: 3 })
    const first = await verify(nodes, async (client) => {
      await nextRecord(client)
      await nodes.nodes[1]!.kill()
      await nextRecord(client)
    })
    assert.deepEqual([first.exitCode, first.problems], [EXIT.ok, []])
    assert.deepEqual(
      first.nodes.map(({ coordinators }) => coordinators),
      [1, 2, 3].map((id) => ({ commit: id, transaction: id })),
    )
    assert.ok(first.traffic!.acknowledged > 0 && first.traffic!.longestPausesMs.write > 0)
    const second = await verify(nodes)
    assert.equal(second.exitCode, EXIT.unhealthy)
    assert.deepEqual(
      second.problems.map(({ node, step }) => [node, step]),
      [[2, 'connect']],
    )
    await assertCleanedUp(nodes)
  })

  it('passes and cleans up if its first node goes silent without closing connections', async () => {
    await using nodes = await startCluster({ nodes: 3 })
    const child = start(nodes, '-o json --timeout 10s --for 3s')
    child.stderr.once('data', () => nodes.nodes[0]!.pause())
    const report = JSON.parse(await text(child.stdout)) as Report
    assert.deepEqual([report.verdict, report.problems, report.leftovers], ['passed', [], []])
  })

  for (const signal of ['SIGINT', 'SIGHUP'] as const) {
    it(`cleans up after a ${signal} that has also ended the reader of its output`, async () => {
      await using nodes = await startCluster({ nodes: 1 })
      const child = start(nodes, '--timeout 20s --for 5m')
      await once(child.stderr, 'data')
      child.stdout.destroy()
      child.stderr.destroy()
      child.kill(signal)
      await once(child, 'exit')
      await assertCleanedUp(nodes)
    })
  }

  it('keeps the exit code of a failure if the reader of its output has gone', async () => {
    await using nodes = await startCluster({ nodes: 1, settings: REJECTS_TRANSACTIONS })
    const child = start(nodes, '--timeout 20s')
    child.stdout.destroy()
    assert.deepEqual(await once(child, 'exit'), [EXIT.unhealthy, null])
  })

  it('reports that it has skipped --for after a failed step', async () => {
    await using nodes = await startCluster({ nodes: 1, settings: REJECTS_TRANSACTIONS })
    assert.match(await text(start(nodes, '--timeout 20s --for 5m').stderr), /--for was skipped/)
  })

  it('passes with a low limit on transactions, over several periods', async () => {
    const settings = { 'transaction.max.timeout.ms': 30_000 }
    await using nodes = await startCluster({ nodes: 3, settings })
    await withClient(nodes, async (client) => {
      const { signal } = new AbortController()
      const options = { name: 'check', durationMs: 3000, periodMs: 1000, signal }
      const report = await new Verification(client, options).run()
      assert.deepEqual([report.verdict, report.problems], ['passed', []])
      assert.ok(report.traffic!.durationMs >= 3000)
    })
  })

  it('blames the coordinator, and not the nodes that use it', async () => {
    const settings = { ...REJECTS_TRANSACTIONS, 'transaction.state.log.num.partitions': 1 }
    await using nodes = await startCluster({ nodes: 3, settings })
    const report = await verify(nodes)
    const blamed = new Set(report.problems.map(({ node }) => node))
    assert.deepEqual([...blamed], [report.nodes[0]!.coordinators.transaction])
  })

  it('fails if records disappear or appear twice', async () => {
    await using nodes = await startCluster({ nodes: 1 })
    const { exitCode, traffic } = await verify(nodes, async (client) => {
      const { topic, offset } = await nextRecord(client)
      const { value, headers } = await nextRecord(client)
      const topics = [{ name: topic, partitions: [{ partitionIndex: 0, offset: offset + 1 }] }]
      await client.request(undefined, deleteRecords, { topics, timeoutMs: 20_000 })
      await new Producer(client).send(topic, [{ value, headers }])
    })
    assert.equal(exitCode, EXIT.unhealthy)
    assert.ok(traffic!.lost > 0)
    assert.equal(traffic!.duplicated, 1)
  })

  it('names each missing permission, and needs no other', async () => {
    const settings = {
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'allow.everyone.if.no.acl.found': 'true',
    }
    const needs = [
      ['create', 'topic'],
      ['write', 'topic'],
      ['read', 'topic'],
      ['delete', 'topic'],
      ['read', 'group'],
      ['delete', 'group'],
      ['write', 'transactionalId'],
    ] as const
    const principal = 'User:ANONYMOUS'
    const acls = needs.map(([operation, resource]) => {
      return { principal, operation, resource, name: VERIFY_PREFIX, pattern: 'prefixed' } as const
    })
    await using nodes = await startCluster({ nodes: 1, settings })
    await withClient(nodes, async (client) => {
      const admin = adminOf(client, realRandom)
      await admin.createAcls([
        ...acls,
        { principal, operation: 'alter', resource: 'cluster', name: 'kafka-cluster' },
      ])
      assert.equal((await verify(nodes)).exitCode, EXIT.ok)
      for (const acl of acls) {
        const denial = [{ ...acl, permission: 'deny' } as const]
        await admin.createAcls(denial)
        const { exitCode, verdict, problems } = await verify(nodes)
        assert.deepEqual([exitCode, verdict], [EXIT.denied, 'denied'])
        assert.match(
          problems[0]!.message,
          new RegExp(`${acl.operation} on ${acl.resource.slice(0, 5)}`, 'i'),
        )
        await admin.deleteAcls(denial)
      }
    })
  })
})
