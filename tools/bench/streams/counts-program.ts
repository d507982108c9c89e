/**
 * Counts the records of each key, and exits when some keys have been counted once.
 * Arguments: bootstrap, input topic, state directory, keys.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type * as Streams from '../../../libraries/streams/app.ts'

/** The bundle that users import, which loads faster than the separate modules. */
const BUNDLE: string = 'odradek/streams'
const { app, string, topic } = (await import(BUNDLE)) as typeof Streams
const [, , brokers = '', name = '', state = '', ...keys] = process.argv

const program = app(`node-${name}`, (t) => {
  return { counts: t.stream(topic(name, { key: string, value: string })).count('counts') }
})
await using running = await program.start({ brokers, state })
for (const key of keys) while ((await running.stores.counts.get(key)) !== 1) await sleep(100)
