/** Generates the input of Nexmark: one person and three auctions for every 46 bids. */
import { SimRandom } from '../../../base/sim/random.ts'
import type { Auction, Bid, Person } from './nexmark-queries.ts'

export type Event =
  | { readonly topic: 'people'; readonly key: string; readonly value: Person }
  | { readonly topic: 'auctions'; readonly key: string; readonly value: Auction }
  | { readonly topic: 'bids'; readonly key: string; readonly value: Bid }

const EVENTS_PER_ROUND = 50
const AUCTIONS_PER_ROUND = 3
/** Bids go to the newest auctions, and come from the newest people. */
const OPEN_AUCTIONS = 100
const ACTIVE_PEOPLE = 1000
const STATES = ['AZ', 'CA', 'ID', 'OR', 'WA', 'WY']
const CHANNELS = ['web', 'app', 'mail', 'partner']

export function* nexmarkEvents(
  count: number,
  startMs: number,
  msPerEvent: number,
): Generator<Event> {
  const random = new SimRandom('nexmark')
  const recent = (newest: number, among: number) =>
    String(newest - random.below(Math.min(among, newest + 1)))
  for (let at = 0; at < count; at++) {
    const [round, place] = [Math.floor(at / EVENTS_PER_ROUND), at % EVENTS_PER_ROUND]
    const atMs = startMs + Math.floor(at * msPerEvent)
    const newest = round * AUCTIONS_PER_ROUND + Math.min(place, AUCTIONS_PER_ROUND) - 1
    if (place === 0) {
      const id = String(round)
      const value = {
        id,
        name: `Person ${id}`,
        city: `City ${round % 10}`,
        state: random.pick(STATES),
        atMs,
      }
      yield { topic: 'people', key: id, value }
    } else if (place <= AUCTIONS_PER_ROUND) {
      const id = String(newest)
      const expiresMs = atMs + Math.ceil(random.between(100, 2000) * msPerEvent)
      const value = {
        id,
        seller: recent(round, ACTIVE_PEOPLE),
        category: 10 + random.below(5),
        atMs,
        expiresMs,
      }
      yield { topic: 'auctions', key: id, value }
    } else {
      const auction = recent(newest, random.chance(0.5) ? 2 : OPEN_AUCTIONS)
      const price = Math.round(100 * 10 ** (random.below(6000) / 1000))
      const url = `https://example.com/${at % 7}/${at % 11}/${at % 13}/bid?channel_id=${at % 100}`
      const value = {
        auction,
        bidder: recent(round, ACTIVE_PEOPLE),
        price,
        channel: random.pick(CHANNELS),
        url,
        atMs,
      }
      yield { topic: 'bids', key: auction, value }
    }
  }
}
