/** Runs CLI commands as child processes, against nodes that run in this process. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { PROGRAM } from '../base/testing/program.ts'
import { consumerGroupHeartbeat } from '../base/wire/messages/68-consumer-group-heartbeat.ts'
import { CoordinatorLink } from '../libraries/client/coordinator.ts'
import { GroupMember } from '../libraries/client/group-member.ts'
import { TransactionalProducer } from '../libraries/client/transactional-producer.ts'
import { startCluster, type TestCluster } from '../testing/cluster.ts'
import { withCluster } from './client/session.ts'
import { parseResetTarget } from './commands/groups/group-reset.ts'
import { bytesPerSecond } from './commands/placement/rebalance.ts'

interface Ended {
  readonly code: number | null
  readonly out: string
  readonly err: string
}

function typed(bootstrap: string, args: readonly string[], input = ''): Promise<Ended> {
  const env = { ...process.env, ODRADEK_BOOTSTRAP: bootstrap }
  const child = spawn(process.execPath, [PROGRAM, ...args], { env })
  let out = ''
  let err = ''
  child.stdout.on('data', (data) => {
    out += data
  })
  child.stderr.on('data', (data) => {
    err += data
  })
  child.stdin.end(input)
  return new Promise((resolve) => child.on('close', (code) => resolve({ code, out, err })))
}

describe('cli/commands', () => {
  let nodes: TestCluster
  const run = (args: string, input?: string) => typed(nodes.bootstrap, args.split(' '), input)

  before(async () => {
    nodes = await startCluster({ nodes: 3 })
  })
  after(() => nodes.stop())

  it('produce sends lines that are too large for one batch together', async () => {
    const line = 'x'.repeat(140_000)
    const sent = await run('produce large -p 0', `${`${line}\n`.repeat(12)}`)
    assert.match(sent.err, /sent 12 records to large/)
    await run('topic create small --config max.message.bytes=100000')
    const small = await run('produce small -p 0', `${'y'.repeat(40_000)}\n`.repeat(7))
    assert.match(small.err, /sent 7 records to small/)
    const read = await run('consume small --from-beginning --exit')
    assert.equal(read.out.trim().split('\n').length, 7)
  })

  it("takes Kafka's spellings of options, and units in durations and settings", async () => {
    const shared = `--bootstrap-server ${nodes.bootstrap} --timeout 1m`
    const settings = '--config retention.ms=7d retention.bytes=2GiB'
    const made = await run(
      `topic create --replication-factor 2 --topic spelled ${settings} ${shared}`,
    )
    assert.equal(made.code, 0, made.err)
    const { configs, partitions } = JSON.parse((await run('topic describe spelled -o json')).out)
    assert.deepEqual(configs, { 'retention.ms': '604800000', 'retention.bytes': '2147483648' })
    assert.equal(partitions[0].replicas.length, 2)
  })

  it('escapes the control characters in names that clients chose', async () => {
    const name = 'a\u001b[2J\u009b\u202e\nb'
    const options = { bootstrap: nodes.bootstrap, output: 'text', timeout: '20000' }
    await withCluster(options, async (cluster) => {
      const member = new GroupMember(cluster, { group: name, topics: ['small'] })
      await member.join()
      const [table, json] = await Promise.all([run('group list'), run('group list -o json')])
      await member.close()
      assert.ok(table.out.includes(String.raw`a\u001b[2J\u009b\u202e\u000ab`), table.out)
      assert.ok(JSON.parse(json.out).some((row: object) => Object.values(row).includes(name)))
      assert.doesNotMatch(json.out, /[\u009b\u202e]/)
    })
  })

  it('cluster info prints the same whichever node responds', async () => {
    const [first, ...others] = await Promise.all(
      nodes.brokers.map((broker) => typed(broker, ['cluster', 'info'])),
    )
    assert.equal(first!.code, 0, first!.err)
    for (const other of others) assert.deepEqual(other, first)
  })

  it('quota set, list and delete manage client quotas', async () => {
    const set = await run('quota set producer_byte_rate=1e6 consumer_byte_rate=2e6 --user ann')
    assert.equal(set.code, 0, set.err)
    await run('quota set request_percentage=50 --user ann --default-client-id')
    const listed = JSON.parse((await run('quota list -o json')).out)
    assert.deepEqual(listed, [
      { user: 'ann', clientId: '(default)', limit: 'request_percentage', value: 50 },
      { user: 'ann', limit: 'consumer_byte_rate', value: 2e6 },
      { user: 'ann', limit: 'producer_byte_rate', value: 1e6 },
    ])
    assert.match((await run('quota delete --user ann')).err, /deleted: /)
    assert.equal((await run('quota delete --user ann')).code, 4)
    const left = JSON.parse((await run('quota list -o json')).out)
    assert.deepEqual(left.length, 1)
    const wrong = await run('quota set producer_byte_rate=-1 --user ann')
    assert.match(wrong.err, /greater than 0/)
    assert.equal((await run('quota set producer_byte_rate=1')).code, 2)
    assert.equal((await run('quota set producer_byte_rate --user ann')).code, 2)
  })

  it('group reset shows what would change, and changes it', async () => {
    await run('produce orders -p 0', 'a\nb\nc\n')
    const options = { bootstrap: nodes.bootstrap, output: 'text', timeout: '20000' }
    await withCluster(options, async (cluster) => {
      const member = new GroupMember(cluster, { group: 'shop', topics: ['orders'] })
      const share = await member.join()
      assert.ok(share.length > 0)
      const described = await run('group describe shop')
      assert.match(described.out, /orders +0 +- +3 +3 +odradek/)
      await member.commit([{ topic: 'orders', partition: 0, offset: 3, epoch: -1 }])
      const busy = await run('group reset shop --to beginning --yes')
      assert.match(busy.err, /shop has active members/)
      await member.close()
    })
    const dry = await run('group reset shop --to 1')
    assert.match(dry.out, /orders +0 +3 +1/)
    assert.match(dry.err, /add --yes/)
    assert.equal((await run('group reset shop --to 1 --yes')).code, 0)
    const read = await run('consume orders -g shop --exit')
    assert.equal(read.out, 'b\nc\n')
    assert.match((await run('group reset shop --shift -2 --yes')).out, /orders +0 +3 +1/)
    assert.match((await run('group reset shop --to noon')).err, /--to .*'noon'/)
  })

  it('partition move deletes copies for a script only with --yes', async () => {
    await run('topic create fewer -p 1 --replicas 3')
    assert.match((await run('partition move fewer:0 1,2')).err, /from 3 to 2.*--yes/)
    assert.equal((await run('partition move fewer:0 1,2 --yes')).code, 0)
  })

  it('group list and describe show a group that uses the consumer protocol', async () => {
    await run('produce invoices -p 0', 'a\n')
    const options = { bootstrap: nodes.bootstrap, output: 'text', timeout: '20000' }
    await withCluster(options, async (cluster) => {
      const member = { groupId: 'billing', memberId: 'one', memberEpoch: 0, topicPartitions: [] }
      const join = { ...member, rebalanceTimeoutMs: 9000, subscribedTopicNames: ['invoices'] }
      const coordinator = await new CoordinatorLink(cluster, 'billing').connection()
      assert.equal((await coordinator.request(consumerGroupHeartbeat, join, 20_000)).errorCode, 0)
    })
    assert.match((await run('group list')).out, /billing +Stable +\d +consumer/)
    assert.match((await run('group describe billing')).out, /invoices +0 +- +1 +1 +odradek/)
    assert.match((await run('group describe billing --members')).out, /one .* consumer +2 /)
    const subscribed = await run('group delete billing --topic invoices --yes')
    assert.match(subscribed.err, /GROUP_SUBSCRIBED_TO_TOPIC/)
    await run('group reset shop --topic invoices --to beginning --yes')
    assert.match((await run('group describe shop')).out, /invoices/)
    assert.equal((await run('group delete shop --topic invoices --yes')).code, 0)
    assert.match((await run('group describe shop')).out, /^(?!.*invoices).*orders/s)
  })

  it('commands that take several names report the outcome for each', async () => {
    const made = await run('topic create one b! two')
    assert.equal(made.code, 1)
    assert.match(
      made.err,
      /^created topic one\nfailed for b!: .*\ncreated topic two\n.*1 of 3 failed/,
    )
    const deleted = await run('topic delete one nothing two --yes')
    assert.equal(deleted.code, 4)
    assert.match(deleted.err, /^deleted topic one\nfailed for nothing: .*\ndeleted topic two\n/)
    const groups = await run('group delete no-such neither --yes')
    assert.match(groups.err, /failed for no-such: .*\nfailed for neither: .*\n.*2 of 2/)
    const alone = await run('topic delete nothing --yes')
    assert.match(alone.err, /^odradek: UNKNOWN_TOPIC_OR_PARTITION/)
  })

  it('topic alter without a change is a usage error', async () => {
    const { code, err } = await run('topic alter orders')
    assert.equal(code, 2, err)
    assert.match(err, /--partitions.*--config.*--delete-config/)
  })

  it('consume --offset requires --partition', async () => {
    assert.match((await run('consume orders --offset 5')).err, /requires --partition/)
  })

  it('partition elect reports the outcome for each partition', async () => {
    const { err } = await run('partition elect orders:0 nothing:0')
    assert.match(err, /orders:0 does not need an election/)
    assert.match(err, /failed for nothing:0/)
  })

  it('transaction lists, describes and aborts an open transaction', async () => {
    const options = { bootstrap: nodes.bootstrap, output: 'text', timeout: '20000' }
    await withCluster(options, async (cluster) => {
      const producer = new TransactionalProducer(cluster, { transactionalId: 'gone' })
      await producer.open()
      producer.begin()
      await producer.send('orders', [{ value: Buffer.from('x'), partition: 0 }])
      assert.match((await run('transaction list')).out, /gone +Ongoing/)
      assert.match((await run('transaction describe gone')).out, /orders +0/)
      assert.match((await run('transaction abort gone --yes')).err, /aborted .* gone/)
      await assert.rejects(producer.commit())
    })
    assert.match((await run('transaction abort gone --yes')).err, /no open transaction/)
    assert.equal((await run('transaction describe nobody')).code, 1)
  })

  it('node empty reports the replicas that it cannot reassign', async () => {
    const { code, err } = await run('node empty 3 --yes')
    assert.equal(code, 1)
    assert.match(err, /\d+ replicas cannot be moved off node 3/)
    assert.equal((await run('node empty 9 --yes')).code, 4)
  })

  it('produce times out with a hint when too few nodes are left', async () => {
    // If one died first, the other two could still fence it.
    await Promise.all([nodes.nodes[1]!.kill(), nodes.nodes[2]!.kill()])
    const { code, err } = await run('produce orders --timeout 4000', 'a\n')
    assert.notEqual(code, 0)
    assert.match(err, /waiting for orders .*`odradek cluster health`/)
    assert.match(err, /\nodradek: ./)
  })

  it('topic describe needs no controller', async () => {
    const { code, out, err } = await run('topic describe orders')
    assert.equal(code, 0, err)
    assert.match(out, /PARTITION +LEADER/)
    assert.match(err, /could not list reassignments/)
  })

  it('commands without a controller name the unreachable nodes and show the rest', async () => {
    const health = await run('cluster health --timeout 4000')
    assert.match(
      health.out,
      /quorum has no leader that these nodes can reach: node 1; unreachable nodes: node 2, node 3/,
    )
    const groups = await run('group list --timeout 4000')
    assert.match(groups.out, /GROUP/)
    assert.match(groups.err, /omits the groups .*: 2, 3.*cluster health/)
    const made = await run('topic create more --timeout 2000')
    assert.equal(made.code, 5)
    assert.match(made.err, /`odradek cluster health`/)
    const lost = await run('partition elect --unclean --lost 2,3 --yes --timeout 4000')
    assert.match(lost.err, /the metadata quorum has no leader/)
  })
})

describe('cli: command logic', () => {
  it('--throttle accepts sizes with units, and none', () => {
    const rates = ['20MB', '1.5m', '64MiB/s', '5000', 'none'].map(bytesPerSecond)
    assert.deepEqual(rates, [20e6, 1.5e6, 64 * 2 ** 20, 5000, Number.MAX_SAFE_INTEGER])
    for (const text of ['', '0', '50', '-1MB', 'fast', '1e99', '10MBit']) {
      assert.throws(() => bytesPerSecond(text), /--throttle/, text)
    }
  })

  it('group reset accepts beginning, end, offsets and timestamps', () => {
    assert.equal(parseResetTarget('beginning'), 'earliest')
    assert.deepEqual(parseResetTarget('17'), { offset: 17 })
    assert.deepEqual(parseResetTarget('2026-03-01T12:00Z'), { timeMs: Date.UTC(2026, 2, 1, 12) })
    assert.throws(() => parseResetTarget('2026-02-30T12:00Z'), /--to must be/)
  })
})
