/** A client and a topic of its own for each test of `odradek/client`. */
import { randomUUID } from 'node:crypto'
import { type Clock, delay } from '../../../base/clock.ts'
import { realClock } from '../../../base/real/clock.ts'
import { until } from '../../../base/testing/until.ts'
import {
  type Client,
  type ClientOptions,
  type ConsumerRecord,
  connect,
  json,
  type LogFields,
  string,
  type Topic,
  topic,
} from '../../../libraries/client/client.ts'

export const REAL_TIME = { clock: realClock as Clock, connect }
/** Where the present test runs. `startSimulatedCluster` replaces both fields until it stops. */
export const stage = { ...REAL_TIME }

export const sleep = (delayMs: number): Promise<void> => delay(stage.clock, delayMs)

export type Numbers = Topic<string, number>

export interface Fixture extends AsyncDisposable {
  readonly client: Client
  readonly numbers: Numbers
  readonly group: string
  readonly logged: readonly LogFields[]
  /** Sends the numbers from `from` up to `to`, spread over `keys` keys. */
  fill(from: number, to: number, keys?: number): Promise<unknown>
  /** Reads the committed records of a topic, as far as it goes now. */
  readAll<K, V>(from: Topic<K, V>): Promise<ConsumerRecord<K, V>[]>
  /** Returns the sum of the group's committed offsets. */
  committed(): Promise<number>
  another(): Numbers
}

export async function fixture(
  brokers: string,
  partitions = 1,
  options: Partial<ClientOptions> = {},
): Promise<Fixture> {
  const logged: LogFields[] = []
  const client = await stage.connect({
    brokers,
    handleSignals: false,
    log: (_, fields) => logged.push(fields),
    ...options,
  })
  const another = () => topic(`t-${randomUUID()}`, { key: string, value: json<number>() })
  const numbers = another()
  const group = `g-${numbers.name}`
  await client.admin.createTopics([numbers], { partitions })
  return {
    client,
    numbers,
    group,
    logged,
    another,
    fill: (from, to, keys = 7) =>
      client.send(
        numbers,
        range(from, to).map((value) => ({ key: `k${value % keys}`, value })),
      ),
    async readAll(from) {
      const records = []
      for await (const record of client.read(from, { until: 'latest' })) records.push(record)
      return records
    },
    async committed() {
      const offsets = await client.admin.listGroupOffsets(group)
      return offsets.reduce((sum, { offset }) => sum + offset, 0)
    },
    [Symbol.asyncDispose]: client.close,
  }
}

export const range = (from: number, to: number): number[] =>
  Array.from({ length: to - from }, (_, at) => from + at)

export const sorted = (values: Iterable<number | null>): number[] =>
  [...values].map(Number).sort((a, b) => a - b)

export const eventually = (
  what: string,
  condition: () => boolean | Promise<boolean>,
): Promise<void> => until(what, condition, { clock: stage.clock })

/** A promise that a test resolves when it wants a handler to continue. */
export function gate(): { readonly opened: Promise<void>; open(): void } {
  let open = () => {}
  const opened = new Promise<void>((resolve) => {
    open = resolve
  })
  return { opened, open }
}
