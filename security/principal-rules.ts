/**
 * Implements `ssl.principal.mapping.rules` (KIP-371), which maps a certificate's subject to a
 * principal name. A rule is `RULE:pattern/name/`, optionally followed by L or U for lower or upper
 * case, or DEFAULT for the whole distinguished name. The first matching rule applies.
 */
import { UserError } from '../base/errors.ts'
import { DerError } from './der.ts'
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
  try {
    whole = new RegExp(`^(?:${pattern})$`)
  } catch (error) {
    throw malformed(`RULE:${pattern}/${name}/${letters}`, error)
  }
  return (subject) => {
    const groups = whole.exec(subject)
    if (groups === null) return undefined
    const made = name.replace(/\\(.)|\$(\d)/g, (all, literal?: string, group?: string) => {
      if (literal !== undefined) return literal
      // As in Kafka, a reference to a group that does not exist is kept as literal text.
      return Number(group) < groups.length ? (groups[Number(group)] ?? '') : all
    })
    if (letters === 'L') return made.toLowerCase()
    return letters === 'U' ? made.toUpperCase() : made
  }
}

const malformed = (rule: string, cause?: unknown) =>
  new UserError(
    `${SETTING}: invalid rule '${rule}'; a valid example is RULE:^CN=(.*?),.*$/$1/,DEFAULT`,
    2,
    { cause },
  )
