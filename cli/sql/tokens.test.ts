import assert from 'node:assert/strict'
import { type DuckDBConnection, DuckDBInstance } from '@duckdb/node-api'
import { tableNames, tokensOf } from './tokens.ts'

/** Each of these reads the table `t`, and uses `x` for something that is not a topic. */
const QUERIES = [
  'select x, 1 as x, x.a, a.x, x.* from t x',
  'select extract(year from x), a is distinct from x, trim(a from x) from "t"',
  "select 'from x', $q$ from x $q$, 'é' from main.t -- from x\n",
  'from t a join /* x /* x */ */ t b using (x)',
  'with x as (from t), y(a) as not materialized (from x) from x, (from X)',
  'with t as (from t) from t',
  'from (with t as (select 1) from t), t',
  'with recursive x(a) using key (a) as (from t union from x) from x',
  'with recursive t as (from t union all from t) from t',
  'from other.x where a in (from t)',
  'pivot t on x using sum(x)',
  'from x: t',
  'select histogram(x) from histogram(t, x)',
  "with x as (from query_table(['t'])) from query_table(x)",
]
const STATEMENTS = [
  ...['?', '-- x\n?;', ';; ?;; select 1', 'select 1;; /* x */; ?', 'explain ?', "copy (?) to 'a'"],
  ...['create table x as ?; from x', 'create or replace view x as ?; from x', 'describe (?)'],
  'create table if not exists x (a int); insert into x ?',
]

describe('cli/sql/tokens', () => {
  let instance: DuckDBInstance
  let connection: DuckDBConnection
  before(async () => {
    instance = await DuckDBInstance.create(':memory:', { threads: '1' })
    connection = await instance.connect()
  })
  after(() => {
    connection.closeSync()
    instance.closeSync()
  })

  it('finds the tables of any statement, and no column, alias or CTE', async () => {
    const scripts = STATEMENTS.flatMap((one) =>
      QUERIES.map((query) => one.replace('?', () => query)),
    )
    for (const sql of [
      ...scripts,
      'show t',
      'pragma table_info(t)',
      'summarize t',
      "copy t to 'a'",
      "FROM 't'",
    ]) {
      assert.deepEqual([...new Set(tableNames(await tokensOf(connection, sql)))], ['t'], sql)
    }
  })
})
