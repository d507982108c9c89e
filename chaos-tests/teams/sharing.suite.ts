/** Two teams share a secured cluster: each can do its job, and team A changes nothing of team B. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { gunzipSync } from 'node:zlib'
import { until } from '../../base/testing/until.ts'
import { HttpClient } from '../../cli/client/http-client.ts'
import { silenceOutput } from '../../cli/testing/silence.ts'
import { CLUSTER_HEADER } from '../../http/api/common.ts'
import type { Acl } from '../../libraries/client/admin/types.ts'
import { bytes, type Client, string, topic } from '../../libraries/client/client.ts'
import { queue, Reject } from '../../libraries/queue/queue.ts'
import { app } from '../../libraries/streams/app.ts'
import { runCommand } from '../../tools/rig/command.ts'
import { sleep } from '../../tools/rig/processes.ts'
import { callsOf, commandsOf, counter, routesOf, textTopic, WRITTEN } from './actions.ts'
import { GuideCluster, PASSWORD, sharedRecipe } from './guide-cluster.ts'

let nodes: GuideCluster
let root: Client

/** A grant is `OPERATIONS RESOURCE NAME`, and a name that ends with `*` is a prefix. */
async function addUser(user: string, ...grants: string[]): Promise<Client> {
  await root.admin.setPassword(user, PASSWORD)
  const acls = grants.flatMap((grant) => {
    const [operations = '', resource, name = ''] = grant.split(' ')
    const pattern = name.endsWith('*') ? 'prefixed' : 'literal'
    const acl = { principal: `User:${user}`, resource, name: name.replace('*', ''), pattern }
    return operations.split(',').map((operation) => ({ ...acl, operation }) as Acl)
  })
  await root.admin.createAcls(acls)
  await nodes.untilApplied()
  return nodes.connect(user)
}

const owning = (name: string) =>
  ['topic', 'group', 'transactionalId'].map((type) => `all ${type} ${name}`)
const ofApp = (name: string) => [
  `read,write,delete,create topic ${name}-*`,
  `read,delete group ${name}`,
  `write transactionalId ${name}-*`,
]
const send = (name: string) => root.send(textTopic(name), { key: 'k', value: 'of-b', partition: 0 })
const startOf = async (name: string) => (await root.admin.listOffsets(name))[0]!.earliest

async function runApp(user: string, name: string): Promise<void> {
  await using running = await counter(name, 'clicks').start(nodes.optionsOf(user))
  for await (const _ of running.stores.counts.watch()) break
}

describe('teams/sharing', function () {
  this.timeout('10m')

  before(async () => {
    nodes = new GuideCluster(sharedRecipe())
    await nodes.start()
    root = await nodes.connect('admin')
    await root.admin.createTopics(['clicks'])
    await send('clicks')
    await using _ = await addUser('bob', ...owning('b.*'), ...ofApp('shop-eu'), 'read topic clicks')
    await runApp('bob', 'shop-eu')
  })
  after(async () => {
    await root?.close()
    await nodes[Symbol.asyncDispose]()
  })

  describe('team A changes nothing', isolationTests)
  describe('roles', roleTests)
  describe('prepared topics', preparedTopicTests)
  describe('streams reset', resetTests)
  describe('administration', administrationTests)
})

