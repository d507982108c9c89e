/** Applies the manual's cluster file, and runs each library with exactly its grant. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { freeDevPort } from '../../cli/dev/testing/free-port.ts'
import { type Client, connect, json, string, topic } from '../../libraries/client/client.ts'
import { queue } from '../../libraries/queue/queue.ts'
import { app } from '../../libraries/streams/app.ts'
import { startCluster, type TestCluster } from '../../testing/cluster.ts'
import { prepareServer } from '../../tools/rig/processes.ts'

const PAGE = join(import.meta.dirname, '../../docs/operate/cluster-file.md')
const FILE = /```yaml\n([^`]+)```/.exec(readFileSync(PAGE, 'utf8'))![1]!

describe('operations/apply', function () {
  this.timeout('3m')
  const quiet = { log() {}, handleSignals: false }
  const orders = topic('shop.orders', { key: string, value: string })
  const totals = topic('shop.totals', { key: string, value: json<number>() })
  let cwd: string
  let cluster: TestCluster
  let root: Client

  const odradek = (line: string) =>
    new Promise<{ code: number; out: string; err: string }>((resolve) => {
      const words = [PROGRAM, ...line.split(' ')]
      const env = { ...process.env, ODRADEK_COMMAND_CONFIG: 'admin.properties' }
      execFile(process.execPath, words, { cwd, env }, (error, out, err) =>
        resolve({ code: Number(error?.code ?? 0), out, err }),
      )
    })
  const apply = (text: string, flags: string) => {
    writeFileSync(join(cwd, 'cluster.yaml'), text)
    return odradek(`apply cluster.yaml ${flags}`)
  }
  const as = (user: string) => ({
    configFile: join(cwd, 'secrets/users', user, 'client.properties'),
    ...quiet,
  })

  before(async () => {
    cwd = mkdtempSync(join(tmpdir(), 'odradek-apply-'))
    const settings = { 'super.users': 'User:admin' }
    cluster = await startCluster({ nodes: 1, users: { admin: 'a' }, settings, tiered: true })
    root = await connect({ brokers: cluster.brokers, sasl: { user: 'admin', password: 'a' } })
    const lines = [
      `bootstrap.servers=${cluster.bootstrap}`,
      'security.protocol=SASL_PLAINTEXT',
      'sasl.mechanism=SCRAM-SHA-512',
      'sasl.jaas.config=ScramLoginModule required username="admin" password="a";',
    ]
    writeFileSync(join(cwd, 'admin.properties'), lines.join('\n'))
  })
  after(async () => {
    await root.close()
    await cluster.stop()
    rmSync(cwd, { recursive: true, force: true })
  })

  it('changes nothing if the cluster rejects a part, and nothing in a second run', async () => {
    const wrong = await apply(FILE.replace('cleanup.policy', 'cleanup.polcy'), '--yes')
    assert.match(wrong.err, /shop\.totals.*cleanup\.polcy/)
    const planned = await apply(FILE, '--dry-run')
    assert.deepEqual([planned.code, await root.admin.listTopics()], [8, []])
    const applied = await apply(FILE, '--yes')
    assert.deepEqual([applied.code, applied.out], [0, planned.out], applied.err)
    assert.equal((await apply(FILE, '--dry-run')).code, 0)
    assert.match((await odradek('apply --librdkafka ann')).out, /^sasl\.username=ann$/m)
  })

  it('lets each library work without a denied request', async () => {
    await using checkout = await connect(as('checkout'))
    await checkout.send(orders, { key: 'a', value: 'tea' })
    await using added = queue('shop.mails', string, { ...as('checkout'), result: string })
    const { id } = await added.add('good')
    await added.add('bad')
    const done: unknown[] = []
    await using mails = queue('shop.mails', string, { ...as('mailer'), result: string })
    await mails.work({ attempts: 1 }, (mail) => {
      if (mail === 'bad') throw new Error('bounced')
      done.push(mail)
      return 'sent'
    })
    for (const one of [added, mails]) {
      assert.deepEqual(await one.outcome(id), { status: 'completed', result: 'sent' })
    }
    await using billing = await connect(as('billing'))
    await billing.consume(orders, { group: 'billing' }, ({ value }) => void done.push(value))
    const sums = app('shop.sums', (t) => t.stream(orders).count('counts').updates().to(totals))
    await using _ = await sums.start({ ...as('billing'), state: join(cwd, 'state') })
    await using ann = await connect(as('ann'))
    const table = await ann.table(totals)
    await until('every program has run', () => done.length === 2 && table.get('a') === 1)
    await until('the failed job is a dead letter', async () => {
      return (await root.admin.listOffsets('shop.mails.dlq')).some(({ latest }) => latest > 0)
    })
    await added.add('later', { id: 'one', delay: '1h' })
    await added.cancel('one')
    await added.cancel({ key: 'none' })
    for await (const _ of ann.read(orders, { until: 'latest' }));
    const more = `users:
      viewer: { grants: [inspect: shop.mails] }
      operator: { grants: [operate: shop.mails] }
      writer: { grants: [{ produce: shop.orders, transactions: [sales] }] }`
    assert.equal((await apply(more, '--yes')).code, 0)
    await using writer = await connect(as('writer'))
    await writer
      .transactional('sales')
      .transaction((one) => one.send(orders, { key: 'b', value: 'tea' }))
    await using viewer = queue('shop.mails', string, as('viewer'))
    assert.equal((await viewer.counts()).failed, 1)
    assert.equal((await viewer.deadLetters()).length, 1)
    await using operator = queue('shop.mails', string, as('operator'))
    await operator.pause()
    assert.equal((await operator.replay()).replayed, 1)
    await operator.resume()
    const denials = () => cluster.nodes[0]!.log().filter((line) => line.includes('access_denied'))
    assert.deepEqual(denials(), [])
    await assert.rejects(ann.send(orders, { key: 'a', value: 'x' }), /AUTHORIZATION/)
    assert.equal(denials().length, 1)
  })

  it('moves a replica to another log directory, and shows its tiers', async () => {
    const settings = { 'log.dirs': '/a,/b' }
    const topics = [{ name: 'moved', partitions: 1, configs: { 'remote.storage.enable': true } }]
    await using nodes = await startCluster({ nodes: 1, settings, topics, tiered: true })
    const run = (line: string) =>
      promisify(execFile)(process.execPath, [PROGRAM, ...line.split(' '), '-b', nodes.bootstrap])
    const move = (path: string) => run(`partition move moved:0 1 --log-dir ${path} --wait`)
    await assert.rejects(move('/c'), { stderr: /has \/a, \/b/ })
    await move('/a')
    assert.match((await move('/b')).stderr, /from \/a to \/b.*is in \/b/s)
    const described = await run('topic describe moved')
    assert.match(described.stdout, /FIRST LOCAL +LAST TIERED\n0 +1 +1 +1 +0 +-\n/)
  })

  it('gives a test cluster the file, and enforces its grants', async () => {
    const file = join(cwd, 'three.yaml')
    writeFileSync(file, FILE.replace('{ partitions: 6 }', '{ partitions: 6, replicas: 3 }'))
    await using nodes = await startCluster({ nodes: 2, file, users: { ann: 'own', root: 'r' } })
    const login = (user: string, password = user) =>
      connect({ brokers: nodes.brokers, sasl: { user, password }, ...quiet })
    await using checkout = await login('checkout')
    await checkout.send(orders, { key: 'a', value: 'tea' })
    await assert.rejects(checkout.admin.createTopics(['other']), /AUTHORIZATION/)
    await using ann = await login('ann', 'own')
    assert.equal((await ann.admin.describeTopic(orders)).partitions.length, 6)
    await assert.rejects(ann.send(orders, { key: 'a', value: 'x' }), /AUTHORIZATION/)
    await using admin = await login('root', 'r')
    await admin.admin.createTopics(['other'])
    writeFileSync(file, FILE.replace('cleanup.policy', 'cleanup.polcy'))
    await assert.rejects(startCluster({ nodes: 1, file }), /three\.yaml.*cleanup\.polcy/)
  })

  it('gives a development cluster the file, and a user of that finds the registry', async () => {
    writeFileSync(join(cwd, 'dev.yaml'), FILE)
    const dev = `dev --nodes 1 --secure --port ${await freeDevPort(1)} --file dev.yaml --`
    writeFileSync(join(cwd, 'order.avsc'), '"string"')
    // The registry is on none of the default ports, and the user has no ACL on the cluster.
    const command = [
      ...['env', '-u', 'SCHEMA_REGISTRY_URL', process.execPath, PROGRAM],
      ...['schema', 'register', 'shop.orders-value', 'order.avsc'],
      ...['--command-config', '.odradek/security/users/checkout/client.properties'],
    ]
    const words = [PROGRAM, ...dev.split(' '), ...command]
    const { stdout } = await promisify(execFile)(process.execPath, words, { cwd })
    assert.match(stdout, /^[^\n]*is registered[^\n]*\n$/)
  })

  it('does not pass a health check that the user may not make', async () => {
    const users = `users:
      guest: {}
      monitor: { grants: [{ allow: [describe], resource: cluster }] }`
    assert.equal((await apply(users, '--yes')).code, 0)
    const health = (user: string) =>
      odradek(`cluster health --exit-when-healthy --command-config ${as(user).configFile}`)
    const { code, err } = await health('guest')
    assert.equal(code, 6)
    assert.match(err, /Describe on the cluster/)
    assert.equal((await health('monitor')).code, 0)
  })

  it('exports a file that changes nothing', async () => {
    const { out } = await odradek('apply --export')
    const again = await apply(out, '--dry-run --prune')
    assert.deepEqual([again.code, again.out], [0, ''], again.err)
  })

  it('needs a confirmation of its own to delete records, and removes a grant', async () => {
    const shorter = FILE.replace('{ partitions: 6 }', '{ settings: { retention.ms: 1 } }')
    const plain = FILE.replace('queues:\n', '').replace(
      '{ partitions: 3 }',
      '{ settings: { queue.retention.hold.bytes: 0 } }',
    )
    for (const text of [shorter, plain, FILE.replace('30d', '1d')]) {
      assert.match((await apply(text, '--yes')).err, /add --allow-deletion/)
    }
    const { code, out } = await apply(FILE.replace('roles: [analysts]', 'roles: []'), '--yes')
    assert.deepEqual([code, out], [0, '- User:ann: allow all on user Role:analysts\n'])
  })

  it('needs that confirmation to end tiering, or to compact sooner', async () => {
    const armed = { 'remote.log.delete.on.disable': true }
    const compact = { 'cleanup.policy': 'compact' }
    const textOf = (...all: object[]) =>
      JSON.stringify({ topics: { ...all.map((settings) => ({ settings })) } })
    const [lag, tombstones] = ['min.compaction.lag.ms', 'delete.retention.ms']
    const before = textOf(
      { ...armed, 'remote.storage.enable': true },
      { ...compact, [lag]: '30d' },
      compact,
      { ...compact, [lag]: '1d', [tombstones]: '1h' },
      { [lag]: '1d' },
    )
    assert.equal((await apply(before, '--yes')).code, 0)
    const after = textOf(
      armed,
      compact,
      { ...compact, [tombstones]: '1h' },
      { ...compact, [lag]: '2d' },
      {},
    )
    const { err } = await apply(after, '--yes')
    assert.deepEqual(err.match(/(?<=warning: topic )\d/g), ['0', '1', '2'], err)
    assert.match(err, /add --allow-deletion/)
    const lagOf = (value: string) => `cluster alter -c log.cleaner.${lag}=${value}`
    assert.equal((await odradek(lagOf('2'))).code, 0)
    assert.match((await odradek(lagOf('1'))).err, /add --yes/)
    assert.equal((await apply(FILE, '--yes --allow-deletion')).code, 0)
  })

  it('gives a topic its own retention before it shortens that of the cluster', async () => {
    const text = FILE.replace('30d', '29d').replace('compact }', 'compact, retention.ms: -1 }')
    const known = cluster.nodes[0]!.log().length
    assert.equal((await apply(text, '--yes --allow-deletion')).code, 0)
    const lines = cluster.nodes[0]!.log().slice(known)
    const changes = lines.filter((line) => line.includes('audit.change_requested'))
    assert.match(changes[0]!, /shop\.totals/)
    assert.match(changes[1]!, /log\.retention\.ms/)
  })

  it('protects the administrators, hidden topics and passwords of a second cluster', async () => {
    const users = ['admin', 'other'].map((name) => `SCRAM-SHA-512=[name=${name},password=a]`)
    const server = await prepareServer({ peer: 'odradek' })
    const { kafka, controller } = server.ports
    server.options.properties = {
      listeners: `SASL_PLAINTEXT://127.0.0.1:${kafka},CONTROLLER://127.0.0.1:${controller}`,
      'advertised.listeners': `SASL_PLAINTEXT://127.0.0.1:${kafka}`,
      'listener.security.protocol.map': 'SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT',
      'inter.broker.listener.name': 'SASL_PLAINTEXT',
      'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
      'sasl.first.users': users.join(),
    }
    try {
      await server.start()
      const there = `-b 127.0.0.1:${kafka} --yes`
      const before = readFileSync(as('ann').configFile, 'utf8')
      const text = `topics: { t: {} }
users: { ann: { grants: [{ allow: [all], resource: cluster }] } }`
      assert.match((await apply(text, there)).err, /another cluster.*--dir/)
      assert.equal(readFileSync(as('ann').configFile, 'utf8'), before)
      const pruned = await apply(text, `${there} --prune --dir second`)
      assert.deepEqual([pruned.code, pruned.out.match(/^-.*/gm)], [0, null], pruned.err)
      const asAnn = `${there} --command-config second/ann/client.properties`
      assert.match((await apply('settings: { log.retention.ms: 1h }', asAnn)).err, /--allow-del/)
    } finally {
      await server.remove()
    }
  })

  it('changes a setting of the cluster, and empties a topic', async () => {
    assert.match((await odradek('cluster alter -c log.retention.ms=1d')).err, /add --yes/)
    assert.equal((await odradek('cluster alter -c log.retention.ms=60d')).code, 0)
    assert.match((await odradek('cluster settings')).out, /log\.retention\.ms +5184000000/)
    assert.match((await odradek('topic truncate shop.orders --yes')).err, /up to \d records/)
    await odradek('cluster alter --client-metrics all -c metrics=* interval.ms=30000')
    assert.match(
      (await odradek('cluster settings --client-metrics all')).out,
      /interval\.ms +30000/,
    )
    const offsets = await root.admin.listOffsets(orders)
    assert.ok(offsets.every(({ earliest, latest }) => earliest === latest))
  })
})
