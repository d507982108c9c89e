/**
 * The queries of the Nexmark benchmark, which follow an online auction. People are keyed by their
 * ID, and auctions and bids by the ID of the auction. The timestamp of a record is its `atMs`.
 */
import {
  type Builder,
  calendar,
  hopping,
  json,
  type Stream,
  session,
  string,
  topic,
  tumbling,
} from '../../../libraries/streams/app.ts'

export interface Person {
  readonly id: string
  readonly name: string
  readonly city: string
  readonly state: string
  readonly atMs: number
}

export interface Auction {
  readonly id: string
  readonly seller: string
  readonly category: number
  readonly atMs: number
  readonly expiresMs: number
}

export interface Bid {
  readonly auction: string
  readonly bidder: string
  readonly price: number
  readonly channel: string
  readonly url: string
  readonly atMs: number
}

export const people = topic('people', { key: string, value: json<Person>() })
export const auctions = topic('auctions', { key: string, value: json<Auction>() })
export const bids = topic('bids', { key: string, value: json<Bid>() })
export const labels = topic('labels', { key: string, value: string })
export const results = topic('results', { key: json<unknown>(), value: json<unknown>() })

const EUROS_PER_DOLLAR = 0.908
const GRACE = { grace: '4s' } as const
const TEN_SECONDS = tumbling('10s', GRACE)
const DAYS = calendar('day', { timeZone: 'UTC', ...GRACE })
const priceOf = ({ price }: Bid) => price
export const rankOf = (price: number) =>
  price < 10_000 ? 'low' : price < 1_000_000 ? 'middle' : 'high'

/** Each auction's highest bid so far among those made while it was open, as a list of one. */
function winningBids(t: Builder) {
  return t
    .stream(bids)
    .lookup(t.table('auctions', auctions), (bid, auction) => ({ bid, auction }))
    .filter(({ bid, auction }) => bid.atMs >= auction.atMs && bid.atMs <= auction.expiresMs)
    .top('winning', 1, ({ bid }) => bid.price)
}

/** Counts the bids and the different bidders and auctions of each day, in all and by price. */
function dailyStatistics(stream: Stream<string, Bid>, groupOf: (bid: Bid) => string): void {
  const days = stream
    .flatMap((bid) => ['all', rankOf(bid.price)].map((rank) => ({ ...bid, rank })))
    .keyBy('by-group', (bid) => `${groupOf(bid)} ${bid.rank}`, string)
    .window(DAYS)
  const tables = [
    days.count('bids'),
    days.countDistinct('bidders', ({ bidder }) => bidder),
    days.countDistinct('auctions', ({ auction }) => auction),
  ]
  for (const table of tables) {
    table.updates({ every: 'commit' }).to(results, (_, key) => ({ ...key, of: table.name }))
  }
}

