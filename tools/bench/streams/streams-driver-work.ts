/** The workload of the test driver benchmark: `json`, `count` or `each`. Prints JSON results. */
import assert from 'node:assert/strict'
import type * as Streams from '../../../libraries/streams/app.ts'
import type * as Testing from '../../../libraries/streams/testing/driver.ts'

/** Import by package name, as an application would. */
const PACKAGE = 'odradek/streams'
const RECORDS = 200_000
const KEYS = 1000
/** Pads an order to 100 bytes. */
const ITEM = 'x'.repeat(60)

const [, , work] = process.argv
const beganMs = performance.now()
const { app, json, string, topic, tumbling }: typeof Streams = await import(PACKAGE)
const importMs = performance.now() - beganMs
const { driver }: typeof Testing = await import(`${PACKAGE}/testing`)

const value = json<{ user: string; amount: number; item: string }>()
const orders = topic('orders', { key: string, value })
const results = topic('results', { key: string, value: json<number>() })
const load = app('load', (t) => {
  if (work === 'each') {
    t.each('sum', orders, { state: json<number>() }, ({ amount }, { key, state, send }) => {
      const sum = (state.get() ?? 0) + amount
      state.set(sum)
      send(results, key, sum)
    })
  } else if (work === 'count') {
    const minutes = t.stream(orders).window(tumbling('1m', { grace: '10s' }))
    minutes
      .count('counts')
      .updates()
      .to(results, (_, { key }) => key)
  } else {
    t.stream(orders)
      .map(({ amount }) => amount)
      .to(results)
  }
})

const declaredMs = performance.now()
const d = driver(load)
const send = (user: string) => d.send(orders, user, { user, amount: 1, item: ITEM })
await send('first')
const readyMs = performance.now() - declaredMs

const before = process.cpuUsage()
for (let i = 0; i < RECORDS; i++) await send(`user-${i % KEYS}`)
const { user, system } = process.cpuUsage(before)
assert.equal(d.read(results).length, RECORDS + 1)
const rate = (RECORDS / (user + system)) * 1e6
const measurements = { 'import ms': importMs, 'ready ms': readyMs, [`${work} records/CPU-s`]: rate }
process.stdout.write(JSON.stringify(measurements))
