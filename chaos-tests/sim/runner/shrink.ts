/**
 * Shrinks a failing plan by removing the faults, clients, topics, nodes and time that the failure
 * does not need. It uses delta debugging: first it removes halves, then quarters, and finally
 * single entries. A smaller plan is kept if `fails` reports that it still fails.
 */
import type { ActStep } from '../faults/operator-actions.ts'
import type { Actor } from '../workloads/actors.ts'
import { type FaultStep, type Plan, withFewerNodes } from './plan.ts'

/** Cluster sizes to try, smallest first. */
const NODES = [1, 3, 4]

export interface ShrinkOptions {
  /** Runs a plan; true when it still shows the failure. */
  readonly fails: (plan: Plan) => Promise<boolean>
  /** Maximum number of runs. */
  readonly runsMax: number
  readonly progress?: (plan: Plan, runs: number) => void
}

export async function shrink(plan: Plan, options: ShrinkOptions): Promise<Plan> {
  const shrinking = new Shrinking(plan, options)
  await shrinking.run()
  return shrinking.plan
}

class Shrinking {
  plan: Plan
  readonly #options: ShrinkOptions
  #runs = 0

  constructor(plan: Plan, options: ShrinkOptions) {
    this.plan = plan
    this.#options = options
  }

  /** Shrinks until nothing more can be removed or the budget of runs is used up. */
  async run(): Promise<void> {
    for (let before = Number.POSITIVE_INFINITY; sizeOf(this.plan) < before && this.#isAllowed;) {
      before = sizeOf(this.plan)
      await this.#cutTime()
      await this.#reduce<FaultStep>(this.plan.faults, (faults) => ({ ...this.plan, faults }))
      await this.#reduce<ActStep>(this.plan.acts ?? [], (acts) => ({ ...this.plan, acts }))
      await this.#reduce<Actor>(this.plan.actors, (actors) => ({ ...this.plan, actors }))
      await this.#cutTopics()
      await this.#cutNodes()
      await this.#simplify()
    }
  }

  get #isAllowed(): boolean {
    return this.#runs < this.#options.runsMax
  }

  /** Adopts the smaller plan if it still fails. */
  async #try(smaller: Plan): Promise<boolean> {
    if (!this.#isAllowed) return false
    this.#runs++
    if (!(await this.#options.fails(smaller))) return false
    this.plan = smaller
    this.#options.progress?.(smaller, this.#runs)
    return true
  }

  async #reduce<T>(entries: readonly T[], planOf: (kept: readonly T[]) => Plan): Promise<void> {
    let kept = entries
    for (let size = Math.ceil(kept.length / 2); size >= 1;) {
      let isSmaller = false
      for (let start = 0; start < kept.length && this.#isAllowed;) {
        const candidate = [...kept.slice(0, start), ...kept.slice(start + size)]
        if (await this.#try(planOf(candidate))) {
          kept = candidate
          isSmaller = true
        } else start += size
      }
      if (size === 1 && !isSmaller) return
      size = size === 1 ? 1 : Math.ceil(size / 2)
      if (!this.#isAllowed) return
    }
  }

  /** Shortens the safety phase, dropping the faults and actions that fall after its new end. */
  async #cutTime(): Promise<void> {
    for (const part of [0.25, 0.5, 0.75, 0.9]) {
      const safetyMs = Math.ceil(this.plan.safetyMs * part)
      const isThere = ({ atMs }: { readonly atMs: number }) => atMs < safetyMs
      const faults = this.plan.faults.filter(isThere)
      const acts = this.plan.acts?.filter(isThere)
      const shorter = { ...this.plan, safetyMs, faults, ...(acts === undefined ? {} : { acts }) }
      if (await this.#try(shorter)) return
    }
  }

  async #cutNodes(): Promise<void> {
    for (const nodes of NODES) {
      if (nodes >= this.plan.nodes || (await this.#try(withFewerNodes(this.plan, nodes)))) return
    }
  }

  async #cutTopics(): Promise<void> {
    for (const topic of this.plan.topics) {
      if (this.plan.topics.length === 1) return
      const topics = this.plan.topics.filter((other) => other !== topic)
      const actors = this.plan.actors.filter(({ spec }) => {
        return spec.kind === 'admin' || spec.kind === 'elector' || spec.topic !== topic.name
      })
      const acts = this.plan.acts?.filter((act) => !('topic' in act) || act.topic !== topic.name)
      await this.#try({ ...this.plan, topics, actors, ...(acts === undefined ? {} : { acts }) })
    }
  }

  /** Resets options that make a run harder to understand. */
  async #simplify(): Promise<void> {
    const { plan } = this
    if (plan.maybeProbability > 0) await this.#try({ ...plan, maybeProbability: 0 })
    if (plan.isCoreOnly) await this.#try({ ...this.plan, isCoreOnly: false })
    if (plan.roundTripsMs) await this.#try({ ...this.plan, roundTripsMs: undefined })
    if (plan.nodeSettings) await this.#try({ ...this.plan, nodeSettings: undefined })
    if (plan.disk !== 'typical') await this.#try({ ...this.plan, disk: 'typical' })
    if (plan.latency !== 'typical') await this.#try({ ...this.plan, latency: 'typical' })
  }
}

function sizeOf({ faults, acts = [], actors, topics, nodes, safetyMs }: Plan): number {
  return faults.length + acts.length + actors.length + topics.length + nodes + safetyMs / 1000
}