/** Returns the state of team B, apart from the records that team A may write. */
async function stateOfB(prefix: string, mayWrite: boolean) {
  const { admin } = root
  const isOfB = (name: string) =>
    name.startsWith('shop-eu') || (name.includes(prefix) && /(orders|mails|dlq)$/.test(name))
  const state: Record<string, unknown> = {
    acls: (await admin.listAcls()).map((one) => JSON.stringify(one)).sort(),
    quotas: await admin.listQuotas(),
  }
  const http = new HttpClient(nodes.clientFileOf('bob'))
  for (const path of [
    `subjects/${prefix}orders-value/versions`,
    `config/${prefix}orders-value`,
    `mode/${prefix}orders-value`,
    'config',
    'mode',
  ]) {
    state[path] = (await http.get(new URL(path, nodes.urlOf(8081)), 30_000)).body
  }
  for (const name of (await admin.listTopics()).filter(isOfB)) {
    const records = []
    for await (const { offset, value } of root.read(topic(name, { key: bytes, value: bytes }), {
      until: 'latest',
    })) {
      if (!mayWrite || String(value) !== WRITTEN) records.push([offset, value])
    }
    const { id, partitions } = await admin.describeTopic(name)
    state[name] = [id, partitions.length, records, await admin.describeConfigs({ topic: name })]
  }
  for (const group of ['shop-eu', `${prefix}orders`, `${prefix}mails`]) {
    state[`group ${group}`] = [
      await admin.listGroupOffsets(group),
      await admin.describeConfigs({ group }),
    ]
  }
  state['failed'] = await queue(`${prefix}mails`, string, root).deadLetters()
  return state
}

async function failOneJob(client: Client, name: string): Promise<void> {
  const jobs = queue(name, string, root)
  await using _ = await queue(name, string, client).work({}, () =>
    Promise.reject(new Reject('bad')),
  )
  await jobs.drained()
  await until('the job has failed', async () => (await jobs.counts()).failed === 1)
}

function isolationTests(): void {
  silenceOutput()

  for (const right of ['none', 'read', 'write']) {
    it(`with the right ${right}`, async () => {
      const [user, prefix] = [`a-${right}`, `b.${right}.`]
      const [orders, mails, shorter] = [`${prefix}orders`, `${prefix}mails`, `${prefix}order`]
      await using bob = await nodes.connect('bob')
      await bob.admin.createTopics([orders])
      await send(orders)
      await bob.admin.resetOffsets(orders, { to: 'latest', topic: orders })
      await nodes.admin(`schema register ${orders}-value ${nodes.write('b.avsc', '"string"')}`)
      await queue(mails, string, bob).add('bad')
      await failOneJob(bob, mails)
      const granted = right === 'none' ? [] : [`${right} topic ${prefix}*`]
      await using client = await addUser(
        user,
        ...owning('a.*'),
        ...owning(shorter),
        ...ofApp('shop'),
        'read topic clicks',
        ...granted,
      )
      await runApp(user, 'shop')
      const before = await stateOfB(prefix, right === 'write')

      const targets = [
        ...[orders, mails, shorter, 'shop'].map((name) => ({ nodes, user, name, group: name })),
        ...[orders, mails].map((name) => ({ nodes, user, name, group: `a.${name}.g` })),
      ]
      const actions = new Map([
        ...(await Promise.all(targets.map(commandsOf))).flat(),
        ...targets.flatMap(routesOf),
        ...targets.flatMap((target) => callsOf(target, client)),
      ])
      const faults: string[] = []
      for (const [label, run] of actions)
        await run().catch((error) => faults.push(`${label}: ${error}`))

      assert.deepEqual(await stateOfB(prefix, right === 'write'), before)
      assert.ok(!(await root.admin.listTopics()).some((name) => /^shop-(?!eu)/.test(name)))
      const { offset } = await send(orders)
      await bob.admin.alterConfigs({ topic: orders }, { 'retention.ms': 1000 })
      await until('retention deletes the records', async () => (await startOf(orders)) > offset)
      assert.equal((await queue(orders, string, root).counts()).delayed, 0)
      await bob.admin.createPartitions(orders, 2)
      await bob.admin.alterConfigs({ topic: orders }, { 'cleanup.policy': 'compact' })
      // A reader of a queue is one of its workers, whose ordering is protected.
      if (right !== 'read') await bob.admin.createPartitions(mails, 2)
      assert.deepEqual(faults, [])
    })
  }
}

const MARKED = { 'queue.enable': true }

