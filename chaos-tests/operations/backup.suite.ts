/**
 * Backs up three real nodes while a stream application runs, deletes every disk, and restores. The
 * store is SeaweedFS if that is installed, and otherwise a directory.
 */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../base/testing/free-ports.ts'
import { printUnchecked } from '../../base/testing/unchecked.ts'
import { until } from '../../base/testing/until.ts'
import { localStoreSettings } from '../../kafka/config/object-store.ts'
import {
  type Client,
  connect,
  json,
  string,
  type Topic,
  topic,
} from '../../libraries/client/client.ts'
import { queue } from '../../libraries/queue/queue.ts'
import { app } from '../../libraries/streams/app.ts'
import { certifiedLinks } from '../../proto/testing/certificates.ts'
import { runCommand } from '../../tools/rig/command.ts'
import { sleep, temporaryDirectory } from '../../tools/rig/processes.ts'
import {
  CREDENTIAL_VARIABLES,
  findWeed,
  S3Server,
  storeSettings,
} from '../../tools/rig/s3-server.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'

const textTopic = (name: string) => topic(name, { key: string, value: string })
const [ledger, history, prices] = [textTopic('ledger'), textTopic('history'), textTopic('prices')]
const numbers = textTopic('numbers')
const counts = topic('counts', { key: string, value: json<number>() })
const SCHEMA = '{"type":"record","name":"Order","fields":[{"name":"amount","type":"int"}]}'
const ALICE = { user: 'alice', password: 'of-alice' }
const headers = {
  authorization: `Basic ${btoa('admin:of-admin')}`,
  'content-type': 'application/json',
}
const get = async (url: string) => (await fetch(url, { headers })).json()
const quiet = { log: () => {}, handleSignals: false }

const counter = app('counter', (t) => {
  t.each('count', numbers, { state: json<number>() }, (_value, { key, state, send }) => {
    state.set((state.get() ?? 0) + 1)
    send(counts, key, state.get()!)
  })
})

