/** A seed from its number to its plan, and the sentence for one that fails. */
import { SimRandom } from '../../../base/sim/random.ts'
import { MIX, type PaceName } from './paces.ts'
import { makePlan, type Plan, type PlanOptions } from './plan.ts'
import type { RunResult } from './sim-run.ts'

/** What a run is like when nobody says. */
export const paceOfSeed = (seed: number): PaceName => new SimRandom(seed).split('mix').pick(MIX)

export function planOfSeed(seed: number, options: PlanOptions = {}): Plan {
  // A time that somebody wants is a short one.
  const pace = options.safetyMs === undefined ? paceOfSeed(seed) : 'crowded'
  return makePlan(seed, new SimRandom(seed), { pace, ...options })
}

export function describePlan(plan: Plan): string {
  const kinds = [...new Set(plan.faults.map(({ name }) => name))].join(' ')
  const { nodes, actors, faults, acts } = plan
  const operator = acts === undefined ? '' : `, ${acts.length} acts`
  return `${nodes} nodes, ${actors.length} clients, ${faults.length} faults (${kinds})${operator}`
}

/** undefined: all promises were kept. */
export function complaintOf({ plan, violations }: RunResult): string | undefined {
  const [first] = violations
  if (first === undefined) return undefined
  const more = violations.length > 1 ? ` and ${violations.length - 1} more` : ''
  return `seed ${plan.seed}: ${first.checker}: ${first.message}${more}`
}
