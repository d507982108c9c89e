/**
 * Translates a Java regular expression into a JavaScript one. The two dialects give the same text
 * different meanings, so every construct is translated explicitly, and one that has no exact
 * equivalent is rejected.
 */

/** The pattern is invalid, or uses a construct that cannot be translated. */
export class JavaRegexError extends Error {
  override readonly name = 'JavaRegexError'
}

export interface JavaRegex {
  /** The source of an equivalent RegExp with the `u` flag. */
  readonly source: string
  readonly groupCount: number
  readonly groupsByName: ReadonlyMap<string, number>
  /**
   * Groups inside a repeated group or a lookaround. They match the same text in both dialects, but
   * Java keeps what they captured in an earlier or abandoned attempt, and JavaScript does not.
   */
  readonly unreliableGroups: ReadonlySet<number>
}

interface Piece {
  readonly source: string
  readonly canBeEmpty: boolean
}

/** A single code point, or a set of them as the contents of a character class. */
type Member = number | string

const LINE_ENDS = '\\n\\r\\x85\\u2028\\u2029'
/** Java's `$` also matches before a final line terminator. */
const END = `(?:$|(?=\\r\\n$)|(?!(?<=\\r)\\n)(?=[${LINE_ENDS}]$))`
const ANCHORS: Readonly<Record<string, string>> = {
  '^': '^',
  '\\A': '^',
  $: END,
  '\\Z': END,
  '\\z': '$',
}
const CONTROLS: Readonly<Record<string, number>> = { a: 7, t: 9, n: 10, f: 12, r: 13, e: 27 }
const SETS: Readonly<Record<string, string>> = {
  d: '\\d',
  D: '\\D',
  w: '\\w',
  W: '\\W',
  s: '\\t-\\r ',
  S: '\\x00-\\x08\\x0e-\\x1f\\x21-\\u{10ffff}',
}
/** Java's POSIX classes contain only ASCII characters. */
const POSIX: ReadonlyMap<string, string> = new Map([
  ['Lower', 'a-z'],
  ['Upper', 'A-Z'],
  ['Alpha', 'a-zA-Z'],
  ['Digit', '0-9'],
  ['Alnum', 'a-zA-Z0-9'],
  ['XDigit', '0-9a-fA-F'],
  ['Punct', '\\x21-\\x2f\\x3a-\\x40\\x5b-\\x60\\x7b-\\x7e'],
  ['Graph', '\\x21-\\x7e'],
  ['Print', '\\x20-\\x7e'],
  ['Blank', '\\t '],
  ['Space', '\\t-\\r '],
  ['ASCII', '\\x00-\\x7f'],
])
const CATEGORY = /^(?:[LMNPSZ]|Nd)$/
const CASED_CATEGORY = /^L[lu]$/
const LETTERS = [...'abcdefghijklmnopqrstuvwxyz']

const literal = (code: number) => `\\u{${code.toString(16)}}`
const sourceOf = (member: Member) => (typeof member === 'number' ? literal(member) : member)

/** Throws `JavaRegexError`. */
export function translateJavaRegex(pattern: string): JavaRegex {
  return new Translator(pattern).translate()
}

class Translator {
  readonly #groupsByName = new Map<string, number>()
  readonly #unreliableGroups = new Set<number>()
  #rest: string
  #groupCount = 0
  #flags = { ignoresCase: false, isDotAll: false }

