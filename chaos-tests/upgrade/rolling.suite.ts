/** Upgrades and rolls back real processes one at a time, while clients keep working. */

import assert from 'node:assert/strict'
import { readFileSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import { freePorts } from '../../base/testing/free-ports.ts'
import { skip } from '../../base/testing/skip.ts'
import { shortOrLong } from '../../base/testing/test-run.ts'
import { until } from '../../base/testing/until.ts'
import { connect, json, string, topic } from '../../libraries/client/client.ts'
import { certifiedLinks } from '../../proto/testing/certificates.ts'
import { runCommand } from '../../tools/rig/command.ts'
import { JavaProgram } from '../../tools/rig/java-program.ts'
import { NumberedWriter } from '../../tools/rig/numbered-writer.ts'
import { prepareServer, sleep, temporaryDirectory } from '../../tools/rig/processes.ts'
import {
  PEER_RELEASES,
  PREVIOUS_RELEASE,
  RELEASES,
  type Release,
} from '../../tools/rig/releases.ts'
import { ServerGroup, waitUntilInSync } from '../../tools/rig/server-group.ts'
import { orSkip, prepareJava, prepareRelease, Unavailable } from '../../tools/rig/toolchains.ts'
import {
  contentsOf,
  expectFirstUser,
  fill,
  firstUserFor,
  runJobs,
  settingsFor,
} from './contents.ts'
import { MIGRATION_CASES, prepareMigrationNode } from './migrations/cases.ts'
import { clientOf, registryUrlOf, serviceSettings, switchesFor } from './node.ts'
import { expectRestore, expectServices, expectUploads, fillServices } from './services.ts'

const numbers = topic('numbers', { key: string, value: json<number>() })
const copies = topic('copies', { key: string, value: json<number>() })
const LIMIT_MS = 90_000
const PAUSE_MS = 10

/** Sends numbers, and copies them in transactions, until `check` is called. */
async function startTraffic(brokers: string) {
  const client = await connect({ brokers, handleSignals: false, log: () => {} })
  await client.admin.createTopics([numbers, copies], { partitions: 3 })
  const producer = client.transactional('copier')
  const copier = await client.consumeBatches(numbers, { group: 'copier' }, (batch) => {
    return producer.transaction(async (tx) => {
      await tx.send(
        copies,
        batch.records.map(({ key, value }) => ({ key, value })),
      )
      await tx.commitOffsets(batch)
    })
  })
  const seen: number[] = []
  const reader = await client.consume(copies, { group: 'reader' }, ({ value }) => seen.push(value!))
  const writer = new NumberedWriter(
    (value) => client.send(numbers, { key: `k${value % 9}`, value }),
    () => sleep(PAUSE_MS),
  )
  const failed = Promise.race([writer.done, copier.done, reader.done])
  failed.catch(() => {})
  return {
    async expectProgress() {
      const goal = writer.count + 20
      const isMet = () => seen.includes(goal)
      await Promise.race([failed, until('records flow', isMet, { timeoutMs: LIMIT_MS })])
    },
    async check() {
      await writer.stop()
      const { count } = writer
      await until('all are copied', () => new Set(seen).size === count, { timeoutMs: LIMIT_MS })
      const values = []
      for await (const { value } of client.read(copies, { until: 'latest' })) values.push(value!)
      assert.deepEqual(
        values.sort((a, b) => a - b),
        [...Array(count).keys()],
      )
    },
    [Symbol.asyncDispose]() {
      void writer.stop()
      return client.close()
    },
  }
}

/** Sends numbers, which the current Java client copies, committing its offsets in transactions. */
async function startJavaTraffic(brokers: string, classPath: string, directory: string) {
  const client = await connect({ brokers, handleSignals: false, log: () => {} })
  await client.admin.createTopics([numbers, copies], { partitions: 1 })
  const sizes = ['1', '1000000', '10']
  const copierArguments = [brokers, numbers.name, copies.name, ...sizes]
  const copier = new JavaProgram('copier', dirname(classPath), 'Copier', copierArguments, {
    directory,
  })
  copier.start()
  const seen: number[] = []
  await client.consume(copies, { group: 'reader' }, ({ value }) => seen.push(value!))
  const writer = new NumberedWriter(
    (value) => client.send(numbers, { key: 'k', value }),
    () => sleep(PAUSE_MS),
  )
  const untilCopied = async (count: number) => {
    await until('all are copied', () => seen.length >= count || !copier.isRunning, {
      timeoutMs: LIMIT_MS,
    })
    assert.ok(copier.isRunning, copier.output)
  }
  await untilCopied(20)
  return {
    expectProgress: () => untilCopied(writer.count + 20),
    async check() {
      await writer.stop()
      await untilCopied(writer.count)
      const values = []
      for await (const { value } of client.read(copies, { until: 'latest' })) values.push(value!)
      assert.deepEqual(values, [...Array(writer.count).keys()])
    },
    async [Symbol.asyncDispose]() {
      void writer.stop()
      await Promise.all([copier.end('SIGKILL'), client.close()])
    },
  }
}

async function untilInSync(group: ServerGroup): Promise<void> {
  const cluster = clientOf(group.nodes[0]!.ports.kafka)
  await waitUntilInSync(cluster, null, LIMIT_MS).finally(() => cluster.close())
}

describe('chaos-tests/upgrade: real processes', function () {
  this.timeout('15m')
  let group: ServerGroup | undefined
  let store: string | undefined
  afterEach(async () => {
    await group?.remove()
    if (store !== undefined) rmSync(store, { recursive: true, force: true })
  })

  const start = async (test: Mocha.Context, { commit, format }: Release) => {
    const program = await prepareRelease(commit).catch((error) => {
      return error instanceof Unavailable ? skip(test, error.message) : Promise.reject(error)
    })
    store = temporaryDirectory('store')
    const ports = await freePorts(3)
    const linksOf = certifiedLinks()
    const properties = { ...settingsFor(format), ...firstUserFor(format), ...switchesFor(format) }
    group = await ServerGroup.start({
      peer: 'odradek',
      count: 3,
      program,
      properties,
      propertiesOf: (at, own) => ({
        // The nodes of earlier formats cannot read these certificates.
        ...(format >= 3 && linksOf(at + 1)),
        ...serviceSettings(format, store!, { ...own, registry: ports[at]! }),
        'log.retention.check.interval.ms': '200',
      }),
    })
    const services = group.nodes.map((server, at) => ({
      server,
      registryUrl: registryUrlOf(ports[at]!),
    }))
    await fill(group.bootstrap, format)
    if (format >= 4) await fillServices(services[0]!)
    for (const { options } of group.nodes) {
      for (const name of ['sasl.first.users', 'http.login']) delete options.properties![name]
    }
    return { group, program, services, contents: await contentsOf(group.bootstrap, format) }
  }

  for (const release of PEER_RELEASES) {
    it(`upgrades from ${release.name}, rolls back, repeats and finalizes`, async function () {
      const { group, program, services, contents } = await start(this, release)
      const { bootstrap, nodes } = group
      await using traffic = await startTraffic(bootstrap)
      for (const [round, next] of [undefined, program, undefined].entries()) {
        for (const [at, node] of nodes.entries()) {
          // A rollback must also work after a crash.
          await (next === program && at === 1 ? node.kill() : node.stop())
          node.options.program = next
          await node.start()
          await untilInSync(group)
          await traffic.expectProgress()
          assert.deepEqual(await contentsOf(bootstrap, release.format), contents)
          const job = `${round} ${at}`
          assert.deepEqual(await runJobs(bootstrap, [job], ['waiting']), ['waiting', job])
          await expectUploads(services[at]!, `tiered-${round}-${at}`)
          await expectServices(services[at]!)
        }
      }
      const { code, output } = await runCommand(['cluster', 'finalize', '-b', bootstrap])
      assert.equal(code, 0, output)
      await traffic.expectProgress()
      assert.deepEqual(await runJobs(bootstrap, ['final'], ['waiting']), ['waiting', 'final'])
      await traffic.check()
      await expectRestore(services[0]!)
      await expectFirstUser(bootstrap, release.format)
    })
  }

  it('upgrades and rolls back while Java commits offsets in transactions', async function () {
    const classPath = await orSkip(this, prepareJava())
    const { group, program } = await start(this, PREVIOUS_RELEASE)
    await using traffic = await startJavaTraffic(group.bootstrap, classPath, store!)
    for (const next of [undefined, program]) {
      for (const node of group.nodes) {
        await node.stop()
        node.options.program = next
        await node.start()
        await untilInSync(group)
        await traffic.expectProgress()
      }
    }
    await traffic.check()
  })

  for (const migration of MIGRATION_CASES) {
    it(`rolls back after step ${migration.step} of the migration`, async function () {
      const program = await orSkip(this, prepareRelease(PREVIOUS_RELEASE.commit))
      const server = await prepareMigrationNode(migration)
      try {
        for (const next of [undefined, program]) {
          server.options.program = next
          await server.start()
          await until('the data is migrated', () => migration.isMigrated(server.ports.kafka))
          await server.kill()
        }
      } finally {
        await server.remove()
      }
    })
  }

  it('rejects a mirror of 0.2.0, which hides the end of its logs', async function () {
    const { commit } = RELEASES.find(({ name }) => name === '0.2.0')!
    const program = await orSkip(this, prepareRelease(commit))
    const source = await prepareServer({ peer: 'odradek', program })
    const target = await prepareServer({ peer: 'odradek' })
    try {
      await Promise.all([source.start(), target.start()])
      const words = ['mirror', 'create', source.bootstrap, '--yes', '-b', target.bootstrap]
      const { code, output } = await runCommand(words)
      assert.equal(code, 1, output)
      assert.match(output, /too old/)
    } finally {
      await Promise.all([source.remove(), target.remove()])
    }
  })

  // Each release takes minutes to build. `upgrade.slow.test.ts` opens the data of all of them.
  const older = RELEASES.filter((one) => !PEER_RELEASES.includes(one))
  const builtAnyway = older.filter(({ name }) => name === '0.2.0' || name === '0.7.0')
  for (const release of shortOrLong(builtAnyway, older)) {
    it(`reports a peer that runs ${release.name}`, async function () {
      const node = (await start(this, release)).group.nodes[0]!
      await node.stop()
      node.options.program = undefined
      // A node that its peers reject never becomes ready.
      node.start().catch(() => {})
      const advice = /upgrade the older node/
      await until('the node reports it', () => advice.test(readFileSync(node.logFile, 'utf8')), {
        timeoutMs: LIMIT_MS,
      })
    })

    it(`upgrades from ${release.name} with a full stop`, async function () {
      const { group, services, contents } = await start(this, release)
      await group.stop()
      for (const node of group.nodes) node.options.program = undefined
      await group.start()
      await untilInSync(group)
      assert.deepEqual(await contentsOf(group.bootstrap, release.format), contents)
      await expectFirstUser(group.bootstrap, release.format)
      if (release.format < 4) return
      await expectUploads(services[0]!, 'tiered-later')
      await expectServices(services[0]!)
      await expectRestore(services[0]!)
    })
  }
})
