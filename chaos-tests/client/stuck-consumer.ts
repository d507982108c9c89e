/** A consumer whose handler never ends for one value, and prints the others. Tests kill it. */
import { connect, json, string, topic } from '../../libraries/client/client.ts'

const [brokers, name, group, stuck] = process.argv.slice(2) as [string, string, string, string]
const client = await connect({ brokers })
const numbers = topic(name, { key: string, value: json<number>() })
await client.consume(numbers, { group, concurrency: 8, commitEvery: 10 }, async ({ value }) => {
  if (value === Number(stuck)) await new Promise(() => {})
  process.stdout.write(`${value}\n`)
})
