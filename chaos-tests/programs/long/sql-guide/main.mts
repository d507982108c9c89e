// The queries of the guide to SQL, on topics that are created with Kafka's spellings and with units.
import { odradek, startNode } from '../../terminal.mjs'

const sql = async (...args: string[]) => console.log(await odradek(['sql', '-o', 'ndjson', ...args]))

await startNode()
await odradek('topic create --topic sales --replication-factor 1 --config retention.ms=7d --timeout 30s')
const sales = [['CZ', 'c1', 10], ['CZ', 'c2', 20], ['DE', 'c1', 5]]
await odradek('produce sales', sales.map(([country, customer, amount]) => JSON.stringify({ country, customer, amount })).join('\n'))
for (const row of ['c1 {"name":"Old"}', 'c1 {"name":"Ann"}', 'c2 {"name":"Bob"}']) await odradek(`produce customers -k ${row}`)
await sql('--since', '15m', 'select country, count(*) n, sum(amount) total from sales group by all order by all')
await sql('--latest', 'customers', 'select c.name, sum(s.amount) total from sales s join customers c on s.customer = c._key group by all order by all')
await odradek(['sql', '--since', '1d', "copy (from sales) to 'sales.parquet'"])
await sql("select count(*) n from 'sales.parquet'")
