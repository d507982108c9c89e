/**
 * Parses `sasl.jaas.config`: `MODULE FLAG name=value ...;`. As in Kafka, names and values can be in
 * single or double quotes, and both kinds of Java comment are allowed. Error messages never quote
 * the text, because it contains passwords.
 */
import { UserError } from '../errors.ts'

export interface JaasEntry {
  /** The class name of the login module. */
  readonly module: string
  readonly options: ReadonlyMap<string, string>
}

interface Token {
  readonly kind: 'text' | '=' | ';'
  readonly text: string
}

const FLAGS = /^(required|requisite|sufficient|optional)$/i
const SKIPPED = /\s+|\/\/[^\r\n]*|\/\*.*?\*\//sy
const QUOTED = /(["'])((?:\\.|(?!\1)[^\\])*)\1/sy
const WORD = /(?:(?!\/[/*])[^\s"'=;])+/y
const ESCAPES: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
}

/** Parses a configuration with exactly one login module. Throws UserError. */
export function parseJaas(setting: string, text: string): JaasEntry {
  const invalid = (reason: string) =>
    new UserError(`${setting}: ${reason}; use the form MODULE required name="value";`)
  const tokens = tokenize(text)
  if (tokens === undefined) throw invalid('a quote or a comment is not closed')
  const [module, flag] = tokens
  if (module?.kind !== 'text') throw invalid('the login module is missing')
  if (flag === undefined || !FLAGS.test(flag.text)) throw invalid('the control flag is missing')
  const options = new Map<string, string>()
  let at = 2
  for (; tokens[at]?.kind === 'text'; at += 3) {
    const value = tokens[at + 2]
    if (tokens[at + 1]?.kind !== '=' || value?.kind !== 'text') {
      throw invalid(`option ${(at + 1) / 3} has no value`)
    }
    options.set(tokens[at]!.text, value.text)
  }
  if (tokens[at]?.kind !== ';') throw invalid('the options do not end with a semicolon')
  if (at + 1 < tokens.length) throw invalid('only one login module is allowed')
  return { module: module.text, options }
}

/** Returns the words and quoted strings, or undefined if a quote or comment is not closed. */
export function jaasTexts(text: string): string[] | undefined {
  return tokenize(text)?.map((token) => token.text)
}

/** Returns undefined if a quote or comment is not closed. */
function tokenize(text: string): Token[] | undefined {
  const tokens: Token[] = []
  let at = 0
  const take = (pattern: RegExp) => {
    pattern.lastIndex = at
    const match = pattern.exec(text)
    if (match !== null) at = pattern.lastIndex
    return match
  }
  while (at < text.length) {
    if (take(SKIPPED) !== null) continue
    const next = text[at]
    if (next === '=' || next === ';') {
      tokens.push({ kind: next, text: next })
      at++
      continue
    }
    const quoted = take(QUOTED)
    const value = quoted === null ? take(WORD)?.[0] : unescapeText(quoted[2]!)
    if (value === undefined) return undefined
    tokens.push({ kind: 'text', text: value })
  }
  return tokens
}

function unescapeText(text: string): string {
  return text.replace(/\\(?:([0-3][0-7]{2}|[0-7]{1,2})|(.))/gs, (_, octal?: string, other = '') =>
    octal === undefined
      ? (ESCAPES[other] ?? other)
      : String.fromCharCode(Number.parseInt(octal, 8)),
  )
}
