/** The part of a plan that concerns the object store: backups, faults, a clone and a rebuild. */
import type { SimRandom } from '../../../base/sim/random.ts'
import { localStoreSettings } from '../../../kafka/config/object-store.ts'
import { isCompacted, type Topic } from '../runner/topics.ts'
import type { Actor } from '../workloads/actors.ts'

export const STORE = 'store'

export interface StoreStep {
  readonly name: 'backup' | 'outage' | 'lossy' | 'slow' | 'clone' | 'rebuilt'
  readonly atMs: number
  readonly forMs: number
}

interface PlanWithoutStore {
  readonly safetyMs: number
  readonly settings: Readonly<Record<string, string>>
  readonly topics: readonly Topic[]
  readonly actors: readonly Actor[]
}

/** Gives the cluster a store, tiers some of its topics, and adds the steps. */
export function withStore<P extends PlanWithoutStore>(plan: P, random: SimRandom) {
  const steps = (name: StoreStep['name'], count: number, forMsMax: number): StoreStep[] =>
    Array.from({ length: count }, () => {
      return { name, atMs: random.below(plan.safetyMs), forMs: 1 + random.below(forMsMax) }
    })
  const tier = { 'remote.storage.enable': 'true', 'local.retention.ms': '1000' }
  // The checkers take any deletion in a tuner's topic for the end of the records' retention.
  const tuned = plan.actors.flatMap(({ spec }) => (spec.kind === 'tuner' ? spec.topic : []))
  const topics = plan.topics.map((topic) => {
    const isTiered = !isCompacted(topic) && !tuned.includes(topic.name) && random.chance(0.6)
    return isTiered ? { ...topic, configs: { ...topic.configs, ...tier } } : topic
  })
  const settings = {
    ...plan.settings,
    ...localStoreSettings(STORE),
    'remote.log.delete.delay.ms': random.pick(['1000', '5000']),
    'backup.retention.ms': random.pick(['-1', '-1', '10000']),
  }
  const storeSteps = [
    ...steps('backup', random.between(2, 4), 1),
    ...(['outage', 'lossy', 'slow'] as const).flatMap((name) => steps(name, random.below(2), 8000)),
    ...(['clone', 'rebuilt'] as const).flatMap((name) => steps(name, random.below(2), 30_000)),
  ]
  return { ...plan, topics, settings, storeSteps }
}
