/** The functions that instrumented code calls. One instance serves one run of one test. */
export class Switches {
  /** The mutants that changed a value, or that would have if they were switched on. */
  readonly reached = new Set<number>()
  steps = 0
  readonly #active: ReadonlySet<number>
  readonly #stepLimit: number

  constructor(active: readonly number[] = [], stepLimit = Number.POSITIVE_INFINITY) {
    this.#active = new Set(active)
    this.#stepLimit = stepLimit
  }

  get isOverLimit(): boolean {
    return this.steps > this.#stepLimit
  }

  /** The mutant replaces the value of a condition with `constant`. */
  force(id: number, constant: boolean, value: unknown): unknown {
    return this.#applies(id, Boolean(value) !== constant) ? constant : value
  }

  /** The mutant gives the opposite result for equal operands. */
  compare(id: number, left: number, operator: string, right: number): boolean {
    const isEqual = left <= right && left >= right
    const isMutated = this.#applies(id, isEqual)
    if (isEqual) return operator.endsWith('=') !== isMutated
    return operator.startsWith('<') ? left < right : left > right
  }

  #applies(id: number, differs: boolean): boolean {
    this.steps++
    if (this.isOverLimit) throw new Error('The test exceeded its step limit')
    if (!differs) return false
    this.reached.add(id)
    return this.#active.has(id)
  }
}
