/**
 * Parses record filters. The user says whether a filter is plain text or an expression.
 *
 *     expression = conjunction { "or" conjunction }
 *     conjunction = term { "and" term }
 *     term = "not" term | "(" expression ")" | "exists" path | path "exists"
 *          | path operator literal
 *     path = root { "." name | "[" ( string | index ) "]" }
 */
import { LosslessNumber } from 'lossless-json'
import { parseIsoTime } from './iso-time.ts'

const NESTING_MAX = 16
export const FILTER_BYTES_MAX = 1024

export class FilterError extends Error {
  override readonly name = 'FilterError'
  /** Starts at 1. */
  readonly column: number

  constructor(message: string, column: number) {
    super(`Invalid filter at column ${column}: ${message}`)
    this.column = column
  }
}

const ROOTS = ['key', 'value', 'header', 'partition', 'offset', 'timestamp'] as const

export interface Path {
  readonly root: (typeof ROOTS)[number]
  /** For a header, the only step is its name. */
  readonly steps: readonly string[]
}

export type Literal = string | number | bigint | LosslessNumber | boolean | null
export type Operator = '=' | '!=' | '<' | '<=' | '>' | '>=' | 'contains'

export type Filter =
  | { readonly kind: 'text'; readonly text: string }
  | { readonly kind: 'and' | 'or'; readonly terms: readonly Filter[] }
  | { readonly kind: 'not'; readonly term: Filter }
  | { readonly kind: 'exists'; readonly path: Path }
  | {
      readonly kind: 'regex'
      readonly path: Path
      readonly source: string
      readonly column: number
    }
  | {
      readonly kind: 'compare'
      readonly path: Path
      readonly operator: Operator
      readonly literal: Literal
    }

const SPACE = /\s*/y
const NAME = /[\p{L}\p{N}_$@-]+/uy
const HEADER_NAME = /[\p{L}\p{N}_$@.-]+/uy
const STRING = /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'/sy
const NUMBER = /-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?(?![\w.-])/y
const OPERATOR = /!=|<=|>=|==?|<|>|~|contains\b/iy
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t' }

/** Returns undefined for an empty filter, which matches every record. Throws FilterError. */
export function parseFilter(source: string, isText = false): Filter | undefined {
  const text = source.trim()
  if (text === '') return undefined
  return isText ? { kind: 'text', text } : new Parser(source).whole()
}

/** Returns the key that every matching record must have, if the filter demands one. */
export function requiredKey(filter: Filter | undefined): string | undefined {
  if (filter?.kind === 'and') return filter.terms.map(requiredKey).find((key) => key !== undefined)
  if (filter?.kind !== 'compare' || filter.operator !== '=' || filter.literal === null) {
    return undefined
  }
  const { root, steps } = filter.path
  return root === 'key' && steps.length === 0 ? String(filter.literal) : undefined
}

/** An integer that a double cannot hold exactly becomes a bigint. */
export function exactNumber(text: string): number | bigint {
  const number = Number(text)
  return Number.isSafeInteger(number) || !/^-?\d{1,400}$/.test(text) ? number : BigInt(text)
}

class Parser {
  readonly #source: string
  #at = 0

  constructor(source: string) {
    this.#source = source
  }

