/** Keeps a program supplied with input, and compares its results with the right ones. */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import { until } from '../../base/testing/until.ts'
import { type Client, string, topic } from '../../libraries/client/client.ts'
import { sleep } from './processes.ts'

export const textTopic = (name: string) => topic(name, { key: string, value: string })

/** Repeats a step until the result is disposed of. */
export function repeat(step: () => Promise<unknown>, everyMs = 200): AsyncDisposable {
  let isRunning = true
  const done = (async () => {
    while (isRunning) await Promise.all([step(), sleep(everyMs)])
  })()
  // Disposal reports the error.
  done.catch(() => {})
  return {
    [Symbol.asyncDispose]() {
      isRunning = false
      return done
    },
  }
}

/** Waits until a measure of the results has changed twice, as once can be work in flight. */
export async function progress(measure: () => Promise<unknown>): Promise<void> {
  const seen = new Set<string>()
  const hasChanged = async () => seen.add(String(await measure())).size > 2
  await until('the program makes progress', hasChanged, { intervalMs: 1000, timeoutMs: 180_000 })
}

/** Returns the committed records of a topic. */
export async function recordsOf(client: Client, name: string) {
  const records = []
  for await (const record of client.read(textTopic(name), { until: 'latest' })) records.push(record)
  return records
}

/** Waits until `read` returns the expected lines in any order, and fails with the difference. */
export async function untilEqual(
  read: () => Promise<readonly string[]>,
  expected: readonly string[],
): Promise<void> {
  assert.notEqual(expected.length, 0)
  const sorted = expected.toSorted()
  let found: readonly string[] = []
  const isEqual = async () => {
    found = (await read()).toSorted()
    return isDeepStrictEqual(found, sorted)
  }
  const only = (lines: readonly string[], others: readonly string[]) =>
    lines
      .filter((line) => !others.includes(line))
      .join(' ')
      .slice(0, 300)
  const difference = () =>
    `${found.length} results equal the ${sorted.length} right ones; ` +
    `missing: ${only(sorted, found)}; unexpected: ${only(found, sorted)}`
  await until(difference, isEqual, { intervalMs: 1000, timeoutMs: 180_000 })
}
