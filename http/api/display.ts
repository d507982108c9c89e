/**
 * How the console displays text. A search uses the same functions, so that it finds what a list
 * shows. JSON is split into tokens and never parsed, so every number keeps its digits.
 */
import type { Payload } from './records.ts'
export interface Token {
  readonly kind: 'name' | 'string' | 'literal' | 'mark'
  readonly text: string
}

/** The closing quotation mark is optional, because lists show only the start of a value. */
const TOKEN = /"[^"\\]*(?:\\.?[^"\\]*)*"?|[{}[\],:]|[^\s"{}[\],:]+/gs
const INDENT_LEVELS_MAX = 40

/** Lays the text out on one line, or with one member per line if `isIndented`. */
export function jsonTokens(json: string, isIndented: boolean): Token[] {
  const texts = json.match(TOKEN) ?? []
  const tokens: Token[] = []
  let depth = 0
  const newLine = () => `\n${'  '.repeat(Math.max(0, Math.min(depth, INDENT_LEVELS_MAX)))}`
  const opens = (text?: string) => text === '{' || text === '['
  const closes = (text?: string) => text === '}' || text === ']'
  const layOut = (mark: string, at: number) => {
    if (mark === ':') return ': '
    if (mark === ',') return `,${isIndented ? newLine() : ' '}`
    depth += opens(mark) ? 1 : -1
    if (!isIndented) return mark
    if (opens(mark)) return closes(texts[at + 1]) ? mark : `${mark}${newLine()}`
    return opens(texts[at - 1]) ? mark : `${newLine()}${mark}`
  }
  texts.forEach((text, at) => {
    if (/^[{}[\],:]$/.test(text)) tokens.push({ kind: 'mark', text: layOut(text, at) })
    else if (!text.startsWith('"')) tokens.push({ kind: 'literal', text })
    else tokens.push({ kind: texts[at + 1] === ':' ? 'name' : 'string', text })
  })
  return tokens
}

/** Matches characters that are invisible or that reorder text, except the joiner within emoji. */
const INVISIBLE = /((?!\u200d\p{Extended_Pictographic})[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}])/u

/** Splits text so that each odd element is one invisible character. */
export function splitInvisible(text: string): string[] {
  return text.split(INVISIBLE)
}

const SHORT_ESCAPES: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }

export function escapeOf(character: string): string {
  const code = character.codePointAt(0)!.toString(16).toUpperCase().padStart(4, '0')
  return SHORT_ESCAPES[character] ?? `U+${code}`
}

/** Returns the text of a payload only if it is exactly the payload's bytes, in UTF-8. */
export function plainTextOf({ format, schema, isTruncated, text }: Payload): string | undefined {
  const isPlain = (format === 'text' || format === 'json') && schema === undefined
  return isPlain && !isTruncated ? text : undefined
}