export const QUERIES = {
  /** Passes every bid through. */
  q0: (t) => t.stream(bids).to(results),
  /** Converts the prices to euros. */
  q1: (t) =>
    t
      .stream(bids)
      .map((bid) => ({ ...bid, price: bid.price * EUROS_PER_DOLLAR }))
      .to(results),
  /** Selects the prices of some auctions. */
  q2: (t) =>
    t
      .stream(bids)
      .filter(({ auction }) => Number(auction) % 123 === 0)
      .map(priceOf)
      .to(results),
  /** Finds who sells in category 10 in three states. */
  q3: (t) => {
    const local = t
      .table('people', people)
      .filter('local', ({ state }) => ['OR', 'ID', 'CA'].includes(state))
    t.stream(auctions)
      .filter(({ category }) => category === 10)
      .keyBy('by-seller', ({ seller }) => seller, string)
      .lookup(local, ({ id }, { name, city, state }) => ({ name, city, state, id }))
      .to(results)
  },
  /** Averages the winning bids of each category. */
  q4: (t) => {
    winningBids(t)
      .groupBy('by-category', ([won]) => won!.auction.category, json<number>())
      .aggregate('totals', {
        init: () => ({ sum: 0, count: 0 }),
        add: ({ sum, count }, [won]) => ({ sum: sum + won!.bid.price, count: count + 1 }),
        subtract: ({ sum, count }, [won]) => ({ sum: sum - won!.bid.price, count: count - 1 }),
      })
      .updates()
      .map((total) => total && total.sum / total.count)
      .to(results)
  },
  /** Finds the auction with the most bids in the last ten seconds, every two seconds. */
  q5: (t) => {
    const counts = t
      .stream(bids)
      .window(hopping('10s', { every: '2s', ...GRACE }))
      .count('counts')
    counts.top('hottest', 1, (count) => count).to(results)
  },
  /** Averages the prices of each seller's last ten closed auctions. */
  q6: (t) => {
    const best = winningBids(t)
      .updates()
      .map((list) => list![0]!)
    const sold = json<{ seller: string; price: number }>()
    best
      .each(
        'closing',
        { state: sold, emits: sold, onTimer: ({ state, emit }) => emit(state.get()!) },
        ({ auction, bid }, { state, timer }) => {
          state.set({ seller: auction.seller, price: bid.price })
          timer.at(auction.expiresMs + 1)
        },
      )
      .keyBy('by-seller', ({ seller }) => seller, string)
      .aggregate('last', {
        init: (): number[] => [],
        add: (all, { price }) => [...all, price].slice(-10),
      })
      .updates()
      .map((prices) => prices && prices.reduce((a, b) => a + b) / prices.length)
      .to(results)
  },
  /** Finds the highest bid of every ten seconds. */
  q7: (t) => {
    const best = t.stream(bids).window(TEN_SECONDS).top('best', 1, priceOf)
    best
      .top('highest', 1, ([bid]) => bid!.price)
      .map(([row]) => row!.value[0])
      .to(results)
  },
  /** Finds the people who opened an auction within the ten seconds in which they registered. */
  q8: (t) => {
    const sellers = t.stream(auctions).keyBy('by-seller', ({ seller }) => seller, string)
    const windowOf = ({ atMs }: Person | Auction) => atMs - (atMs % 10_000)
    t.stream(people)
      .join('selling', sellers, { before: '10s', after: '10s', ...GRACE }, (person, auction) => ({
        person,
        auction,
      }))
      .filter(({ person, auction }) => windowOf(person) === windowOf(auction))
      .map(({ person }) => ({ name: person.name, startMs: windowOf(person) }))
      .distinct('once', { within: '1m' })
      .to(results)
  },
  /** Finds the winning bid of each auction. */
  q9: (t) =>
    winningBids(t)
      .updates()
      .map((list) => list?.[0])
      .to(results),
  /** Writes the bids in batches, here to nowhere. */
  q10: (t) => t.stream(bids).sink('files', () => {}),
  /** Counts the bids in each session of a bidder. */
  q11: (t) => {
    const byBidder = t.stream(bids).keyBy('by-bidder', ({ bidder }) => bidder, string)
    byBidder.window(session('10s', GRACE)).count('sessions').final().to(results)
  },
  /** Counts each bidder's bids by the time at which they were written. */
  q12: (t) => {
    const byBidder = t.stream(bids).keyBy('by-bidder', ({ bidder }) => bidder, string)
    byBidder.window(TEN_SECONDS).count('counts').final().to(results)
  },
  /** Adds a label from a small table to each bid. */
  q13: (t) => {
    const by = ({ auction }: Bid) => String(Number(auction) % 10_000)
    const table = t.table('labels', labels, { global: true })
    t.stream(bids)
      .lookup(table, { by }, (bid, label) => ({ ...bid, label }))
      .to(results)
  },
  /** Selects bids by their price in euros, and tells by day from by night. */
  q14: (t) => {
    t.stream(bids)
      .map((bid) => ({
        ...bid,
        price: bid.price * EUROS_PER_DOLLAR,
        hour: Math.floor(bid.atMs / 3_600_000) % 24,
      }))
      .filter(({ price }) => price > 1_000_000 && price < 50_000_000)
      .map(({ hour, ...bid }) => ({ ...bid, isByDay: hour >= 8 && hour <= 18 }))
      .to(results)
  },
  /** Reports the statistics of each day. */
  q15: (t) => dailyStatistics(t.stream(bids), () => 'every channel'),
  /** Reports the statistics of each channel and day. */
  q16: (t) => dailyStatistics(t.stream(bids), ({ channel }) => channel),
  /** Reports the prices of each auction and day. */
  q17: (t) => {
    t.stream(bids)
      .map(({ price }) => ({ count: 1, sum: price, min: price, max: price }))
      .window(DAYS)
      .reduce('prices', (a, b) => {
        return {
          count: a.count + 1,
          sum: a.sum + b.sum,
          min: Math.min(a.min, b.min),
          max: Math.max(a.max, b.max),
        }
      })
      .updates()
      .to(results)
  },
  /** Keeps the last bid of each bidder in each auction. */
  q18: (t) => {
    const byPair = t
      .stream(bids)
      .keyBy('by-pair', ({ auction, bidder }) => `${auction} ${bidder}`, string)
    byPair
      .reduce('last', (_, bid) => bid)
      .updates()
      .to(results)
  },
  /** Keeps the ten highest bids of each auction. */
  q19: (t) => t.stream(bids).top('highest', 10, priceOf).updates().to(results),
  /** Adds the auction to each bid in category 10. */
  q20: (t) => {
    const chosen = t.table('auctions', auctions).filter('chosen', ({ category }) => category === 10)
    t.stream(bids)
      .lookup(chosen, (bid, auction) => ({ bid, auction }))
      .to(results)
  },
  /** Takes the ID of the channel from the URL. */
  q21: (t) => {
    const idOf = ({ url }: Bid) => /[?&]channel_id=([^&]*)/.exec(url)?.slice(1) ?? []
    t.stream(bids)
      .flatMap((bid) => idOf(bid).map((channelId) => ({ ...bid, channelId })))
      .to(results)
  },
  /** Splits the path of the URL. */
  q22: (t) =>
    t
      .stream(bids)
      .map((bid) => ({ ...bid, folders: bid.url.split('/').slice(3, 6) }))
      .to(results),
} satisfies Readonly<Record<string, (t: Builder) => unknown>>

export type Query = keyof typeof QUERIES
