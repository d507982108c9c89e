/**
 * Runs the guide to PostgreSQL as printed, with a real server, PgBouncer, Debezium and three nodes.
 * Only the addresses are replaced. The tests kill programs, nodes and the database under load.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SimRandom } from '../../base/sim/random.ts'
import { ensureBuilt } from '../../base/testing/build.ts'
import { freePorts } from '../../base/testing/free-ports.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { until } from '../../base/testing/until.ts'
import { type Client, connect, string, topic } from '../../libraries/client/client.ts'
import { ConnectWorker } from '../rig/connect-worker.ts'
import { Postgres } from '../rig/postgres.ts'
import { progress, recordsOf, repeat, untilEqual } from '../rig/results.ts'
import { ServerGroup } from '../rig/server-group.ts'
import { orSkip, prepareJars } from '../rig/toolchains.ts'
import { ROOT } from '../test/files.ts'
import { blockOf } from './examples.ts'
import { Program, runCommands, scriptOf } from './program.ts'

ensureBuilt()

const PAGE = 'docs/build/postgres.md'
const PAYMENTS = topic('payments', {
  key: { ...string, encode: (text: string) => Buffer.from(text, 'latin1') },
  value: string,
})
const uuidOf = ({ headers }: { headers: Readonly<Record<string, unknown>> }) => `${headers['uuid']}`
/** A JavaScript number cannot tell the IDs after this one apart. */
const FIRST_ID = 2n ** 62n
const SHORT_SESSIONS = {
  'group.consumer.heartbeat.interval.ms': '1000',
  'group.consumer.min.heartbeat.interval.ms': '1000',
  'group.consumer.session.timeout.ms': '6000',
  'group.consumer.min.session.timeout.ms': '6000',
}
/** Keeps the committed events, numbered in the order of their commits. */
const AUDIT = `
  create table audit (serial bigserial, id bigint, key text, event jsonb);
  create function audit() returns trigger language plpgsql as
    'begin insert into audit (id, key, event) select new.id, new.key, new.event; return null; end';
  create constraint trigger audit after insert on outbox initially deferred
    for each row execute function audit()`

