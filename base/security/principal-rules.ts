/**
 * Implements `ssl.principal.mapping.rules` (KIP-371), which maps a certificate's subject to a
 * principal name. A rule is `RULE:pattern/name/`, optionally followed by L or U for lower or upper
 * case, or DEFAULT for the whole distinguished name. The first matching rule applies.
 */
import { UserError } from '../errors.ts'
import { DerError } from './der.ts'
import { type JavaRegex, JavaRegexError, translateJavaRegex } from './java-regex.ts'
import { subjectOf } from './subject.ts'

/** Returns the principal name, or undefined if no rule matches and the client must be rejected. */
export type NameOf = (subject: string) => string | undefined

const SETTING = 'ssl.principal.mapping.rules'
/** Splits rules as Kafka does: a comma inside a pattern does not end the rule. */
const RULE = /\s*(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)\/((?:\\.|[^\\/])*)\/([LU]?))\s*(?:,|\n|$)/y

/** Parses the mapping rules. Throws `UserError`. */
export function principalRules(text: string): NameOf {
  const rules: NameOf[] = []
  const rule = new RegExp(RULE)
  while (rule.lastIndex < text.length) {
    const from = rule.lastIndex
    const match = rule.exec(text)
    if (match === null) throw malformed(text.slice(from).trim())
    const [, isDefault, pattern = '', name = '', letters = ''] = match
    rules.push(isDefault === undefined ? ruleOf(pattern, name, letters) : (subject) => subject)
  }
  if (rules.length === 0) return (subject) => subject
  return (subject) => {
    for (const nameOf of rules) {
      const name = nameOf(subject)
      if (name !== undefined) return name
    }
    return undefined
  }
}

/**
 * Returns a function that maps a DER certificate to its principal name, or to undefined to reject
 * it.
 */
export function ownersBy(rules: string): (certificate: Buffer) => string | undefined {
  const nameOf = principalRules(rules)
  return (certificate) => {
    try {
      return nameOf(subjectOf(certificate))
    } catch (error) {
      if (error instanceof DerError) return undefined
      throw error
    }
  }
}

function ruleOf(pattern: string, name: string, letters: string): NameOf {
  let whole: RegExp
  let each: RegExp
  let replacement: Replacement
  try {
    const regex = translateJavaRegex(pattern)
    whole = new RegExp(`^(?:${regex.source})$`, 'u')
    each = new RegExp(regex.source, 'gu')
    replacement = parseReplacement(name, regex)
  } catch (error) {
    if (!(error instanceof JavaRegexError || error instanceof SyntaxError)) throw error
    throw malformed(`RULE:${pattern}/${name}/${letters}`, error)
  }
  return (subject) => {
    if (!whole.test(subject)) return undefined
    // Kafka tests the whole subject, but then replaces every match, which can be a shorter one.
    const principal = subject.replace(each, (...groups: (string | undefined)[]) =>
      replacement.map((part) => (typeof part === 'string' ? part : (groups[part] ?? ''))).join(''),
    )
    if (letters === 'L') return principal.toLowerCase()
    return letters === 'U' ? principal.toUpperCase() : principal
  }
}

/** Literal text and group numbers. */
type Replacement = readonly (string | number)[]

/** Parses a replacement as Java's `Matcher.appendReplacement` does. Throws `JavaRegexError`. */
function parseReplacement(text: string, regex: JavaRegex): Replacement {
  const { groupCount, groupsByName, unreliableGroups } = regex
  // Kafka treats a single reference to a nonexistent group as literal text. It garbles or rejects
  // other uses of such references, so they are rejected here.
  const missing = [...text.matchAll(/(\\?)\$(\d)/g)].filter((one) => Number(one[2]) > groupCount)
  const isEscaped = (one: RegExpMatchArray) => one[1] !== ''
  const isLiteral =
    groupCount === 0 ? missing.every(isEscaped) : missing.length < 2 && !missing.some(isEscaped)
  if (!isLiteral) throw new JavaRegexError(`the pattern has no group ${missing[0]![2]}`)
  const parts: (string | number)[] = []
  for (const [all, escaped, digits, name] of text.matchAll(/\\(.)|\$(\d+)|\$\{(\w+)\}|./gs)) {
    if (all === '$') throw new JavaRegexError("'$' must be followed by a group number or {name}")
    if (name !== undefined) {
      const group = groupsByName.get(name)
      if (group === undefined) throw new JavaRegexError(`the pattern has no group '${name}'`)
      parts.push(group)
    } else if (digits !== undefined && Number(digits[0]) <= groupCount) {
      // The group number is the longest prefix of the digits that names a group.
      let length = digits.length
      while (Number(digits.slice(0, length)) > groupCount) length--
      parts.push(Number(digits.slice(0, length)), digits.slice(length))
    } else parts.push(escaped ?? all)
  }
  const unreliable = parts.find((part) => typeof part === 'number' && unreliableGroups.has(part))
  if (unreliable === undefined) return parts
  throw new JavaRegexError(`group ${unreliable} is inside a repeated group or a lookaround`)
}

function malformed(rule: string, cause?: Error): UserError {
  const reason = cause === undefined ? '' : ` (${cause.message})`
  const example = 'a valid example is RULE:^CN=(.*?),.*$/$1/,DEFAULT'
  return new UserError(`${SETTING}: invalid rule '${rule}'${reason}; ${example}`, 2, { cause })
}
