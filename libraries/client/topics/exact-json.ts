/**
 * JSON that preserves Infinity and NaN, which `JSON.stringify` writes as null. They are written as
 * number literals, so that the text is still valid JSON for every other reader.
 */

const NAN = '0e999'
const LITERALS = new Map([
  [Number.POSITIVE_INFINITY, '1e999'],
  [Number.NEGATIVE_INFINITY, '-1e999'],
  [Number.NaN, NAN],
])
const STRINGS_AND_NUMBERS = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g

/** Returns the exact JSON of a value, given the `text` that `JSON.stringify` has made of it. */
export function exactJsonOf(value: unknown, text: string): string {
  if (!text.includes('null') || !mayBeInexact(value)) return text
  const mark = markFor(text)
  const marked = JSON.stringify(value, (_, one) => {
    return LITERALS.has(one) ? mark + LITERALS.get(one) : one
  })
  return marked.replace(new RegExp(`"${mark}([^"]+)"`, 'g'), '$1')
}

export function parseExactJson(text: string): unknown {
  if (!text.includes(NAN)) return JSON.parse(text)
  const mark = markFor(text)
  const marked = text.replace(STRINGS_AND_NUMBERS, (token) => (token === NAN ? `"${mark}"` : token))
  return JSON.parse(marked, (_, one) => (one === mark ? Number.NaN : one))
}

/** This check is much faster than a replacer function, and most nulls are real. */
function mayBeInexact(value: unknown): boolean {
  if (typeof value === 'number') return !Number.isFinite(value)
  if (typeof value !== 'object' || value === null) return false
  return 'toJSON' in value || Object.values(value).some(mayBeInexact)
}

/** Returns a string that does not occur in the text. */
function markFor(text: string): string {
  let serial = 0
  while (text.includes(`#${serial}#`)) serial++
  return `#${serial}#`
}
