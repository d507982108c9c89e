/** Compiles and caches the regular expressions of subscriptions, and limits their cost. */
import { type Pattern, patternOf } from '../../../../base/pattern.ts'
import { PATTERN_COST_MAX, patternCost } from '../../pattern-cost.ts'

const CACHED_MAX = 256

export class Patterns {
  readonly #compiled = new Map<string, Pattern>()

  cached(text: string): Pattern | undefined {
    return this.#compiled.get(text)
  }

  /** Resolves with the pattern, or with the reason why it is rejected. */
  async compile(text: string): Promise<Pattern | string> {
    let pattern = this.#compiled.get(text)
    if (pattern !== undefined) return pattern
    if (patternCost(text) > PATTERN_COST_MAX) {
      return (
        `is too expensive: it may have at most ${PATTERN_COST_MAX} characters, ` +
        'counting each repetition such as {100} in full'
      )
    }
    pattern = await patternOf(text)
    if (pattern === undefined) return 'is not a valid RE2 regular expression'
    if (this.#compiled.size >= CACHED_MAX)
      this.#compiled.delete(this.#compiled.keys().next().value!)
    this.#compiled.set(text, pattern)
    return pattern
  }
}
