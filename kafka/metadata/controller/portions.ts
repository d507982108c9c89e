/**
 * Applies a large request in portions, between which the event loop serves other requests. This
 * suits requests in which each entity has its own result, so that they need not be atomic.
 */
import type { Decision, View } from './decision.ts'

const PORTION_ENTITIES = 250

export interface PortionDeps {
  /** Makes a decision, and resolves once its records are committed. */
  decide<T>(decision: (view: View) => Decision<T>): Promise<T>
  /** Resolves after the event loop has served other requests. */
  pause(): Promise<void>
}

export async function mapInPortions<I, R>(
  { pause }: PortionDeps,
  items: Iterable<I>,
  map: (item: I) => R,
): Promise<R[]> {
  const results: R[] = []
  for (const item of items) if (results.push(map(item)) % PORTION_ENTITIES === 0) await pause()
  return results
}

/** Returns the result of each portion. Items with the same key are in the same portion. */
export async function decideInPortions<I, R>(
  { decide, pause }: PortionDeps,
  items: Iterable<readonly [key: string, item: I]>,
  decidePortion: (view: View, items: I[]) => Decision<R>,
): Promise<R[]> {
  const byKey = new Map<string, I[]>()
  let count = 0
  for (const [key, item] of items) {
    if (byKey.has(key)) byKey.get(key)!.push(item)
    else byKey.set(key, [item])
    if (++count % PORTION_ENTITIES === 0) await pause()
  }
  const entities = [...byKey.values()]
  const results: R[] = []
  for (let at = 0; at < entities.length; at += PORTION_ENTITIES) {
    if (at > 0) await pause()
    const portion = entities.slice(at, at + PORTION_ENTITIES).flat()
    results.push(await decide((view) => decidePortion(view, portion)))
  }
  return results
}