function roleTests(): void {
  for (const creator of ['first', 'admin']) {
    it(`serves the six queue roles on a topic that ${creator} has created`, async () => {
      const name = `jobs-${creator}`
      const [topic, group, letters] = [`topic ${name}`, `group ${name}`, `topic ${name}.dlq`]
      const working = [
        `read ${topic}`,
        `read,describeConfigs ${group}`,
        `write,describeConfigs ${letters}`,
      ]
      const viewing = [
        `describe ${topic}`,
        `describe,describeConfigs ${group}`,
        `describe ${group}.replay.${name}`,
        `read ${letters}`,
      ]
      if (creator === 'admin') await root.admin.createTopics([name], { configs: MARKED })
      const creating = creator === 'first' ? [`create ${topic}`] : []
      await using first = await addUser(
        'first',
        ...working,
        ...creating,
        `create ${letters}`,
        `alterConfigs ${group}`,
      )
      await using adder = await addUser('adder', `write ${topic}`)
      await using worker = await addUser('worker', ...working)
      await using pauser = await addUser(
        'pauser',
        `describe ${topic}`,
        `describe,describeConfigs,alterConfigs ${group}`,
      )
      await using viewer = await addUser('viewer', ...viewing)
      await using _ = await addUser(
        'replayer',
        ...viewing,
        `read,write ${topic}`,
        `read ${group}.replay.${name}`,
      )
      await (await queue(name, string, first).work({}, () => {})).close()
      await queue(name, string, adder).add('bad', { id: 'one', delay: '1s' })
      await queue(name, string, pauser).pause()
      await queue(name, string, pauser).resume()
      for (const command of ['replay', 'discard']) {
        nodes.log = ''
        await failOneJob(worker, name)
        assert.doesNotMatch(nodes.log, /audit.access_denied.*User:worker.*alterConfigs/)
        assert.equal((await queue(name, string, viewer).counts()).failed, 1)
        nodes.log = ''
        assert.match((await nodes.run('replayer', `queue ${command} ${name}`)).output, /ed 1 dead/)
        assert.match(nodes.log, /audit.change_requested.*User:replayer.*\.replay\.jobs/)
      }
    })
  }

  it("keeps the jobs of a topic's owner, and counts them without a dead-letter topic", async () => {
    await using owner = await addUser('owner', ...owning('kept'))
    await root.admin.createTopics(['kept', 'expiring'], { configs: { 'retention.ms': 1000 } })
    const jobs = queue('kept', string, owner)
    const worker = await jobs.work({ deadLetter: false }, () => {})
    await send('kept')
    await jobs.drained()
    await worker.close()
    await send('kept')
    for (const end of [1, 2]) {
      await send('expiring')
      await until('retention has run', async () => (await startOf('expiring')) === end)
    }
    assert.deepEqual(await jobs.counts(), { waiting: 1, delayed: 0, running: 0, failed: 0 })
    await jobs.add('job')
    await until('the change is audited', () => /User:owner.*kept queue\.enable/.test(nodes.log))
  })

  it('resets no topic that is only named like an internal one', async () => {
    await root.admin.createTopics(['till-prices-changelog'])
    await send('till-prices-changelog')
    assert.match(
      (await nodes.run('admin', 'streams reset till --yes')).output,
      /no stored topology/,
    )
    await runApp('admin', 'till')
    const kept = (await nodes.admin('streams describe till')).match(/\S+(?= +keeps)/g)
    assert.deepEqual(kept, [
      'till-__offsets-changelog',
      'till-__topology-changelog',
      'till-counts-changelog',
    ])
    await nodes.admin('streams reset till --yes')
    const left = (await root.admin.listTopics()).filter((name) => name.startsWith('till-'))
    assert.deepEqual(left, ['till-prices-changelog'])
  })
}

/** Returns once retention has run twice on a second topic, `NAME-clock`. */
async function passRetention(name: string): Promise<void> {
  for (const topic of [name, `${name}-clock`]) {
    await root.admin.alterConfigs({ topic }, { 'retention.ms': 1000 })
  }
  for (const end of [1, 2]) {
    await send(`${name}-clock`)
    await until('retention has run', async () => (await startOf(`${name}-clock`)) === end)
  }
}

/** Expects a call to fail because its topic is no queue, and runs the command that it names. */
async function followAdvice(call: Promise<unknown>): Promise<void> {
  const command = /`odradek (.*queue\.enable=true)`/.exec(String(await call.catch(String)))?.[1]
  assert.ok(command !== undefined, 'the call names queue.enable')
  await nodes.admin(command)
  await nodes.untilApplied()
}

