import assert from 'node:assert/strict'
import { app, json, string, topic } from 'odradek/streams'
import { driver } from 'odradek/streams/testing'

const clicks = topic('clicks', { key: string, value: string })
const counts = topic('counts', { key: string, value: json<number>() })
const counter = app('counter', (t) => {
  t.each('count', clicks, { state: json<number>(), attempts: 2 }, (page, { key, state, send }) => {
    const count = (state.get() ?? 0) + 1
    state.set(count)
    send(counts, key, count)
  })
})

const d = driver(counter, { partitions: 3 })
await d.send(clicks, 'ann', '/home')
await d.send(clicks, 'ann', '/shop')
assert.deepEqual(d.read(counts), [{ key: 'ann', value: 1 }, { key: 'ann', value: 2 }])
await d.crash()
assert.equal(d.store('count').get('ann'), 2)
