/**
 * Translates the regular expressions of Java, Python and older JavaScript to JavaScript's Unicode
 * mode, which the validator uses.
 */

const FLAGS = /^(\^?)\(\?([is]{1,2})\)/
/** An escape, a character class, a quantifier, the start of a named group, or one character. */
const TOKEN =
  /\\[pP]\{\w+\}|\\u\w{4}|\\x\w\w|\\.|\[(?:\\.|[^\\\]])*\]|\{\d+(?:,\d*)?\}|\(\?P?<\w+>|./gsu
const CLASS_ITEM = /\\[pP]\{\w+\}|\\u\w{4}|\\x\w\w|\\.|./gsu
const OUTSIDE_CLASS: ReadonlyMap<string, string> = new Map([
  ['\\A', '^'],
  ['\\z', '$'],
  ['\\Z', '(?=\\n?$)'],
  ...[...'{}]'].map((one): [string, string] => [one, `\\${one}`]),
])
const LETTERS = [...'abcdefghijklmnopqrstuvwxyz'].flatMap((one) => [one, one.toUpperCase()])

function compiles(pattern: string): boolean {
  try {
    return Boolean(new RegExp(pattern, 'u'))
  } catch {
    return false
  }
}

/** Returns undefined if the pattern has no translation. */
export function portable(pattern: string): string | undefined {
  if (compiles(pattern)) return pattern
  const flags = FLAGS.exec(pattern)?.[2] ?? ''
  const translated = pattern.replace(FLAGS, '$1').replace(TOKEN, (token) => {
    if (token === '.' && flags.includes('s')) return '[^]'
    const isClass = token.length > 1 && token.startsWith('[')
    const plain = isClass ? classOf(token) : (OUTSIDE_CLASS.get(token) ?? itemOf(token))
    if (!flags.includes('i')) return plain
    if (isClass) return caseless(plain)
    return /^([a-z]|\\[ux]\w+)$/i.test(token) ? caseless(`[${token}]`) : plain
  })
  return compiles(translated) ? translated : undefined
}

/** Unicode mode rejects escaped punctuation such as `\-`, and Python's named groups. */
function itemOf(token: string): string {
  if (!/^\\[ !"#%&',:;<=>@_`~-]$/.test(token)) return token.replace('(?P<', '(?<')
  return `\\x${token.charCodeAt(1).toString(16)}`
}

/** A hyphen next to a set, as in `[\w-.]`, stands for itself. */
function classOf(token: string): string {
  const items: string[] = token.match(CLASS_ITEM)!
  const isSet = (at: number) => /^\\[dpsw]/i.test(items[at] ?? '')
  const isLiteral = (at: number) => items[at] === '-' && (isSet(at - 1) || isSet(at + 1))
  return items.map((item, at) => itemOf(isLiteral(at) ? '\\-' : item)).join('')
}

/** As in Java, `(?i)` applies only to ASCII letters. */
function caseless(set: string): string {
  if (!compiles(set)) return set
  const isNegated = set.startsWith('[^')
  const [exact, folded] = ['u', 'iu'].map((flags) => new RegExp(set, flags))
  const others = LETTERS.filter((one) => exact!.test(one) !== folded!.test(one)).join('')
  if (others === '') return set
  return isNegated ? `(?:(?![${others}])${set})` : `(?:${set}|[${others}])`
}
