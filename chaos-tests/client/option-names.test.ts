/** Every library rejects an unknown option before it connects, and lists the valid ones. */
import assert from 'node:assert/strict'
import { UserError } from '../../base/errors.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { closedAddress } from '../../base/testing/closed-address.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { connect } from '../../libraries/client/client.ts'
import type { LibraryOptions } from '../../libraries/client/options/connection-options.ts'
import { queue } from '../../libraries/queue/queue.ts'
import { avro, schemaRegistry } from '../../libraries/schemas/schemas.ts'
import {
  app,
  type Builder,
  calendar,
  hopping,
  session,
  sliding,
  string,
  topic,
  tumbling,
} from '../../libraries/streams/app.ts'
import { driver } from '../../libraries/streams/testing/driver.ts'

/** Calls a function of a library with `extra` among valid options. */
type Call = (extra: object) => unknown

const words = topic('words', { key: string, value: string })
const others = topic('others', { key: string, value: string })
const counter = app('counter', (t) => t.stream(words).count('counts'))
const nothing = () => {}
const both = (a: string, b: string) => a + b
const FOLD = { init: () => '', add: both }
let brokers: string

function inApp(build: (t: Builder, extra: object) => unknown): Call {
  return (extra) => app('shop', (t) => void build(t, extra))
}

function connecting(name: string, open: (options: LibraryOptions) => unknown) {
  const call: Call = (extra) => open({ brokers, connectTimeout: 0, log: nothing, ...extra })
  const oauth = { mechanism: 'OAUTHBEARER', token: 'token' }
  return {
    [name]: call,
    [`tls of ${name}`]: (extra: object) => call({ tls: extra }),
    [`sasl of ${name}`]: (extra: object) => call({ sasl: { user: 'a', password: 'b', ...extra } }),
    [`OAUTHBEARER of ${name}`]: (extra: object) => call({ sasl: { ...oauth, ...extra } }),
  }
}

const CALLS: Readonly<Record<string, Call>> = {
  ...connecting('connect', connect),
  ...connecting('queue', (options) => queue('jobs', string, options)),
  ...connecting('start', (options) => counter.start(options)),
  topic: (extra) => topic('words', { value: string, ...extra }),
  schemaRegistry: (extra) => schemaRegistry({ url: `http://${brokers}`, ...extra }),
  avro: (extra) => {
    const registry = schemaRegistry({ url: `http://${brokers}` })
    return avro(registry, { subject: 'words-value', version: 1, ...extra })
  },
  stream: inApp((t, extra) => t.stream(words, extra)),
  table: inApp((t, extra) => t.table('rows', words, extra)),
  each: inApp((t, extra) => t.each('read', words, extra, nothing)),
  'each of a stream': inApp((t, extra) => t.stream(words).each('read', extra, nothing)),
  mapAsync: inApp((t, extra) => t.stream(words).mapAsync('call', nothing, extra)),
  sink: inApp((t, extra) => t.stream(words).sink('write', nothing, extra)),
  distinct: inApp((t, extra) => t.stream(words).distinct('first', extra)),
  updates: inApp((t, extra) => t.table('rows', words).updates(extra)),
  lookup: inApp((t, extra) =>
    t.stream(words).lookup(t.table('rows', others), { wait: '1s', ...extra }, both),
  ),
  join: inApp((t, extra) =>
    t.stream(words).join('pairs', t.stream(others), { after: 1, grace: 0, ...extra }, both),
  ),
  'the codecs of join': inApp((t, extra) =>
    t.stream(words).join('pairs', t.stream(others), { after: 1, grace: 0 }, both, extra),
  ),
  aggregate: inApp((t, extra) => t.stream(words).aggregate('sums', { ...FOLD, ...extra })),
  'aggregate of windows': inApp((t, extra) =>
    t
      .stream(words)
      .window(tumbling('1m', { grace: 0 }))
      .aggregate('sums', { ...FOLD, ...extra }),
  ),
  tumbling: (extra) => tumbling('1m', { grace: 0, ...extra }),
  hopping: (extra) => hopping('1m', { grace: 0, every: '1s', ...extra }),
  calendar: (extra) => calendar('day', { grace: 0, timeZone: 'UTC', ...extra }),
  sliding: (extra) => sliding('1m', { grace: 0, ...extra }),
  session: (extra) => session('1m', { grace: 0, ...extra }),
  driver: (extra) => driver(counter, extra),
  'send of a driver': (extra) => driver(counter).send(words, 'key', 'value', extra),
}

/** Returns the message with which a call rejects an option. */
async function rejectionOf(call: Call, name: string): Promise<string> {
  const error = await (async () => call({ [name]: true }))().then(nothing, (thrown) => thrown)
  assert.ok(error instanceof UserError, `${name} was not rejected: ${error}`)
  assert.ok(error.message.includes(`has no option ${name};`), error.message)
  return error.message
}

describe('an unknown option', () => {
  before(async () => {
    brokers = await closedAddress()
  })

  for (const [what, call] of Object.entries(CALLS)) {
    it(`is an error in ${what}`, async () => {
      const random = new SimRandom(`${SEED} ${what}`)
      const valid = (await rejectionOf(call, 'toString')).split(' takes ')[1]!.split(', ')
      for (const name of valid) {
        const at = random.below(name.length)
        const misspelled = name.slice(0, at + 1) + name.slice(at)
        assert.match(await rejectionOf(call, misspelled), new RegExp(`did you mean ${name}\\?`))
      }
    })
  }

  it('is answered with our name for it', async () => {
    const cases = [
      [['connect', 'queue', 'start'], 'ssl', 'tls'],
      [['connect', 'queue', 'start'], 'login', 'sasl'],
      [['each', 'each of a stream', 'mapAsync', 'sink'], 'tries', 'attempts'],
      [['each', 'each of a stream', 'mapAsync', 'sink', 'stream', 'table'], 'dead', 'deadLetter'],
    ] as const
    for (const [calls, given, ours] of cases) {
      for (const what of calls) {
        assert.match(await rejectionOf(CALLS[what]!, given), new RegExp(`did you mean ${ours}\\?`))
      }
    }
  })

  it('is an error where a stream or a table takes none', () => {
    const windows = (t: Builder) => t.stream(words).window(tumbling('1m', { grace: 0 }))
    const cases: [(t: Builder) => object, string, ...unknown[]][] = [
      [(t) => t.stream(words), 'count', 'counts'],
      [(t) => t.stream(words), 'reduce', 'sums', both],
      [(t) => t.stream(words).split({ all: () => true }).all, 'map', both],
      [windows, 'count', 'counts'],
      [(t) => windows(t).count('counts'), 'final'],
      [(t) => t.table('rows', words).groupBy('groups', (row) => row, string), 'count', 'counts'],
    ]
    for (const [owner, name, ...given] of cases) {
      const call = inApp((t, extra) => Reflect.get(owner(t), name)(...given, extra))
      assert.throws(() => call({ ttl: '1d' }), { message: `${name}() takes no more options` })
    }
    assert.throws(() => Reflect.apply(app, null, ['shop', nothing, { ssl: true }]), /start\(\)/)
  })

  it("fails the record whose handler passes it to the context's send", async () => {
    const copy = app('copy', (t) => {
      t.each('copy', words, {}, (value, { key, send }) => {
        send(others, key, value, { timestamp: 1 } as object)
      })
    })
    await assert.rejects(driver(copy).send(words, 'key', 'value'), /has no option timestamp;/)
  })
})