/** An administrator creates these topics, without any setting for queues. */
function preparedTopicTests(): void {
  for (const setup of ['default', 'second', 'advised', 'foreign']) {
    it(`keeps the jobs of the ${setup} group`, async () => {
      const name = `prepared-${setup}`
      const group = setup === 'default' ? name : `${name}-workers`
      await root.admin.createTopics([name, `${name}-clock`])
      const rights = `read,describeConfigs${setup === 'advised' ? '' : ',alterConfigs'}`
      await using _ = await addUser(name, `read,write topic ${name}`, `${rights} group ${group}`)
      await using jobs = queue(name, string, nodes.optionsOf(name))
      await using owned = queue(name, string, root)
      const work = () => jobs.work({ group, deadLetter: false }, () => {})
      if (setup === 'second') await owned.work({}, () => {})
      if (setup === 'advised') {
        const advice = String(await work().catch(String)).split('or set ')[1]!
        const settings = advice.split(', ').map((setting) => setting.split('='))
        await root.admin.alterConfigs({ group }, Object.fromEntries(settings))
        await nodes.untilApplied()
      }
      if (setup === 'foreign') await followAdvice(jobs.add('rejected'))
      if (setup === 'default') await followAdvice(work())
      const worker = await work()
      await jobs.add('finished')
      await owned.drained({ group })
      await worker.close()
      await jobs.add('unfinished')
      await passRetention(name)
      assert.equal((await owned.counts({ group })).waiting, 1)
    })
  }

  for (const setup of ['named', 'paused-default', 'paused-named', 'paused-shared']) {
    it(`protects the jobs and the ordering of a ${setup} group`, async () => {
      const name = `ordered-${setup}`
      const group = setup === 'paused-default' ? name : `${name}-workers`
      const options = { group, ordering: 'key', deadLetter: false } as const
      const configuring = `describe,describeConfigs,alterConfigs group ${group}`
      await root.admin.createTopics([name, `${name}-clock`])
      if (setup === 'paused-shared') {
        await (await queue(`${name}-first`, string, root).work(options, () => {})).close()
      }
      if (setup !== 'named') {
        await using pauser = await addUser(`${name}-pauser`, `describe topic ${name}`, configuring)
        await queue(name, string, pauser).pause({ group })
        await queue(name, string, pauser).resume({ group })
      }
      await using _ = await addUser(name, `read topic ${name}`, `read group ${group}`, configuring)
      await using jobs = queue(name, string, nodes.optionsOf(name))
      await followAdvice(jobs.work(options, () => {}))
      const worker = await jobs.work(options, () => {})
      await send(name)
      await queue(name, string, root).drained({ group })
      await worker.close()
      await send(name)
      await passRetention(name)
      assert.equal((await queue(name, string, root).counts({ group })).waiting, 1)
      await assert.rejects(root.admin.createPartitions(name, 2), /order/)
    })
  }

  for (const state of ['configured', 'paused', 'deleted']) {
    it(`keeps the jobs until a worker starts in the ${state} group`, async () => {
      const name = `unstarted-${state}`
      await root.admin.createTopics([name, `${name}-clock`])
      await using adder = await addUser(name, `write topic ${name}`)
      await using owned = queue(name, string, root)
      if (state === 'paused') await owned.pause()
      else await root.admin.alterConfigs({ group: name }, { 'share.topics': name })
      if (state === 'deleted') {
        await send(name)
        await using _ = await owned.work({}, () => {})
        await owned.drained()
      }
      await nodes.untilApplied()
      await queue(name, string, adder).add('unfinished')
      if (state === 'deleted') await nodes.admin(`group delete ${name} --yes`)
      await passRetention(name)
      assert.equal(await startOf(name), 0)
      await root.admin.deleteTopics([name])
      await root.admin.createTopics([name], { configs: { 'retention.ms': 1000 } })
      await send(name)
      await until('the hold ends with the topic', async () => (await startOf(name)) > 0)
    })
  }

  it("protects a writer's jobs in a restored copy, and from compaction", async () => {
    await root.admin.createTopics(['saved', 'copy-clock'])
    await (await queue('saved', string, root).work({}, () => {})).close()
    await using adder = await addUser('saver', 'write topic saved')
    await queue('saved', string, adder).add('later', { delay: '1h' })
    await queue('saved', string, adder).add('unfinished')
    await nodes.admin('backup create')
    await nodes.admin('backup restore --topic saved --as copy --yes')
    await passRetention('copy')
    const { waiting, delayed } = await queue('copy', string, root).counts()
    assert.deepEqual({ waiting, delayed }, { waiting: 1, delayed: 1 })
    const compacted = root.admin.alterConfigs({ topic: 'saved' }, { 'cleanup.policy': 'compact' })
    await assert.rejects(compacted, /cannot be compacted/)
  })

  it('restores the stored delayed jobs of a topic that is no queue', async () => {
    await queue('timed', string, root).add('later', { delay: '1h' })
    await root.admin.alterConfigs({ group: '__timers.timed' }, { 'share.topics': 'timed' })
    const unmarked = { 'queue.enable': null, 'queue.retention.hold.bytes': 0 }
    await root.admin.alterConfigs({ topic: 'timed' }, unmarked)
    await nodes.admin('backup create')
    await root.admin.createTopics(['retimed-clock'])
    await nodes.admin('backup restore --topic timed --as retimed --yes')
    await passRetention('retimed')
    assert.equal((await queue('retimed', string, root).counts()).delayed, 1)
  })
}

