/** How to give work to each long-running program of the manual, and how to find its results. */
import type { Client } from '../../libraries/client/client.ts'
import type { Postgres } from '../rig/postgres.ts'
import { recordsOf, textTopic } from '../rig/results.ts'

export interface Surroundings {
  readonly client: Client
  readonly db: Postgres
  /** The standard output of all replicas so far. */
  output(): string
  /** The port of a replica that is running. */
  port(): number
}

export interface Probe {
  /** Provides one piece of input. Each ID is higher than the earlier ones. */
  give(around: Surroundings, id: number): Promise<unknown>
  /** Returns how often that input has taken effect. */
  count(around: Surroundings, id: number): Promise<number> | number
  /** Whether the page promises that each input takes effect exactly once, also after a fault. */
  readonly isExact?: true
  /** The diagnostics channel on which the program reports the last step before a commit. */
  readonly beforeCommit?: 'odradek:produce' | 'odradek:commit'
}

const keyOf = (id: number) => `probe-${id}-`
/** An amount above the sum of all earlier ones, and far below 2^53. */
const amountOf = (id: number) => 2 ** (20 + id)

function sending(name: string, inputOf: (id: number) => unknown, ageMs = 0): Probe['give'] {
  return ({ client }, id) => {
    const record = { key: keyOf(id), value: JSON.stringify(inputOf(id)) }
    return client.send(textTopic(name), { ...record, timestampMs: Date.now() - ageMs })
  }
}

const printed: Probe['count'] = ({ output }, id) => output().split(keyOf(id)).length - 1

function written(name: string): Probe['count'] {
  return async ({ client }, id) => {
    const records = await recordsOf(client, name)
    return records.filter(({ key, value }) => (key ?? value!).toLowerCase().includes(keyOf(id)))
      .length
  }
}

const mail = sending('mails', (id) => ({ to: keyOf(id) }))
const linesBefore = new Map<number, number>()
const lineCount = ({ output }: Surroundings) => output().split('\n').length

export const PROBES: Readonly<Record<string, Probe>> = {
  'hello.mts': { give: sending('greetings', () => 'hello'), count: printed },
  'count.mts': {
    // hello.mts reads the same topic, and has keys of its own.
    give: ({ client }, id) => client.send(textTopic('greetings'), { key: `${id}`, value: 'hello' }),
    async count({ client }, id) {
      const totals = await recordsOf(client, 'totals')
      return Number(totals.findLast(({ key }) => key === `${id}`)?.value ?? 0)
    },
    isExact: true,
  },
  'jobs.mts': { give: mail, count: printed },
  'checkout.mts': {
    // The program has no input, so it only has to place further orders.
    give: async (around, id) => linesBefore.set(id, lineCount(around)),
    count: (around, id) => Number(lineCount(around) > linesBefore.get(id)! + 5),
  },
  'revenue.mts': {
    give: sending('orders', (id) => ({ id: 1, customer: 'ann', amount: amountOf(id) })),
    count({ output }, id) {
      const sums = [...output().matchAll(/Z: (.+)$/gm)].map(([, sum]) => Number(sum))
      return Number(sums.some((sum) => sum >= amountOf(id)))
    },
  },
  'receipts.mts': {
    give: sending('orders', (id) => ({ id: 1, customer: keyOf(id), amount: 0 })),
    count: printed,
  },
  'billing.mts': { give: sending('orders', () => ({ amount: 1 })), count: written('invoices') },
  'shout.mts': {
    give: sending('words', keyOf),
    count: written('shouts'),
    isExact: true,
    beforeCommit: 'odradek:commit',
  },
  'nest.mts': { give: sending('orders', (id) => ({ amount: keyOf(id) })), count: printed },
  'traced.mts': { give: sending('greetings', keyOf), count: printed },
  'mails.mts': { give: mail, count: printed },
  'analytics.mts': {
    // Each sale belongs to an hour of its own.
    give: ({ client }, id) =>
      client.send(textTopic('sales'), {
        key: '007',
        value: '{"cents":"1"}',
        timestampMs: hourOf(id),
      }),
    async count({ port }, id) {
      const [from, to] = [hourOf(id), hourOf(id) + 1].map((ms) => new Date(ms).toISOString())
      const url = `http://127.0.0.1:${port()}/?category=tea&from=${from}&to=${to}`
      const response = await fetch(url, { signal: AbortSignal.timeout(10_000) })
      return ((await response.json()) as { cents: number }[])[0]?.cents ?? 0
    },
    isExact: true,
  },
  'reminders.mts': {
    give: sending('orders', () => ({ amount: 1 }), 3_600_000),
    count: written('unpaid'),
    isExact: true,
  },
  'outbox.mjs': {
    give: ({ db }, id) => db.query(`insert into outbox (key, event) values ('${keyOf(id)}', '1')`),
    count: written('order-events'),
    beforeCommit: 'odradek:produce',
  },
  'details.mts': {
    async give(around, id) {
      await sending('shop.public.customers', () => ({ name: 'Ann' }))(around, id)
      await sending('shop.public.orders', () => ({ customer: keyOf(id), amount: '1' }))(around, id)
    },
    count: written('order-details'),
  },
  'balances.mjs': {
    give: sending('payments', () => 1),
    async count({ db }, id) {
      return Number(await db.query(`select amount from balances where account = '${keyOf(id)}'`))
    },
    isExact: true,
  },
}

function hourOf(id: number): number {
  return Date.parse('2026-12-02') + id * 3_600_000
}
