/**
 * Finds plain text in a key, a value or a header, ignoring case. The text may be written as it is
 * stored, or as the console displays it.
 */
import { escapeOf, jsonTokens, splitInvisible } from '../api/display.ts'
import { type Content, unescaped } from './content.ts'
import { TextProbe } from './text-probe.ts'

/** The place of a match. */
export interface Span {
  readonly text: string
  readonly start: number
  readonly end: number
}

/** Whatever the display may add to the stored text: spaces around marks, and escapes. */
const DISPLAY_ONLY = /u\+[0-9a-f]{4,6}|\\[nrt]|[\s{}[\],:]+/

/** The lower case of Σ depends on its place in a word. */
const folded = (text: string): string => text.toLowerCase().replaceAll('ς', 'σ')

const onOneLine = (json: string): string =>
  jsonTokens(json, false)
    .map(({ text }) => text)
    .join('')

const withEscapes = (text: string): string =>
  splitInvisible(text)
    .map((part, at) => (at % 2 === 0 ? part : escapeOf(part)))
    .join('')

export class TextSearch {
  readonly #wanted: string
  /** The wanted text as a part of JSON that is laid out on one line. */
  readonly #laidOut: string
  /** The parts that the stored text must contain for its displayed form to match. */
  readonly #words: readonly string[]
  readonly #isHex: boolean
  readonly #probe: TextProbe

  constructor(wanted: string) {
    this.#wanted = folded(wanted)
    this.#laidOut = /["{[]/.test(wanted) ? onOneLine(this.#wanted).trim() : this.#wanted
    this.#words = this.#wanted.split(DISPLAY_ONLY)
    this.#isHex = /^[0-9a-f]+$/.test(this.#wanted)
    this.#probe = new TextProbe(this.#words)
  }

  /** A quick test that `inContent` would find nothing, and that no text is hidden from it. */
  rulesOut({ plainBytes }: Content): boolean {
    return plainBytes !== undefined && this.#probe.rulesOut(plainBytes)
  }

  inText(text: string, wanted = this.#wanted): Span | undefined {
    const lower = folded(text)
    const start = lower.indexOf(wanted)
    if (start < 0) return undefined
    // A few letters, such as İ, have a longer lower case, which would shift the span.
    return { text: lower.length === text.length ? text : lower, start, end: start + wanted.length }
  }

  inContent(content: Content): Span | undefined {
    const stored = content.searchText
    const plain = unescaped(stored)
    const { reading } = content
    return (
      (reading && this.inText(reading.text)) ??
      this.inText(stored) ??
      (plain === stored ? undefined : this.inText(plain)) ??
      this.#inDisplay(stored, plain) ??
      (this.#isHex && content.isBinary ? this.inText(content.hex) : undefined)
    )
  }

  #inDisplay(stored: string, plain: string): Span | undefined {
    // Most searches are single words, and most records fail the second test.
    if (this.#words.length === 1) return undefined
    const lower = folded(stored === plain ? stored : stored + plain)
    if (!this.#words.every((word) => lower.includes(word))) return undefined
    if (!/^\s*[{["]/.test(stored)) return this.inText(withEscapes(stored))
    const line = withEscapes(onOneLine(stored))
    return (
      this.inText(line) ??
      this.inText(line, this.#laidOut) ??
      this.inText(unescaped(line), this.#laidOut) ??
      this.inText(withEscapes(stored))
    )
  }
}
