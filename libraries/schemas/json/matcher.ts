/**
 * Applies the patterns of a JSON Schema in bounded time. JavaScript's engine is the fastest, but it
 * backtracks, so it gets only the strings for which its worst case is short. RE2 takes the others
 * in linear time. A pattern that RE2 lacks, such as one with a lookbehind, gets a time limit.
 */
import type * as Vm from 'node:vm'
import { RE2JS, RE2JSSyntaxException } from 're2js'
import { InvalidValueError } from '../schema.ts'
import { countedSearch, countsOf, QUANTIFIER } from './counted-search.ts'

/** Throws InvalidValueError if it exceeds the time limit. */
export type Matcher = (text: string) => boolean

const STEPS_MAX = 1e7
const TIMEOUT_MS = 1000
const REPETITION = /(?:[*+?]|\{[\d,]+\})\??/
const OPENING = /\((?:\?(?:<?[=!]|<[^>]+>|[\w-]*:))?/
const LONG_ESCAPE = /\\(?:[pPu]\{[^}]*\}|u[dD][89abAB]..\\u[dD][c-fC-F]..|u.{4}|x..|c.)/
/** A short escape, a character class, or one character. */
const ATOM = /\\.|\[(?:\\.|[^\\\]])*\]|./
const TOKEN = new RegExp(
  [REPETITION, OPENING, LONG_ESCAPE, ATOM].map(({ source }) => source).join('|'),
  'gsu',
)
const BACKREFERENCE = /^\\[1-9k]/
const LITERAL = /^(?:[^.^$]|\\\W)$/
/** RE2 reads a group with flags differently, and they change what a character matches. */
const hasFlags = (token: string): boolean => /^\(\?[\w-]+:$/.test(token)

/** Throws SyntaxError. */
export function matcherOf(source: string): Matcher {
  const native = new RegExp(source, 'u')
  const tokens: string[] = source.match(TOKEN) ?? []
  // The worst case is known to be short up to the first length, and long from the second.
  let [safeLength, unsafeLength] = [-1, Infinity]
  let bounded: Matcher | undefined
  return (text) => {
    const { length } = text
    if (length > safeLength && length < unsafeLength) {
      if (stepsOf(tokens, length) <= STEPS_MAX) safeLength = length
      else unsafeLength = length
    }
    if (length <= safeLength) return native.test(text)
    bounded ??= inParts(tokens) ?? linear(native, tokens) ?? limited(native, tokens)
    return bounded(text)
  }
}

/** Most lookaheads come first, and `^(?=A)B` matches if both `^A` and `^B` do. */
function inParts(tokens: readonly string[]): Matcher | undefined {
  const [start, opening] = tokens
  if (start !== '^' || (opening !== '(?=' && opening !== '(?!')) return undefined
  let [depth, end] = [0, 0]
  for (const [at, token] of tokens.entries()) {
    if (token[0] === '(') depth++
    if (token === ')' && --depth === 0) end ||= at
    if ((token === '|' && depth === 0) || BACKREFERENCE.test(token)) return undefined
  }
  const ahead = matcherOf(`^(?:${tokens.slice(2, end).join('')})`)
  const rest = matcherOf(`^${tokens.slice(end + 1).join('')}`)
  return (text) => ahead(text) === (opening === '(?=') && rest(text)
}

/** In how many ways a part of a pattern can match at one position, and the steps of each way. */
interface Cost {
  readonly ways: number
  readonly steps: number
  /** Whether its repetitions can divide a string in only one way. */
  readonly isDelimited?: boolean
}

/** Returns an upper bound for the steps of a backtracking search in a string of this length. */
function stepsOf(tokens: readonly string[], length: number): number {
  const group = (start: number) => ({ start, branches: [[]] as Cost[][] })
  const open = [group(0)]
  for (const [at, token] of tokens.entries()) {
    const { branches } = open.at(-1)!
    const parts = branches.at(-1)!
    if (token === '|') branches.push([])
    else if (token[0] === '(') open.push(group(at))
    else if (token === ')') {
      const { ways, steps } = eitherOf(branches)
      const [opening, ...body] = tokens.slice(open.pop()!.start, at)
      // The search never backtracks into a lookaround.
      const cost = /[=!]$/.test(opening!)
        ? { ways: 1, steps: ways * steps }
        : { ways, steps, isDelimited: !tokens.some(hasFlags) && isDelimited(body) }
      open.at(-1)!.branches.at(-1)!.push(cost)
    } else if (QUANTIFIER.test(token)) parts.push(repeated(parts.pop()!, token, length))
    else parts.push({ ways: 1, steps: BACKREFERENCE.test(token) ? length : 1 })
  }
  const { branches } = open[0]!
  const { ways, steps } = eitherOf(branches)
  return ways * steps * (tokens[0] === '^' && branches.length === 1 ? 1 : length + 1)
}

/** Recognizes a group such as `(-[a-z]+)`, with one quantifier and a delimiter at either end. */
function isDelimited(body: readonly string[]): boolean {
  const atoms = body.filter((token) => !QUANTIFIER.test(token))
  const isNested = atoms.some((token) => /^[(|]/.test(token) || BACKREFERENCE.test(token))
  if (isNested || body.length - atoms.length > 1) return false
  return [0, body.length - 1].some((at) => {
    const token = body[at] ?? ''
    if (!LITERAL.test(token) || QUANTIFIER.test(token) || QUANTIFIER.test(body[at + 1] ?? ''))
      return false
    const delimiter = [...token].at(-1)!
    return atoms.filter((atom) => new RegExp(atom, 'u').test(delimiter)).length === 1
  })
}

function eitherOf(branches: readonly (readonly Cost[])[]): Cost {
  let [ways, steps] = [0, 1]
  for (const parts of branches) {
    ways += parts.reduce((product, one) => product * one.ways, 1)
    steps = Math.max(
      steps,
      parts.reduce((sum, one) => sum + one.steps, 1),
    )
  }
  return { ways, steps }
}

function repeated({ ways, steps, isDelimited }: Cost, quantifier: string, length: number): Cost {
  const [min, max] = countsOf(quantifier)
  // Beyond its minimum, each repetition must consume a character.
  const count = Math.min(max, min + length)
  if (isDelimited && count > 1) return { ways: length + 1, steps: length + steps }
  return { ways: (count - min + 1) * ways ** count, steps: 1 + count * steps }
}

function linear(native: RegExp, tokens: readonly string[]): Matcher | undefined {
  if (tokens.some(hasFlags)) return undefined
  try {
    const pattern = RE2JS.compile(RE2JS.translateRegExp(native))
    return (text) => pattern.test(text)
  } catch (error) {
    if (error instanceof RE2JSSyntaxException) return undefined
    throw error
  }
}

function limited(native: RegExp, tokens: readonly string[]): Matcher {
  const slow = timed(native)
  if (tokens.some((token) => hasFlags(token) || BACKREFERENCE.test(token))) return slow
  const search = countedSearch(tokens)
  return (text) => search(text) ?? slow(text)
}

function timed(pattern: RegExp): Matcher {
  const { createContext, Script }: typeof Vm = process.getBuiltinModule('node:vm')
  const [script, context] = [new Script('pattern.test(text)'), createContext({ pattern })]
  return (text) => {
    try {
      return script.runInContext(Object.assign(context, { text }), { timeout: TIMEOUT_MS })
    } catch (error) {
      if ((error as { code?: string }).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error
      const problem = `cannot be matched with /${pattern.source}/ within ${TIMEOUT_MS} ms`
      throw new InvalidValueError(`${problem}; rewrite the pattern without lookarounds`)
    }
  }
}