  constructor(pattern: string) {
    // Like Java, expand \Q...\E before parsing.
    this.#rest = pattern.replace(/\\Q(.*?)(?:\\E|$)|\\./gs, (all, quoted?: string) => {
      if (quoted === undefined) return all
      return [...quoted].map((one) => `\\x{${one.codePointAt(0)!.toString(16)}}`).join('')
    })
  }

  translate(): JavaRegex {
    const { source } = this.#alternatives()
    if (this.#rest !== '') throw new JavaRegexError("unmatched ')'")
    return {
      source,
      groupCount: this.#groupCount,
      groupsByName: this.#groupsByName,
      unreliableGroups: this.#unreliableGroups,
    }
  }

  /** Consumes the text that an anchored expression matches. */
  #take(expression: RegExp): RegExpExecArray | null {
    const match = expression.exec(this.#rest)
    if (match !== null) this.#rest = this.#rest.slice(match[0].length)
    return match
  }

  #unsupported(what: string): JavaRegexError {
    return new JavaRegexError(`${what} is not supported, at '${this.#rest}'`)
  }

  #alternatives(): Piece {
    const branches: Piece[] = []
    do {
      const terms: Piece[] = []
      while (!/^(?:[|)]|$)/.test(this.#rest)) terms.push(this.#term())
      branches.push({
        source: terms.map(({ source }) => source).join(''),
        canBeEmpty: terms.every(({ canBeEmpty }) => canBeEmpty),
      })
    } while (this.#take(/^\|/) !== null)
    return {
      source: branches.map(({ source }) => source).join('|'),
      canBeEmpty: branches.some(({ canBeEmpty }) => canBeEmpty),
    }
  }

  #term(): Piece {
    const anchor = this.#take(/^(?:[$^]|\\[AZz])/)
    if (anchor !== null) return { source: ANCHORS[anchor[0]]!, canBeEmpty: true }
    const flags = this.#take(/^\(\?([is]*)(?:-([is]*))?\)/)
    if (flags !== null) {
      this.#setFlags(flags)
      return { source: '', canBeEmpty: true }
    }
    const isCapturing = /^\((?!\?)|^\(\?<[a-zA-Z]/.test(this.#rest)
    const firstInnerGroup = this.#groupCount + (isCapturing ? 2 : 1)
    const atom = this.#atom()
    const quantifier = this.#take(/^([?*+]|\{(\d+)(?:,\d*)?\})(\??)/)
    if (quantifier === null) return atom
    if (this.#rest.startsWith('+')) throw this.#unsupported('a possessive quantifier')
    const [text, kind, least, lazy] = quantifier
    if (kind === '?') {
      // JavaScript's `?` does not accept an empty match of its operand, but an alternation does.
      const source = lazy === '' ? `(?:${atom.source}|)` : `(?:|${atom.source})`
      return { source, canBeEmpty: true }
    }
    if (atom.canBeEmpty) throw this.#unsupported('repeating a group that can be empty')
    this.#markUnreliable(firstInnerGroup)
    return { source: atom.source + text, canBeEmpty: kind === '*' || Number(least) === 0 }
  }

  #atom(): Piece {
    if (this.#rest.startsWith('(')) return this.#group()
    if (/^[?*+{]/.test(this.#rest)) throw this.#unsupported('a quantifier without an operand')
    let source: string
    if (this.#take(/^\./) !== null) source = this.#flags.isDotAll ? '[^]' : `[^${LINE_ENDS}]`
    else if (this.#take(/^\[/) !== null) source = this.#characterClass()
    else source = `[${this.#withOtherCase(sourceOf(this.#member()))}]`
    return { source, canBeEmpty: false }
  }

  #group(): Piece {
    const outerFlags = this.#flags
    const firstGroup = this.#groupCount + 1
    const lookaround = this.#take(/^\(\?<?[=!]/)
    const opening = lookaround?.[0] ?? this.#openGroup()
    const inner = this.#alternatives()
    if (this.#take(/^\)/) === null) throw new JavaRegexError("missing ')'")
    // Literals are escaped in the translated source, so these characters are quantifiers.
    if (opening.startsWith('(?<') && /[*+]|,\}/.test(inner.source)) {
      throw this.#unsupported('a lookbehind of unlimited length')
    }
    this.#flags = outerFlags
    if (lookaround !== null) this.#markUnreliable(firstGroup)
    const canBeEmpty = lookaround !== null || inner.canBeEmpty
    return { source: `${opening}${inner.source})`, canBeEmpty }
  }

  #openGroup(): string {
    const flags = this.#take(/^\(\?([is]*)(?:-([is]*))?:/)
    if (flags !== null) {
      this.#setFlags(flags)
      return '(?:'
    }
    const opening = this.#take(/^\((?:\?<([a-zA-Z][a-zA-Z0-9]*)>|(?!\?))/)
    if (opening === null) throw this.#unsupported('this kind of group or flag')
    this.#groupCount++
    const [, name] = opening
    if (name === undefined) return '('
    if (this.#groupsByName.has(name)) throw new JavaRegexError(`duplicate group name '${name}'`)
    this.#groupsByName.set(name, this.#groupCount)
    return '('
  }

  #setFlags([, on = '', off = '']: RegExpExecArray): void {
    const next = (flag: string, was: boolean) => (was || on.includes(flag)) && !off.includes(flag)
    const { ignoresCase, isDotAll } = this.#flags
    this.#flags = { ignoresCase: next('i', ignoresCase), isDotAll: next('s', isDotAll) }
  }

  #markUnreliable(firstGroup: number): void {
    for (let group = firstGroup; group <= this.#groupCount; group++) {
      this.#unreliableGroups.add(group)
    }
  }

  #characterClass(): string {
    const negation = this.#take(/^\^/)?.[0] ?? ''
    let contents = ''
    // In Java, a ']' in the first position is an ordinary character.
    do {
      if (/^(?:\[|&&)/.test(this.#rest)) throw this.#unsupported('combining character classes')
      const first = this.#member()
      contents += sourceOf(first)
      if (typeof first === 'number' && this.#take(/^-(?![[\]])/) !== null) {
        const last = this.#member()
        if (typeof last !== 'number' || last < first) throw new JavaRegexError('invalid range')
        contents += `-${literal(last)}`
      }
    } while (this.#take(/^\]/) === null)
    return `[${negation}${this.#withOtherCase(contents)}]`
  }

  /** Java's `(?i)` applies only to ASCII letters, unlike JavaScript's `i` flag. */
  #withOtherCase(contents: string): string {
    if (!this.#flags.ignoresCase) return contents
    const set = new RegExp(`[${contents}]`, 'u')
    const pairs = LETTERS.map((letter) => letter + letter.toUpperCase())
    return contents + pairs.filter((pair) => set.test(pair)).join('')
  }

  #member(): Member {
    const plain = this.#take(/^(?:([^\\])|\\([^a-zA-Z0-9]))/u)
    if (plain !== null) return (plain[1] ?? plain[2]!).codePointAt(0)!
    const hex = /^\\(?:x(\p{AHex}{2})|x\{(\p{AHex}{1,5})\}|u(?![dD][89a-fA-F])(\p{AHex}{4}))/u
    const code = this.#take(hex)
    if (code !== null) return Number.parseInt(code[1] ?? code[2] ?? code[3]!, 16)
    const letter = this.#take(/^\\([atnfredDwWsS])/)?.[1]
    if (letter !== undefined) return CONTROLS[letter] ?? SETS[letter]!
    const [text = '', sign, name = ''] = /^\\([pP])\{(\w+)\}/.exec(this.#rest) ?? []
    const isCategory =
      CATEGORY.test(name) || (CASED_CATEGORY.test(name) && !this.#flags.ignoresCase)
    const set = isCategory ? text : sign === 'p' ? POSIX.get(name) : undefined
    if (this.#rest === '') throw new JavaRegexError("missing ']'")
    if (set === undefined) throw this.#unsupported('this escape sequence')
    this.#rest = this.#rest.slice(text.length)
    return set
  }
}
