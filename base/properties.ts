/**
 * Parses Java properties files as Kafka does, with escapes, continuation lines, comments and all
 * three separators.
 */
import { Pair, parseLines } from 'dot-properties'
import { UserError } from './errors.ts'

export interface Property {
  readonly name: string
  readonly value: string
  /** The 1-based number of the entry's first line. */
  readonly line: number
  /** Whether a backslash continues the entry on another line. */
  readonly isJoined: boolean
}

/** Distinguishes a stray backslash from one that continues a secret, which is never quoted. */
export interface SettingNames {
  isKnown(name: string): boolean
  isSecret(name: string): boolean
}

/** Matches the start of a setting. Continued JAAS login module options can match as well. */
const SETTING = /^([a-z][\w-]*(?:\.[\w-]+)+) *(?:=|:(?!\d))/
/** Java rejects this, as in `C:\users`, but the parser would drop the backslash. */
const BAD_ESCAPE = /(?<!\\)(?:\\\\)*\\u(?![0-9a-fA-F]{4})/

/** Returns entries in file order, including duplicates (the last one wins). Throws UserError. */
export function propertiesIn(file: string, names: SettingNames): Property[] {
  // The parser continues a name only after LF.
  const text = file.replace(/\r\n?/g, '\n')
  const properties: Property[] = []
  let nextLine = 1
  for (const node of parseLines(text, true)) {
    const parts = text.slice(node.range[0], node.range.at(-1)).split('\n')
    const line = nextLine
    nextLine += parts.length
    if (!(node instanceof Pair)) continue
    for (const [at, part] of parts.entries()) {
      if (at > 0) expectNoSetting(part, line + at - 1, node.key, names)
      if (BAD_ESCAPE.test(part))
        throw new UserError(`line ${line + at}: \\u must be followed by four hexadecimal digits`)
    }
    properties.push({ name: node.key, value: node.value, line, isJoined: parts.length > 1 })
  }
  return properties
}

/** Rejects a `continuation` of the setting `name` that is a setting itself. */
function expectNoSetting(continuation: string, line: number, name: string, names: SettingNames) {
  const next = SETTING.exec(continuation.trimStart())?.[1]
  if (next === undefined || (!names.isKnown(next) && names.isSecret(name))) return
  const named = names.isKnown(next) ? `, ${next}` : ''
  throw new UserError(
    `line ${line} ends in a backslash, which joins it with the next setting${named}; ` +
      'remove the backslash',
  )
}