describe('chaos-tests/operations: backup and restore', function () {
  this.timeout(600_000)
  this.bail(true)
  const directory = temporaryDirectory('backup')
  let s3: S3Server | undefined
  let group: ServerGroup
  let client: Client
  let saslPorts: number[]
  let registryUrl: string
  let saved: Awaited<ReturnType<typeof snapshot>>

  const odradek = async (command: string, code = 0) => {
    const ended = await runCommand([...command.split(' '), '-b', group.bootstrap])
    assert.equal(ended.code, code, ended.output)
    return ended.output
  }
  const connected = () => connect({ brokers: group.bootstrap, ...quiet })
  const mails = () => queue('mails', string, { brokers: group.bootstrap, ...quiet })
  const startCounter = () =>
    counter.start({ brokers: group.bootstrap, commitEvery: '20ms', ...quiet })

  async function read<V>(one: Topic<string, V>) {
    const records: { partition: number; offset: number; key: unknown; value: unknown }[] = []
    for await (const { partition, offset, key, value } of client.read(one, { until: 'latest' })) {
      records.push({ partition, offset: Number(offset), key, value })
    }
    return records.sort((a, b) => a.partition - b.partition || a.offset - b.offset)
  }

  async function nodesReporting(series: RegExp) {
    const scrape = async (port: number) =>
      (await fetch(`http://127.0.0.1:${port}/metrics`, { headers })).text()
    const pages = await Promise.all(group.nodes.map(({ ports }) => scrape(ports.http)))
    return group.nodes.filter((_, at) => series.test(pages[at]!))
  }

  async function snapshot() {
    const { admin } = client
    const table = new Map((await read(prices)).map(({ key, value }) => [key, value]))
    const offsets = await admin.listGroupOffsets('billing')
    return {
      ledger: await read(ledger),
      history: await read(history),
      prices: [...table].filter(([, value]) => value !== null).sort(),
      offsets: offsets.map(({ partition, offset }) => [partition, offset]).sort(),
      retentionMs: (await admin.describeConfigs({ topic: 'ledger' }))['retention.ms'],
      acls: await admin.listAcls(),
      quotas: await admin.listQuotas(),
      users: await admin.listUsers(),
      schema: await get(`${registryUrl}/subjects/orders-value/versions/1`),
    }
  }

  before(async () => {
    const keyFile = join(directory, 'secrets.key')
    writeFileSync(keyFile, randomBytes(32).toString('base64'), { mode: 0o600 })
    s3 = findWeed() === undefined ? undefined : await S3Server.start()
    if (s3 === undefined) printUnchecked('backups to S3: SeaweedFS is not installed')
    const properties = {
      ...(s3 === undefined ? localStoreSettings(directory) : storeSettings(s3.endpoint)),
      'secrets.key.file': keyFile,
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': 'User:ANONYMOUS;User:admin',
      'sasl.first.users': 'SCRAM-SHA-512=[name=admin,password=of-admin]',
      'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
      'num.partitions': '2',
      'offsets.topic.num.partitions': '3',
      'transaction.state.log.num.partitions': '3',
      'share.coordinator.state.topic.num.partitions': '3',
      'log.cleaner.backoff.ms': '500',
    }
    const environment = CREDENTIAL_VARIABLES
    group = await ServerGroup.prepare({ peer: 'odradek', count: 3, properties, environment })
    const [registryPort, ...others] = await freePorts(4)
    saslPorts = others
    registryUrl = `http://127.0.0.1:${registryPort}`
    const linksOf = certifiedLinks()
    for (const [at, { ports, options }] of group.nodes.entries()) {
      const sasl = `SASL_PLAINTEXT://127.0.0.1:${saslPorts[at]}`
      const advertised = `PLAINTEXT://127.0.0.1:${ports.kafka},${sasl}`
      Object.assign(options.properties!, linksOf(at + 1), {
        listeners: `${advertised},CONTROLLER://127.0.0.1:${ports.controller}`,
        'advertised.listeners': advertised,
        ...(at === 0 && { 'schema.registry.address': `127.0.0.1:${registryPort}` }),
      })
    }
    await group.start()
    client = await connected()
  })

  after(async () => {
    await client?.close()
    await group?.remove()
    await s3?.remove()
    rmSync(directory, { recursive: true })
  })

  it('fills the cluster', async () => {
    const { admin } = client
    const tiered = { 'remote.storage.enable': 'true', 'local.retention.ms': '1000' }
    const compacted = { 'cleanup.policy': 'compact', 'segment.ms': '500' }
    await admin.createTopics([ledger], { configs: { 'retention.ms': '999999999' } })
    await admin.createTopics([history], { configs: tiered })
    await admin.createTopics([prices], { configs: compacted })
    await admin.createTopics([numbers, counts])
    const producer = client.transactional('writer')
    for (let round = 0; round < 6; round++) {
      const records = Array.from({ length: 300 }, (_, at) => ({
        key: `k${at % 20}`,
        value: `${round} ${at} `.repeat(200),
      }))
      const ended = producer.transaction(async (transaction) => {
        for (const one of [ledger, history, prices]) await transaction.send(one, records)
        if (round % 3 === 1) throw new Error('abort')
      })
      await (round % 3 === 1 ? assert.rejects(ended, /abort/) : ended)
      await sleep(300) // The segments become old enough to roll.
    }
    await client.send(prices, { key: 'k3', value: null as never })
    await admin.resetOffsets('billing', { topic: ledger, to: 100 })
    await admin.setPassword(ALICE.user, ALICE.password)
    const acl = { principal: 'User:alice', operation: 'write', resource: 'topic' } as const
    await admin.createAcls([{ ...acl, name: 'ledger' }])
    await admin.alterQuotas({ user: 'alice' }, { producer_byte_rate: 1_000_000 })
    const registered = await fetch(`${registryUrl}/subjects/orders-value/versions`, {
      method: 'POST',
      headers,
      body: JSON.stringify({ schema: SCHEMA }),
    })
    assert.equal(registered.status, 200, await registered.text())
    const jobs = mails()
    const done: string[] = []
    await jobs.add('done')
    const worker = await jobs.work({}, async (job) => void done.push(job))
    await until('the first job has run', () => done.length === 1)
    await worker.close()
    await jobs.add('waiting')
    await jobs.add('cancelled', { id: 'later', delay: '1d' })
    await jobs.add('delayed', { delay: '25s' })
    await jobs.close()
    saved = await snapshot()
    assert.equal(saved.ledger.length, 1200)
  })

  it('takes backups while an application runs and a transaction is open', async () => {
    // A partition that is compacted between two backups is uploaded again.
    await until('the prices are compacted', async () => (await read(prices)).length <= 21)
    const running = await startCounter()
    let isOver = false
    const feed = async () => {
      const records = Array.from({ length: 8 }, (_, key) => ({ key: `k${key}`, value: '' }))
      while (!isOver) await Promise.all([client.send(numbers, records), sleep(10)])
    }
    const feeding = feed()
    try {
      await until('the application counts', async () => (await read(counts)).length > 0)
      assert.match(await odradek('backup create'), /created backup/)
      const open = client.transactional('unfinished').transaction(async (transaction) => {
        await transaction.send(ledger, { key: 'open', value: 'never committed' })
        await transaction.send(history, { key: 'open', value: 'never committed' })
        const output = await odradek('backup create')
        assert.match(output, /transaction unfinished was still open in history-\d, ledger-\d/)
      })
      await open
    } finally {
      isOver = true
      await feeding
      await running.close()
    }
    const [newest, first] = (await client.admin.listBackups()).backups
    const isIncremental = newest!.uploadedBytes < first!.uploadedBytes / 4
    assert.ok(isIncremental, `the backup is incremental: ${JSON.stringify([first, newest])}`)
    assert.match(await odradek('backup verify'), /is intact/)
    assert.equal((await nodesReporting(/^odradek_backup_age_seconds/m)).length, 1)
    const listed = await get(
      `http://127.0.0.1:${group.nodes[0]!.ports.http}/api/v1/cluster/backups`,
    )
    assert.match(JSON.stringify(listed), new RegExp(newest!.id))
  })

  it('restores everything onto empty disks, although the controller is killed', async () => {
    await client.close()
    for (const node of group.nodes) await node.kill()
    for (const node of group.nodes) rmSync(node.dataDirectory, { recursive: true })
    await group.start()
    client = await connected()
    assert.match(await odradek('backup restore', 2), /1 ACL, 1 user, 1 quota; add --yes/)
    assert.match(
      await odradek('backup restore --topic ledger --dry-run'),
      /schemas are not restored/,
    )
    assert.deepEqual(await client.admin.listTopics(), [])
    const restored = odradek('backup restore --yes')
    await until('the restore has begun', async () => (await client.admin.listTopics()).length > 0)
    const controller = (await nodesReporting(/^odradek_controller_active\S* 1$/m))[0]!
    await controller.kill()
    await controller.start()
    assert.match(await restored, /restored \d+ topics/)
    assert.deepEqual(await snapshot(), saved)
    assert.match(await odradek('backup restore'), /nothing is left/)
  })

  it('authenticates and authorizes the restored user', async () => {
    const alice = await connect({ brokers: `127.0.0.1:${saslPorts[0]}`, sasl: ALICE, ...quiet })
    try {
      await alice.send(ledger, { key: 'alice', value: 'new' })
      await assert.rejects(alice.send(prices, { key: 'alice', value: 'new' }), /authoriz/i)
      await assert.rejects(alice.admin.listBackups(), /authoriz/i)
      await assert.rejects(alice.admin.restoreBackup({ dryRun: true }), /authoriz/i)
    } finally {
      await alice.close()
    }
    assert.equal((await read(ledger)).length, saved.ledger.length + 1)
  })

  it('lets the application continue, and count every record exactly once', async () => {
    await client.send(numbers, { key: 'k0', value: '' })
    const { length } = await read(numbers)
    const running = await startCounter()
    try {
      await until('every number is counted', async () => (await read(counts)).length >= length)
    } finally {
      await running.close()
    }
    const results = await read(counts)
    assert.equal(results.length, length)
    const last = new Map<unknown, number>()
    for (const { key, value } of results) {
      assert.equal(value, (last.get(key) ?? 0) + 1)
      last.set(key, value as number)
    }
  })

  it('lets the queue continue with its waiting and delayed jobs', async () => {
    const jobs = mails()
    const done: string[] = []
    try {
      assert.equal(await jobs.cancel('later'), 'removed')
      await jobs.work({}, async (job) => void done.push(job))
      await until('the jobs have run', () => done.length >= 2)
      await sleep(1000) // No other job may run.
      assert.deepEqual(done.sort(), ['delayed', 'waiting'])
    } finally {
      await jobs.close()
    }
  })

  it('restores a deleted topic with its settings and group offsets', async () => {
    await odradek('backup create')
    const before = await snapshot()
    await client.admin.deleteTopics([ledger])
    await odradek('backup restore --topic missing --yes', 4)
    await odradek('backup restore --topic history --topic ledger --yes', 1)
    await odradek('backup restore --topic ledger --yes')
    assert.deepEqual(await snapshot(), before)
  })
})
