/** Debezium's outbox router with exactly-once delivery, through killed nodes and a crash. */
import assert from 'node:assert/strict'
import { ConnectWorker } from '../../rig/connect-worker.ts'
import type { Postgres } from '../../rig/postgres.ts'
import { recordsOf, repeat, untilEqual } from '../../rig/results.ts'
import type { Site } from './site.ts'

const TABLE = `create table outbox (
  id uuid primary key default gen_random_uuid(),
  aggregatetype text, aggregateid text, payload text);
  create sequence serials`
const INSERT = `insert into outbox (aggregatetype, aggregateid, payload)
  select 'output', n % 17, n from (select nextval('serials') n from generate_series(1, 6)) serials`

export async function checkDebezium(site: Site, libs: string, db: Postgres): Promise<void> {
  await site.createTopics('output')
  await db.query(`${TABLE}; ${INSERT}`)
  const { directory, cluster } = site
  const worker = await ConnectWorker.start({ libs, bootstrap: cluster.bootstrap, directory })
  site.programs.push(worker)
  await worker.add('outbox', {
    'connector.class': 'io.debezium.connector.postgresql.PostgresConnector',
    'plugin.name': 'pgoutput',
    'database.hostname': db.env.PGHOST,
    'database.port': db.env.PGPORT,
    'database.user': db.env.PGUSER,
    'database.dbname': db.env.PGDATABASE,
    'topic.prefix': 'shop',
    'table.include.list': 'public.outbox',
    'exactly.once.support': 'required',
    transforms: 'outbox',
    'transforms.outbox.type': 'io.debezium.transforms.outbox.EventRouter',
    'transforms.outbox.route.topic.replacement': '$1',
  })
  {
    await using _ = repeat(() => db.query(`begin; ${INSERT}; rollback; ${INSERT}`), 500)
    await site.killNodes()
    await worker.end('SIGKILL')
    worker.start()
    await site.progress()
    await site.expectNoFinding()
  }
  await untilEqual(site.output, await db.query('select payload from outbox'))
  const last = new Map<string | null, number>()
  for (const { key, value } of await recordsOf(site.client, 'output')) {
    assert.ok(Number(value) > (last.get(key) ?? 0), `event ${value} of key ${key} is out of order`)
    last.set(key, Number(value))
  }
}
