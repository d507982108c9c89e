/** Draws the history of a deployment, and plays it on a simulated cluster. */
import { SimRandom } from '../../../base/sim/random.ts'
import { Site } from '../backlog/site.ts'
import { ACTIONS, type ActionName, actionOf } from './actions.ts'
import { type Cause, Deployment } from './deployment.ts'
import { type Feature, LOOKUPS, type Version } from './program.ts'

export interface History {
  readonly features: readonly Feature[]
  readonly lookup?: Version['lookup']
  /** After the actions of each step, the application runs until it has the right results. */
  readonly steps: readonly (readonly ActionName[])[]
}

const FEATURES: readonly Feature[] = ['billing', 'sums', 'windows', 'relay', 'copy']
const STEP_COUNT = 7

export function historyOf(seed: number): History {
  const random = new SimRandom(`history ${seed}`)
  const features = [...new Set([FEATURES[seed % FEATURES.length]!, random.pick(FEATURES)])]
  const names = (Object.keys(ACTIONS) as ActionName[]).filter((name) => {
    return features.includes(actionOf(name).feature ?? features[0]!)
  })
  const shared = names.filter((name) => !actionOf(name).isAlone)
  const steps = Array.from({ length: STEP_COUNT }, (): ActionName[][] => {
    const first = random.pick(names)
    if (!actionOf(first).isAlone) return [[first, random.pick(shared), 'traffic']]
    // A mistake in a deployment is usually followed by a rollback, and by another attempt.
    const repeats = first.endsWith('a sum') ? random.below(3) : 0
    const back: ActionName[][] = [['deploy the previous version'], ['traffic']]
    return [[first], ['traffic'], ...Array.from({ length: repeats }, () => back).flat()]
  })
  return { features, lookup: random.pick(LOOKUPS), steps: steps.flat() }
}

/** Returns the causes for which the application has stopped. */
export async function playHistory(
  seed: number,
  { features, steps, lookup = 'direct' }: History,
): Promise<Cause[]> {
  const stops: Cause[] = []
  await Site.play(`history ${seed}`, async (site) => {
    const deployment = new Deployment(
      site,
      new SimRandom(`actions ${seed}`),
      new Set(features),
      lookup,
    )
    await deployment.createInputs()
    site.lines.push(`seed ${seed}, features ${features}, lookup ${lookup}`)
    for (const step of [['traffic'] as const, ...steps]) {
      site.lines.push(`step: ${step.join('; ')}`)
      for (const name of step) await actionOf(name).run(deployment)
      await deployment.settle()
    }
    stops.push(...deployment.stops)
  })
  return stops
}
