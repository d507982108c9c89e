/**
 * A backtracking search that counts its steps, and gives up after a few. JavaScript's engine can be
 * stopped only by a timer, which costs as much as a thousand searches in an ordinary string.
 */

/** Whether a part of a pattern matches at `at` so that `next` accepts its end. */
type Part = (at: number, next: (end: number) => boolean) => boolean

const STEPS_MAX = 2000
const QUANTIFIERS: Readonly<Record<string, string>> = { '*': '{0,}', '+': '{1,}', '?': '{0,1}' }
export const QUANTIFIER = /^[*+?{]/

/** Returns the least and the greatest number of repetitions. */
export function countsOf(quantifier: string): [min: number, max: number] {
  const [min, max = min] = (QUANTIFIERS[quantifier[0]!] ?? quantifier).match(/\d+|(?<=,)(?=\})/g)!
  return [Number(min), max === '' ? Infinity : Number(max)]
}

/** The tokens must have no flags or backreferences. The result is undefined if it gives up. */
export function countedSearch(tokens: readonly string[]): (text: string) => boolean | undefined {
  let [read, steps, text] = [0, 0, '']
  const step = () => {
    if (++steps > STEPS_MAX) throw new RangeError('too many steps')
    return true
  }
  const startsBy = (last: number, matches: (start: number) => boolean) => {
    for (let at = 0; at <= last; at += text.codePointAt(at)! > 0xffff ? 2 : 1)
      if (step() && matches(at)) return true
    return false
  }
  const either = (): Part => {
    const branches = [sequence()]
    while (tokens[read++] === '|') branches.push(sequence())
    return (at, next) => branches.some((one) => step() && one(at, next))
  }
  const sequence = (): Part => {
    const parts: Part[] = []
    while (read < tokens.length && !'|)'.includes(tokens[read]!)) {
      const token = tokens[read++]!
      if (QUANTIFIER.test(token)) parts.push(repeated(parts.pop()!, token))
      else parts.push(token[0] === '(' ? group(token, either()) : atom(new RegExp(token, 'uy')))
    }
    return parts.reduceRight<Part>(
      (rest, one) => (at, next) => step() && one(at, (end) => rest(end, next)),
      (at, next) => next(at),
    )
  }
  const atom =
    (sticky: RegExp): Part =>
    (at, next) => {
      sticky.lastIndex = at
      return sticky.test(text) && next(sticky.lastIndex)
    }
  const group = (opening: string, body: Part): Part => {
    if (!/[=!]$/.test(opening)) return body
    const holds = opening.includes('<')
      ? (at: number) => startsBy(at, (start) => body(start, (end) => end === at))
      : (at: number) => body(at, () => true)
    return (at, next) => holds(at) === opening.endsWith('=') && next(at)
  }
  const repeated = (body: Part, quantifier: string): Part => {
    const [min, max] = countsOf(quantifier)
    return (start, next) => {
      // Beyond its minimum, each repetition must consume a character.
      const from = (at: number, count: number): boolean =>
        (count < max && body(at, (end) => (end > at || count < min) && more(end, count))) ||
        (count >= min && next(at))
      const more = (end: number, count: number) => step() && from(end, count + 1)
      return from(start, 0)
    }
  }
  const pattern = either()
  return (given) => {
    ;[steps, text] = [0, given]
    try {
      return startsBy(text.length, (start) => pattern(start, () => true))
    } catch (error) {
      // The stack may overflow before the steps are used up.
      if (error instanceof RangeError) return undefined
      throw error
    } finally {
      text = ''
    }
  }
}
