/** Turns a seed into a plan, and describes plans and failures in one line. */
import { SimRandom } from '../../../base/sim/random.ts'
import { MIX, type PaceName } from './paces.ts'
import { makePlan, type Plan, type PlanOptions } from './plan.ts'
import type { RunResult } from './sim-run.ts'

/** Returns the default pace of a seed. */
export const paceOfSeed = (seed: number): PaceName => new SimRandom(seed).split('mix').pick(MIX)

export function planOfSeed(seed: number, options: PlanOptions = {}): Plan {
  // An explicit duration implies a short run.
  const pace = options.safetyMs === undefined ? paceOfSeed(seed) : 'crowded'
  return makePlan(seed, new SimRandom(seed), { pace, ...options })
}

export function describePlan(plan: Plan): string {
  const kinds = [...new Set(plan.faults.map(({ name }) => name))].join(' ')
  const { nodes, actors, faults, acts } = plan
  const operator = acts === undefined ? '' : `, ${acts.length} operator actions`
  const planned = `${faults.length} planned faults (${kinds})`
  return `${nodes} nodes, ${actors.length} clients, ${planned}${operator}`
}

/** Describes a run's first violation, or returns undefined if there is none. */
export function describeFailure({ plan, violations }: RunResult): string | undefined {
  const [first] = violations
  if (first === undefined) return undefined
  const more = violations.length > 1 ? ` and ${violations.length - 1} more` : ''
  return `seed ${plan.seed}: ${first.checker}: ${first.message}${more}`
}
