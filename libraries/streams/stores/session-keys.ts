/** Reads the keys in the index of a session store. */
import { TIME_BYTES, timeAt } from '../state/layout.ts'

export const sessionStartMs = (key: string): number => timeAt(key, key.length - TIME_BYTES)

/**
 * Selects the index keys of the sessions that end at or after `farMs`, and of the earlier ones that
 * are chained to them by distances of at most `reachMs`, which one record can bridge.
 */
export function* mergeableSessions(
  keys: Iterable<string>,
  { farMs, reachMs, expiredMs }: Readonly<Record<'farMs' | 'reachMs' | 'expiredMs', number>>,
): Generator<string> {
  let chain: string[] = []
  let chainPrefix = ''
  let chainEndMs = 0
  for (const key of keys) {
    const prefix = key.slice(0, -2 * TIME_BYTES)
    const endMs = timeAt(key, prefix.length)
    if (prefix !== chainPrefix || sessionStartMs(key) > chainEndMs + reachMs) chain = []
    if (endMs >= expiredMs) chain.push(key)
    chainPrefix = prefix
    chainEndMs = endMs
    if (endMs >= farMs) yield* chain.splice(0)
  }
}
