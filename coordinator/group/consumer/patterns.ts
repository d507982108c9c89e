/** Compiles and caches the regular expressions of subscriptions, and limits their cost. */
import { type Pattern, patternOf } from '../../../base/pattern.ts'

const CACHED_MAX = 256
/** At this cost, compiling a pattern or matching one topic name takes tens of milliseconds. */
export const PATTERN_COST_MAX = 2000
/** A case-insensitive range of non-ASCII characters is compiled one code point at a time. */
const WIDE_CHARACTER_COST = 500
const UNICODE_CLASS_COST = 20

/** Matches a quotation, an escape, a character class, a counted repetition or one character. */
const TOKEN =
  /\\Q.*?(?:\\E|$)|\\x\{\w*\}|\\.|\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]\\])*\]|\{\d+,?\d*\}|./gs

/**
 * Estimates the size of the compiled program from the text. RE2 matches in time proportional to
 * that size, but it expands counted repetitions, so a short pattern can be very large.
 */
export function patternCost(text: string): number {
  if (text.length > PATTERN_COST_MAX) return text.length
  const starts: number[] = []
  let cost = 0
  let last = 0
  for (const [token] of text.matchAll(TOKEN)) {
    if (token === '(') starts.push(cost++)
    else if (token === ')') last = ++cost - (starts.pop() ?? 0)
    else if (token.length > 1 && token.startsWith('{')) {
      const count = Math.max(1, ...token.match(/\d+/g)!.map(Number))
      cost += last * (count - 1)
      last *= count
    } else {
      last = token.startsWith('\\Q') ? token.length : 1
      cost += last
    }
    if (cost > PATTERN_COST_MAX) return cost
  }
  const count = (pattern: RegExp) => text.match(pattern)?.length ?? 0
  return (
    cost + count(/\\x\{|[^\0-\x7f]/g) * WIDE_CHARACTER_COST + count(/\\p/gi) * UNICODE_CLASS_COST
  )
}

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