describe('tools/docs/postgres', function () {
  this.timeout(900_000)
  const random = new SimRandom(SEED)
  const someId = (count: number) => FIRST_ID + BigInt(random.below(count))
  const someAmount = () => `${someId(1000)}.${random.below(10)}0`
  let db: Postgres
  let pooled: Postgres['env']
  let cluster: ServerGroup
  let client: Client
  let cwd: string
  const programs: Program[] = []

  before(async function () {
    db = await orSkip(this, Postgres.create())
    pooled = await orSkip(this, db.startPooler())
    // The folder is inside the package, so that `odradek/client` resolves by self-reference.
    mkdirSync(join(ROOT, 'dist/examples'), { recursive: true })
    cwd = mkdtempSync(join(ROOT, 'dist/examples/postgres-'))
    cluster = await ServerGroup.start({ peer: 'odradek', count: 3, properties: SHORT_SESSIONS })
    client = await connect({ brokers: cluster.bootstrap, handleSignals: false })
    await db.query(blockOf(PAGE, 'sql'))
    await runCommands(blockOf(PAGE, 'sh'), cluster.bootstrap, cwd)
  })
  afterEach(async function () {
    for (const program of programs.splice(0)) {
      await program[Symbol.asyncDispose]()
      if (this.currentTest!.isFailed()) process.stderr.write(program.stderr.slice(-2000))
    }
  })
  after(async () => {
    await client?.close()
    await Promise.all([db?.[Symbol.asyncDispose](), cluster?.remove()])
    if (cwd !== undefined) rmSync(cwd, { recursive: true, force: true })
  })

  function start(file: string, env = {}, edit = (code: string) => code): Program {
    const name = `${programs.length}-${file}.mjs`
    writeFileSync(join(cwd, name), edit(scriptOf(file, cluster.bootstrap)))
    const project = { cwd, env: { ...pooled, ...env } }
    programs.push(new Program(project, [process.execPath, name]))
    return programs.at(-1)!
  }

  async function killServers(nodeAt: number, measure: () => Promise<unknown>): Promise<void> {
    await progress(measure)
    await db.kill()
    await db.start()
    await progress(measure)
    await cluster.nodes[nodeAt]!.kill()
    // The next test kills another node, and would fail too if this one stayed down.
    await progress(measure).finally(() => cluster.nodes[nodeAt]!.start())
  }

  const countOf = (topic: string) => async () => (await recordsOf(client, topic)).length

  const untilPublished = () => untilEqual(() => db.query('select count(*) from outbox'), ['0'])
  const waiting = () => db.query('select count(distinct pid) from pg_locks where not granted')

  it('publishes each event once and unchanged while replicas come and go', async () => {
    const events = ['{"uuid": "own"}', '[1, 2]', '"text"', `{"id": ${FIRST_ID + 1n}}`]
    await db.query('create table written (like outbox)')
    const write = () =>
      db.query(`with added as (insert into outbox (key, event)
          select n % 7, event::jsonb
          from generate_series(1, 50) n, unnest(array['${events.join("','")}']) event
          returning *)
        insert into written table added`)
    const published = countOf('order-events')
    // All replicas have the same host name and port. One connects without PgBouncer.
    const serve = (env = {}) => start('outbox.mjs', { ...env, PORT: '0' })
    const replicas = [serve(db.env), serve()]
    {
      await using _ = repeat(write, 20)
      for (const end of ['pop', 'shift', 'shift', 'pop'] as const) {
        replicas.push(serve())
        await progress(published)
        await progress(published)
        const ended = replicas[end]()!
        ended.signal('SIGTERM')
        await until('the replica has ended', () => !ended.isRunning)
        assert.equal(ended.exitCode, 0, ended.stderr)
      }
    }
    await untilPublished()
    const found = async () =>
      (await recordsOf(client, 'order-events')).map(
        ({ key, value, headers }) => `${uuidOf({ headers })}|${key}|${value}`,
      )
    await untilEqual(found, await db.query('select uuid, key, event from written'))
  })

  it('publishes every event of the outbox, in order for each key', async () => {
    await db.query(AUDIT)
    const earlier = new Set((await recordsOf(client, 'order-events')).map(uuidOf))
    const ports = await freePorts(2)
    const serve = (port: number) => start('outbox.mjs', { PORT: `${port}` })
    const services = ports.map(serve)
    const place = async (port: number) => {
      const url = `http://127.0.0.1:${port}/?id=${someId(5)}&customer=7&amount=${someAmount()}`
      await (await fetch(url, { method: 'PUT' })).text()
    }
    const published = countOf('order-events')
    {
      await using _ = repeat(() => Promise.allSettled([...ports, ...ports].map(place)))
      const commitLate = await db.begin(`insert into orders values (1, 7, 5);
        insert into outbox (key, event) values (1, '{"amount": "5"}')`)
      await progress(published)
      await commitLate()
      await killServers(0, published)
      // The relays are killed with rows that they have read and that no node has acknowledged.
      for (const node of cluster.nodes) node.signal('SIGSTOP')
      await progress(() => db.query('select count(*) from audit'))
      for (const service of services) assert.ok(service.isRunning)
      for (const service of services) await service[Symbol.asyncDispose]()
      await Promise.all(cluster.nodes.map((node) => node.kill()))
      await cluster.start()
      ports.forEach(serve)
      await progress(published)
    }
    await untilPublished()

    // An event that the topic rejects holds back the later ones, here a backlog of one key.
    const limit = (bytes: number) =>
      client.admin.alterConfigs({ topic: 'order-events' }, { 'max.message.bytes': `${bytes}` })
    await limit(20_000)
    const addBacklog = (bytes: number) =>
      db.query(`begin; insert into orders values (0, 7, 2000) on conflict do nothing;
        insert into outbox (key, event) select 0, jsonb_build_object('amount', n::text,
          'note', repeat('x', (n = 2)::int * ${bytes})) from generate_series(1, 2000) n; commit`)
    await assert.rejects(addBacklog(2_000_000), /check constraint/)
    await addBacklog(50_000)
    const isRejected = () => programs.some(({ stderr }) => stderr.includes('MESSAGE_TOO_LARGE'))
    await until('the event is rejected', isRejected)
    await limit(1_000_000)
    await untilPublished()

    const seen = new Map<string | null, { amount: string }[]>()
    for (const { key, value, headers } of await recordsOf(client, 'order-events')) {
      if (earlier.has(uuidOf({ headers }))) continue
      earlier.add(uuidOf({ headers }))
      seen.set(key, [...(seen.get(key) ?? []), JSON.parse(value!)])
    }
    const amounts = [...seen].map(([key, all]) => [key, all.map(({ amount }) => amount)] as const)
    assert.deepEqual(
      amounts.map(([key, all]) => `${key}|${all}`).sort(),
      await db.query(`select key, string_agg(event->>'amount', ',' order by serial)
        from audit group by key order by key`),
    )
    assert.deepEqual(
      amounts.map(([key, all]) => `${key}|${all.at(-1)}`).sort(),
      await db.query('select id, amount from orders order by id'),
    )
  })

  for (const [key, paddingCount] of [
    ['idle', 0],
    ['receiving', 300],
  ] as const) {
    it(`publishes no old event after a relay has frozen with the lock while ${key}`, async () => {
      const change = (amount: number) =>
        db.query(`insert into outbox (key, event) values ('${key}', '${amount}')`)
      const amounts = async () =>
        (await recordsOf(client, 'order-events')).flatMap((one) =>
          one.key === key ? one.value! : [],
        )
      await change(1)
      // PostgreSQL is not idle while it sends more rows than the sockets can buffer.
      await db.query(`insert into outbox (key, event)
        select 'padding', to_jsonb(repeat('x', 90000)) from generate_series(1, ${paddingCount})`)
      // The relay waits for this row after it has created its producer.
      const unlock = await db.begin('select from outbox for update')
      const frozen = start('outbox.mjs', { PORT: '0' })
      await untilEqual(waiting, ['1'])
      frozen.signal('SIGSTOP')
      await unlock()
      await change(2)
      const other = start('outbox.mjs', { PORT: '0' })
      await untilPublished()
      await other.interrupt()
      frozen.signal('SIGCONT')
      await change(3)
      await untilEqual(amounts, ['1', '2', '3'])
    })
  }

  it("keeps the join of Debezium's tables equal to that of the database", async function () {
    const libs = await orSkip(this, prepareJars('engines/debezium/pom.xml'))
    await db.query(`alter table customers alter name set default 'nobody', add visits int;
      insert into customers select 8, string_agg(md5(n::text), '') from generate_series(1, 300) n;
      insert into customers values (9, null);
      insert into orders values (2, 8, 1), (3, 9, 1), (4, null, 1)`)
    const { bootstrap } = cluster
    await using worker = await ConnectWorker.start({ libs, bootstrap, directory: cwd })
    const address = { 'database.hostname': db.env.PGHOST, 'database.port': db.env.PGPORT }
    await worker.add('shop', { ...JSON.parse(blockOf(PAGE, 'json')), ...address })
    const program = start('details.mts')
    const change = () => `
      insert into customers values (${someId(20)}, 'Žofie ${random.below(1000)}')
        on conflict (id) do update set name = excluded.name;
      insert into orders values (${someId(200)}, ${someId(20)}, ${someAmount()})
        on conflict (id) do update set customer = excluded.customer, amount = excluded.amount;
      delete from customers where id = ${someId(80)};
      delete from orders where id = ${someId(800)};`
    try {
      {
        // Writes fail while the database is down.
        await using _ = repeat(() => db.query(change() + change()).catch(() => {}))
        await killServers(1, countOf('order-details'))
        assert.ok(program.isRunning)
        program.signal('SIGKILL')
        start('details.mts')
        await db.query('update customers set visits = 1 where id in (8, 9)')
        await progress(countOf('order-details'))
      }
      const joined = async () => {
        const records = await recordsOf(client, 'order-details')
        const rows = new Map(records.map(({ key, value }) => [key, value && JSON.parse(value)]))
        return [...rows].flatMap(([id, row]) =>
          row ? `${id}|${row.name ?? ''}|${row.amount}` : [],
        )
      }
      const join = 'select o.id, name, amount from orders o join customers c on c.id = customer'
      await untilEqual(joined, await db.query(join))
    } catch (error) {
      process.stderr.write(`${await worker.status()}\n${worker.output.slice(-3000)}`)
      throw error
    }
  })

  it('adds each payment once, also beside a replaced consumer and after a restore', async () => {
    const sums = new Map<string, number>()
    const invalid = [
      ...['9,90', 'NaN', '1e999999', '', null].map((value) => ({ key: 'account 0', value })),
      ...[null, 'a\0b', 'M\xfcller'].map((key) => ({ key, value: '1' })),
    ]
    let invalidCount = 0
    const pay = () => {
      const keys = Array.from({ length: 20 }, () => `account ${random.below(30)}`)
      const records = keys.map((key) => ({ key, value: `${1 + random.below(1000)}` }))
      for (const { key, value } of records) sums.set(key, (sums.get(key) ?? 0) + Number(value))
      const stray = invalid[invalidCount++ % invalid.length]!
      return client.send(PAYMENTS, [...records.slice(0, 10), stray, ...records.slice(10)])
    }
    const balances = () => db.query('table balances order by 1')
    const untilExact = async (reader = 'balances') => {
      const rows = [...sums].map((row) => row.join('|'))
      await untilEqual(() => db.query(`table ${reader}`), rows)
      const rejected = `select count(*) from rejected where reader = '${reader}'`
      await untilEqual(() => db.query(rejected), [`${invalidCount}`])
    }
    const first = start('balances.mjs')
    await pay()
    await untilExact()
    const tables = ['offsets', 'balances', 'rejected']
    const forEachTable = (sql: (name: string) => string) => db.query(tables.map(sql).join(';'))
    await forEachTable((name) => `create table old_${name} as table ${name}`)
    {
      await using _ = repeat(pay)
      await killServers(2, balances)
    }
    await untilExact()

    // The consumer freezes inside a transaction, and wakes up after another has done its work.
    let unlock = await db.begin('lock balances')
    await pay()
    await untilEqual(waiting, ['1'])
    first.signal('SIGSTOP')
    await unlock()
    start('balances.mjs')
    await untilExact()
    first.signal('SIGCONT')

    // In the worst case, a replaced consumer never notices, like one in a group of its own.
    start('balances.mjs', {}, (code) => code.replace('group: reader', "group: 'replaced'"))
    {
      await using _ = repeat(pay)
      const hasCommitted = () =>
        client.admin.listGroupOffsets('replaced').then(
          (all) => all.length > 0,
          () => false,
        )
      await until('the replaced consumer runs', hasCommitted, { intervalMs: 500 })
      await progress(balances)
      unlock = await db.begin('lock balances')
      await until('a transaction is open', async () => (await waiting())[0] !== '0')
      for (const program of programs) assert.ok(program.isRunning)
      for (const program of programs) program.signal('SIGKILL')
      await unlock()
    }
    const last = start('balances.mjs')
    await untilExact()

    const restore = () =>
      forEachTable((name) => `truncate ${name}; insert into ${name} table old_${name}`)
    await restore()
    for (let round = 0; round < 20; round++) await pay()
    await untilExact()

    await last.interrupt()
    await restore()
    start('balances.mjs')
    await untilExact()

    await db.query('create table totals (like balances including all)')
    start('balances.mjs', {}, (code) => code.replaceAll('balances', 'totals'))
    await untilExact('totals')
  })
})