  whole(): Filter {
    const filter = this.#list('or', 0)
    this.#take(SPACE)
    if (this.#at < this.#source.length) throw this.#expected('`and`, `or` or the end')
    return filter
  }

  #list(kind: 'and' | 'or', depth: number): Filter {
    const next = () => (kind === 'or' ? this.#list('and', depth) : this.#term(depth))
    const terms = [next()]
    while (this.#word(kind)) terms.push(next())
    return terms.length === 1 ? terms[0]! : { kind, terms }
  }

  #term(depth: number): Filter {
    if (depth > NESTING_MAX) {
      throw new FilterError(`it is nested more than ${NESTING_MAX} levels deep`, this.#at)
    }
    if (this.#word('not')) return { kind: 'not', term: this.#term(depth + 1) }
    if (this.#token(/\(/y)) return this.#closed(this.#list('or', depth + 1))
    if (this.#word('exists')) {
      const isCall = this.#token(/\(/y) !== undefined
      const test: Filter = { kind: 'exists', path: this.#path() }
      return isCall ? this.#closed(test) : test
    }
    const path = this.#path()
    if (this.#word('exists')) return { kind: 'exists', path }
    const operator = this.#token(OPERATOR)?.toLowerCase().replace('==', '=')
    if (operator === undefined) throw this.#expected('=, !=, <, <=, >, >=, ~, contains or exists')
    this.#take(SPACE)
    const column = this.#at + 1
    if (operator === '~') {
      const source = this.#take(STRING)?.slice(1, -1)
      if (source === undefined) throw this.#expected('a regular expression in quotes')
      return { kind: 'regex', path, source, column }
    }
    let literal = this.#literal()
    if (path.root === 'timestamp' && typeof literal === 'string') {
      literal = /^\d{4}-\d\d-\d\d(T.*(Z|[+-]\d\d:\d\d))?$/.test(literal)
        ? parseIsoTime(literal)
        : NaN
      if (Number.isNaN(literal)) {
        throw new FilterError(
          'expected a valid time with a zone, such as "2026-03-01T12:00Z"',
          column,
        )
      }
    }
    return { kind: 'compare', path, operator: operator as Operator, literal }
  }

  #closed(filter: Filter): Filter {
    if (this.#token(/\)/y) === undefined) throw this.#expected('a closing parenthesis')
    return filter
  }

  #path(): Path {
    const root = ROOTS.find((name) => this.#word(name))
    if (root === undefined) throw this.#expected(`a field: ${ROOTS.join(', ')}`)
    const steps: string[] = []
    const stepsMax = { key: Infinity, value: Infinity, header: 1 }[root as string] ?? 0
    while (steps.length < stepsMax) {
      const step = this.#step(root === 'header' ? HEADER_NAME : NAME)
      if (step === undefined) break
      steps.push(step)
    }
    if (root === 'header' && steps.length === 0) throw this.#expected('a name, as in header.source')
    return { root, steps }
  }

  #step(name: RegExp): string | undefined {
    if (this.#take(/\./y)) {
      const step = this.#take(name)
      if (step === undefined) throw this.#expected('a name after the dot')
      return step
    }
    if (this.#take(/\[/y) === undefined) return undefined
    const step = this.#string() ?? this.#token(/\d+/y)
    if (step === undefined) throw this.#expected('an index, or a name in quotes')
    if (this.#token(/\]/y) === undefined) throw this.#expected('a closing bracket')
    return step
  }

  #literal(): Literal {
    const text = this.#string()
    if (text !== undefined) return text
    const number = this.#token(NUMBER)
    // A decimal may have more digits than a double.
    if (number !== undefined && /^-?(0|[1-9]\d*)\.\d+$/.test(number) && number.length > 16) {
      return new LosslessNumber(number)
    }
    if (number !== undefined) return exactNumber(number)
    for (const value of [true, false, null]) if (this.#word(String(value))) return value
    throw this.#expected('text in quotes, a number, true, false or null')
  }

  #string(): string | undefined {
    return this.#token(STRING)
      ?.slice(1, -1)
      .replace(/\\(u[0-9a-fA-F]{4}|.)/gs, (_, escaped: string) => {
        if (escaped.length === 5) return String.fromCharCode(Number.parseInt(escaped.slice(1), 16))
        return ESCAPES[escaped] ?? escaped
      })
  }

  #word(word: string): boolean {
    return this.#token(new RegExp(String.raw`${word}\b`, 'iy')) !== undefined
  }

  #token(pattern: RegExp): string | undefined {
    this.#take(SPACE)
    return this.#take(pattern)
  }

  #take(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.#at
    const found = pattern.exec(this.#source)?.[0]
    this.#at += found?.length ?? 0
    return found
  }

  #expected(what: string): FilterError {
    return new FilterError(`expected ${what}`, this.#at + 1)
  }
}
