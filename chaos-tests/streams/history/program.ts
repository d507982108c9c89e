/** The program whose versions a history deploys. Each feature has its own topics. */
import {
  type App,
  app,
  type Builder,
  json,
  string,
  topic,
  tumbling,
} from '../../../libraries/streams/app.ts'

export type Feature = 'billing' | 'sums' | 'windows' | 'relay' | 'copy'

export const LOOKUPS = ['direct', 'keyBy', 'map', 'beside a handler'] as const

export interface Version {
  readonly name: string
  readonly features: ReadonlySet<Feature>
  /** The operators that sum the topic `usage`. */
  readonly sums: readonly string[]
  readonly accept: readonly string[]
  /** What the orders and the prices pass on their way to the lookup. */
  readonly lookup: (typeof LOOKUPS)[number]
  /** The rest is what an error can advise. */
  readonly isRekeyed?: boolean
  readonly isBackdated?: boolean
  readonly hasRetention?: boolean
  readonly hasSendsTo?: boolean
  readonly copiesTable?: boolean
}

export const WINDOW_MS = 60_000
export const ROW_COUNT = 5
/** The price of an order whose key has no row. */
export const NO_PRICE = -1

const numbers = (name: string) => topic(name, { key: string, value: json<number>() })

/** Returns the name of a topic that each application name has for itself. */
export const outputOf = ({ name }: Version, kind: 'billed' | 'latest' | 'copy') => `${kind}.${name}`

const FEATURES: Record<Feature, (t: Builder, version: Version, notified: number[]) => object> = {
  billing(t, version, notified) {
    const prices = t.table('prices', numbers('prices'), { backdate: version.isBackdated })
    const { lookup } = version
    const read = t.stream(numbers('orders'))
    const orders = lookup === 'keyBy' ? read.keyBy('by-item', (_, key) => key, string) : read
    if (lookup === 'beside a handler') orders.each('notify', {}, (id) => void notified.push(id))
    orders
      .leftLookup(
        lookup === 'map' ? prices.map('mapped', (price) => price) : prices,
        (id, price) => [id, price ?? NO_PRICE],
      )
      .to(topic(outputOf(version, 'billed'), { key: string, value: json<number[]>() }))
    return {}
  },
  sums(t, { sums, isRekeyed }) {
    const read = t.stream(numbers('usage'))
    const keyed = isRekeyed ? read.keyBy('by-key', (_, key) => key, string) : read
    return Object.fromEntries(sums.map((name) => [name, keyed.reduce(name, (a, b) => a + b)]))
  },
  windows(t, { hasRetention }) {
    const windows = tumbling(WINDOW_MS, {
      grace: '5s',
      retention: hasRetention ? '400d' : undefined,
    })
    const events = t.stream(numbers('events'), { time: (atMs) => atMs })
    return { counts: events.window(windows).count('counts') }
  },
  relay(t, version) {
    const latest = numbers(outputOf(version, 'latest'))
    const options = { sendsTo: version.hasSendsTo ? [latest] : [] }
    t.each('relay', numbers('readings'), options, (id, { send }) => {
      send(latest, `row-${id % ROW_COUNT}`, id)
    })
    return { latest: t.table('latest', latest) }
  },
  copy(t, version) {
    const catalog = numbers('catalog')
    const rows = version.copiesTable ? t.table('catalog', catalog).updates() : t.stream(catalog)
    rows.map((value) => value as number).to(numbers(outputOf(version, 'copy')))
    return {}
  },
}

/** `notified` receives the orders for which a handler is called. */
export function programOf(version: Version, notified: number[]): App<object> {
  const program = app(version.name, (t) => {
    return Object.assign(
      {},
      ...Array.from(version.features, (one) => FEATURES[one](t, version, notified)),
    )
  })
  return Object.assign(program, { accepted: version.accept })
}
