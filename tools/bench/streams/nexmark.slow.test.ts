/** Compares the Nexmark queries that need state with brute-force computations, on a backlog. */
import assert from 'node:assert/strict'
import { app, json, string, topic } from '../../../libraries/streams/app.ts'
import { driver } from '../../../libraries/streams/testing/driver.ts'
import { nexmarkEvents } from './nexmark-events.ts'
import { type Auction, type Bid, QUERIES, type Query, rankOf, results } from './nexmark-queries.ts'

const START_MS = 86_400_000
const events = [...nexmarkEvents(600, START_MS, 50)]
const LAST_MS = events.at(-1)!.value.atMs
const bids = events.flatMap((one) => (one.topic === 'bids' ? [one.value] : []))
const auctions = events.flatMap((one) => (one.topic === 'auctions' ? [one.value] : []))

/** Returns the last result of each key. */
async function run(query: Query): Promise<Map<string, unknown>> {
  const stopped = app('load', (t) => t.stream(topic('nothing', { value: string })).to(results))
  const d = driver(stopped, { partitions: 2, startMs: LAST_MS })
  for (const { topic: name, key, value } of events) {
    await d.send(topic(name, { key: string, value: json<unknown>() }), key, value, {
      timestampMs: value.atMs,
    })
  }
  await d.upgrade(app('load', (t) => void QUERIES[query](t)))
  return new Map(d.read(results).map(({ key, value }) => [JSON.stringify(key), value]))
}

function groupsOf<T>(all: readonly T[], keysOf: (one: T) => readonly unknown[]): [string, T[]][] {
  const groups = new Map<string, T[]>()
  for (const one of all) {
    for (const key of keysOf(one).map((key) => JSON.stringify(key)))
      groups.set(key, [...(groups.get(key) ?? []), one])
  }
  return [...groups]
}

const highest = (some: readonly Bid[]) => some.toSorted((a, b) => b.price - a.price)[0]
const averageOf = (won: readonly { bid: Bid }[]) =>
  won.reduce((sum, { bid }) => sum + bid.price, 0) / won.length
const winners = auctions.flatMap((auction: Auction) => {
  const bid = highest(
    bids.filter((one) => one.auction === auction.id && one.atMs <= auction.expiresMs),
  )
  return bid === undefined ? [] : [{ bid, auction }]
})

/** Returns the bids of each window that has closed. */
function windowsOf(everyMs: number): [string, Bid[]][] {
  return groupsOf(bids, ({ atMs }) => {
    const startsMs = Array.from(
      { length: 10_000 / everyMs },
      (_, at) => atMs - (atMs % everyMs) - at * everyMs,
    )
    return startsMs
      .filter((ms) => ms + 14_000 <= LAST_MS)
      .map((startMs) => ({ startMs, endMs: startMs + 10_000 }))
  })
}

const EXPECTED: Partial<Record<Query, () => [string, unknown][]>> = {
  q4: () =>
    groupsOf(winners, ({ auction }) => [auction.category]).map(([key, won]) => [
      key,
      averageOf(won),
    ]),
  q5: () => {
    return windowsOf(2000).map(([window, some]) => {
      const counts = groupsOf(some, ({ auction }) => [auction]).sort(([a], [b]) => (a < b ? -1 : 1))
      const [key, most] = counts.sort(([, a], [, b]) => b.length - a.length)[0]!
      return [window, [{ key: JSON.parse(key), value: most.length }]]
    })
  },
  q6: () => {
    const closed = winners.filter(({ auction }) => auction.expiresMs < LAST_MS)
    closed.sort((a, b) => a.auction.expiresMs - b.auction.expiresMs)
    return groupsOf(closed, ({ auction }) => [auction.seller]).map(([key, won]) => [
      key,
      averageOf(won.slice(-10)),
    ])
  },
  q7: () => windowsOf(10_000).map(([window, some]) => [window, highest(some)]),
  q9: () => winners.map((won) => [JSON.stringify(won.auction.id), won]),
  q16: () => {
    const groups = groupsOf(bids, ({ channel, price }) => [
      `${channel} all`,
      `${channel} ${rankOf(price)}`,
    ])
    return groups.flatMap(([key, some]) => {
      const counts = {
        bids: some.length,
        bidders: new Set(some.map(({ bidder }) => bidder)).size,
        auctions: new Set(some.map(({ auction }) => auction)).size,
      }
      const day = { key: JSON.parse(key), startMs: START_MS, endMs: 2 * START_MS }
      return Object.entries(counts).map(([of, count]): [string, number] => [
        JSON.stringify({ ...day, of }),
        count,
      ])
    })
  },
}

describe('Nexmark', () => {
  for (const [query, expected] of Object.entries(EXPECTED)) {
    it(`${query} equals a brute-force computation`, async () => {
      const rows = expected()
      assert.ok(rows.length > 0)
      assert.deepEqual(await run(query as Query), new Map(rows))
    })
  }

  it('has valid programs for all queries', () => {
    for (const build of Object.values(QUERIES)) app('load', (t) => void build(t))
  })
})
