/**
 * Parses Java properties files as Kafka does, with escapes, continuation lines, comments and all
 * three separators.
 */
import { UserError } from './errors.ts'

export interface Property {
  readonly name: string
  readonly value: string
  /** The 1-based number of the entry's first line. */
  readonly line: number
}

/** Distinguishes a stray backslash from one that continues a secret, which is never quoted. */
export interface SettingNames {
  isKnown(name: string): boolean
  isSecret(name: string): boolean
}

interface LogicalLine {
  readonly text: string
  readonly isJoined: boolean
  readonly line: number
}

const ESCAPES: Readonly<Record<string, string>> = { t: '\t', n: '\n', r: '\r', f: '\f' }

/** Matches the start of a setting. Continued JAAS login module options can match as well. */
const SETTING = /^([a-z][\w-]*(?:\.[\w-]+)+) *(?:=|:(?!\d))/

/** Decodes a file that was saved as UTF-8, UTF-16 or Latin-1. */
export function textOfFile(bytes: Buffer): string {
  const isLittle = bytes[0] === 0xff && bytes[1] === 0xfe
  const isBig = bytes[0] === 0xfe && bytes[1] === 0xff
  if (!isLittle && !isBig) {
    const text = bytes.toString('utf8')
    // Invalid UTF-8 suggests a single-byte encoding from an old Windows editor.
    return text.includes('\uFFFD') ? bytes.toString('latin1') : text
  }
  const even = bytes.subarray(0, bytes.length - (bytes.length % 2))
  return (isBig ? Buffer.from(even).swap16() : even).toString('utf16le')
}

/** Returns entries in file order, including duplicates (the last one wins). Throws UserError. */
export const propertiesIn = (text: string, names: SettingNames): Property[] =>
  logicalLines(text, names).map(parseEntry)

/** Returns the entries that a backslash continues on another line. */
export const joinedPropertiesIn = (text: string, names: SettingNames): Property[] =>
  logicalLines(text, names)
    .filter(({ isJoined }) => isJoined)
    .map(parseEntry)

/** Drops comments and blank lines, and joins continuation lines. */
function logicalLines(text: string, names: SettingNames): LogicalLine[] {
  const lines: LogicalLine[] = []
  let open: LogicalLine | undefined
  const natural = text.replace(/^\uFEFF/, '').split(/\r\n|\n|\r/)
  natural.forEach((raw, index) => {
    const part = raw.replace(/^[ \t\f]+/, '')
    if (open === undefined && (part === '' || part.startsWith('#') || part.startsWith('!'))) return
    const next = SETTING.exec(part)?.[1] ?? ''
    const isKnown = names.isKnown(next)
    if (open !== undefined && next !== '' && (isKnown || !names.isSecret(parseEntry(open).name))) {
      const named = isKnown ? `, ${next}` : ''
      throw new UserError(
        `line ${index} ends in a backslash, which joins it with the next setting${named}; ` +
          'remove the backslash',
      )
    }
    const joined: LogicalLine = {
      text: (open?.text ?? '') + part,
      line: open?.line ?? index + 1,
      isJoined: open !== undefined,
    }
    if (endsOpen(part)) {
      open = { ...joined, text: joined.text.slice(0, -1) }
    } else {
      open = undefined
      lines.push(joined)
    }
  })
  if (open !== undefined) lines.push(open)
  return lines
}

/** An odd number of backslashes at the end continues the line. */
function endsOpen(part: string): boolean {
  return /(?:^|[^\\])(?:\\\\)*\\$/.test(part)
}

/** Parses one entry. The name ends at the first unescaped '=', ':' or whitespace. */
function parseEntry({ text, line }: LogicalLine): Property {
  let end = 0
  while (end < text.length && !/[=: \t\f]/.test(text[end]!)) end += text[end] === '\\' ? 2 : 1
  const rest = text.slice(end).replace(/^[ \t\f]*[=:]?[ \t\f]*/, '')
  return { name: unescapeText(text.slice(0, end), line), value: unescapeText(rest, line), line }
}

function unescapeText(text: string, line: number): string {
  return text.replace(/\\(u[0-9a-fA-F]{4}|u|.|$)/gs, (_all, code: string) => {
    if (code === 'u')
      throw new UserError(`line ${line}: \\u must be followed by four hexadecimal digits`)
    if (code.length > 1) return String.fromCharCode(Number.parseInt(code.slice(1), 16))
    return ESCAPES[code] ?? code
  })
}
