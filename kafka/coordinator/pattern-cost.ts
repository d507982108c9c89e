/** Limits the cost of a regular expression from a client, which runs on the event loop. */

/** At this cost, compiling a pattern or matching one topic name takes tens of milliseconds. */
export const PATTERN_COST_MAX = 2000
/** The same limit for a longer text, as its length times `costPerCharacter`. */
export const MATCH_COST_MAX = PATTERN_COST_MAX * 250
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

/** Estimates the cost of matching a whole text. A literal prefix is compared only once. */
export function costPerCharacter(text: string): number {
  return Math.max(1, patternCost(text.replace(/^[\w-]+(?=[\w-])/, '')))
}