function resetTests(): void {
  it('resets an application whose offsets are gone', async () => {
    await root.admin.createTopics(['rekeyed'])
    const rekeying = app('idle', (t) => {
      const clicks = t.stream(textTopic('clicks'))
      clicks.count('counts')
      clicks.keyBy('by', (value) => value, string).to(textTopic('rekeyed'))
    })
    {
      await using _ = await rekeying.start(nodes.optionsOf('admin'))
      for await (const _ of root.read(textTopic('rekeyed'))) break
    }
    await nodes.admin('group delete idle --yes')
    assert.match(await nodes.admin('streams reset idle --yes'), /deleted topic idle-by-repartition/)
  })

  it('keeps a topic that has taken the name of a dropped store', async () => {
    for (const store of ['eu-counts', 'us-counts', 'counts']) {
      const counting = app('m', (t) => ({ counts: t.stream(textTopic('clicks')).count(store) }))
      await (await counting.start(nodes.optionsOf('admin'))).close()
    }
    // A current store's changelog has a new ID after a restore, and must still be reset.
    const recreated = ['m-eu-counts-changelog', 'm-counts-changelog']
    await root.admin.deleteTopics(recreated)
    await root.admin.createTopics(recreated)
    await nodes.admin('streams reset m --yes')
    const left = (await root.admin.listTopics()).filter((name) => name.startsWith('m-'))
    assert.deepEqual(left, ['m-eu-counts-changelog'])
  })

  it('lists no group as an application because of a topic GROUP-changelog', async () => {
    await root.admin.createTopics(['receipts-changelog'])
    await nodes.admin('group reset receipts --topic clicks --to beginning --yes')
    assert.match(await nodes.admin('group list'), /receipts/)
    assert.doesNotMatch(await nodes.admin('streams list'), /receipts/)
  })

  it('rejects a reset without a topology although a group is named like the store', async () => {
    await root.admin.createTopics(['ks-sums-changelog'])
    await nodes.admin('produce ks-sums-changelog x')
    for (const group of ['ks', 'ks-sums']) {
      await nodes.admin(`group reset ${group} --topic clicks --to beginning --yes`)
    }
    await assert.rejects(nodes.admin('streams reset ks --yes'), /no stored topology/)
  })

  it('warns a user who may describe an application but not read its topology', async () => {
    await using _ = await addUser('onlooker', 'describe topic shop-eu-*', 'describe group shop-eu')
    const { code, output } = await nodes.run('onlooker', 'streams describe shop-eu')
    assert.equal(code, 0, output)
    assert.match(output, /warning: cannot read shop-eu-__topology-changelog/)
    assert.match(output, /shop-eu-counts-changelog/)
    assert.doesNotMatch(await nodes.admin('streams describe shop-eu'), /warning/)
  })

  it('resets an application that has never run', async () => {
    await root.admin.createTopics(['fresh-__topology-changelog', 'fresh-counts-changelog'])
    await nodes.admin('streams reset fresh --yes')
  })
}

/** Runs a command that is given no brokers. */
const listSchemas = (url: string) =>
  runCommand(['schema', 'list', '--registry', url, '--command-config', nodes.clientFileOf('admin')])

function administrationTests(): void {
  it('uses one client file for Kafka, HTTPS and the registry', async () => {
    const [http, file] = [`--http ${nodes.urlOf(9644)}`, `${nodes.directory}/bundle`]
    await nodes.admin(`debug bundle ${http} --file ${file}`)
    assert.match(gunzipSync(readFileSync(file)).toString(), /shop-eu-counts-changelog/)
    assert.equal((await nodes.run('nobody', `debug bundle ${http} --file ${file}2`)).code, 6)
    assert.doesNotMatch((await nodes.run('admin', `doctor ${http}`)).output, /not checked/)
    await nodes.admin(`top ${http}`)
    const schema = '{"type":"record","name":"R","fields":[{"name":"n","type":"int"}]}'
    await nodes.admin(`schema register typed-value ${nodes.write('r.avsc', schema)}`)
    await nodes.admin('produce typed {"n":4711} --schema')
    assert.match(await nodes.admin('consume typed --schema --from-beginning --exit'), /4711/)
    assert.match(await nodes.admin(['sql', 'select * from typed']), /4711/)
  })

  it('sends its credentials to no other registry', async () => {
    const received: unknown[] = []
    const other = createServer(({ headers, url }, response) => {
      received.push(headers.authorization)
      response
        .writeHead(401, url!.startsWith('/odradek') ? { [CLUSTER_HEADER]: 'other' } : {})
        .end()
    })
    await once(other.listen(0, '127.0.0.1'), 'listening')
    const url = `http://127.0.0.1:${(other.address() as AddressInfo).port}`
    for (const words of [
      `list --registry ${url}`,
      `list --registry ${url}/odradek`,
      `import ${url}`,
    ]) {
      assert.equal((await nodes.run('admin', `schema ${words}`)).code, 6)
    }
    assert.equal((await listSchemas(`${url}/odradek`)).code, 6)
    assert.equal((await listSchemas(nodes.urlOf(8081))).code, 0)
    other.close()
    assert.deepEqual([...new Set(received)], [undefined])
  })

  it('says how to revoke what a deleted user keeps', async () => {
    await using _ = await addUser('leaver', 'all user Role:readers', 'read topic clicks')
    const [, command] = /roles remain.*`odradek (.*)`/.exec(
      await nodes.admin('user delete leaver --yes'),
    )!
    await nodes.admin(`${command} --yes`)
    assert.deepEqual(await root.admin.listAcls({ principal: 'User:leaver' }), [])
  })

  it('reports a backup whose secrets key has been removed', async () => {
    await nodes.admin('backup create')
    const old = readFileSync(`${nodes.directory}/secrets.key`, 'utf8')
    const fresh = randomBytes(32).toString('base64')
    const problemCount = async () => (await root.admin.verifyBackup()).problemCount
    nodes.write('secrets.key', `${fresh}\n${old}`)
    // The guide gives the nodes ten seconds to reload the file, and ten to encrypt again.
    await sleep(25_000)
    assert.equal(await problemCount(), 0)
    nodes.write('secrets.key', fresh)
    await until('the key is missing', async () => (await problemCount()) === 1)
    const { code, output } = await nodes.run('admin', 'backup verify')
    assert.equal(code, 1)
    assert.match(output, /secrets\.key\.file lacks/)
  })
}
