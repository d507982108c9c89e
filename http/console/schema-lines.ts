/** Lays out a schema in lines, so that two versions can be compared. */
import type { SchemaVersion } from '../api/subjects.ts'

/** An object or an array that takes at most this many characters stays on one line. */
const INLINE_MAX = 90
const INDENT_MAX = 40
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s"{}[\],:]+/g

const spaced = (token: string) => (token === ',' || token === ':' ? `${token} ` : token)

/** The references come first, because a new version may change nothing else. */
export function schemaLines(version: Pick<SchemaVersion, 'format' | 'schema' | 'references'>) {
  const { format, schema, references } = version
  return [
    ...references.map((one) => `// ${one.name}: version ${one.version} of ${one.subject}`),
    ...(format === 'PROTOBUF' ? schema.trimEnd().split(/\r?\n/) : jsonLines(schema)),
  ]
}

/** Works on tokens, because JSON.parse would round large numbers. */
function jsonLines(text: string): string[] {
  const tokens = text.match(JSON_TOKEN) ?? []
  const lines = ['']
  let depth = 0
  const breakLine = () => lines.push('  '.repeat(Math.max(0, Math.min(depth, INDENT_MAX))))
  for (let at = 0; at < tokens.length; at++) {
    const token = tokens[at]!
    const opens = token === '{' || token === '['
    // The outer levels are always expanded, so that each field has a line of its own.
    const end = opens && depth > 1 ? inlineEnd(tokens, at) : undefined
    if (token === '}' || token === ']') {
      depth--
      breakLine()
    }
    const part = tokens.slice(at, (end ?? at) + 1)
    lines[lines.length - 1] += token === ',' ? token : part.map(spaced).join('')
    if (end !== undefined) at = end
    else if (opens || token === ',') {
      depth += Number(opens)
      breakLine()
    }
  }
  return lines.filter((line) => line.trim() !== '')
}

/** Returns the index of the closing token, if the value that starts at `start` fits one line. */
function inlineEnd(tokens: readonly string[], start: number): number | undefined {
  for (let [at, depth, length] = [start, 0, 0]; at < tokens.length && length < INLINE_MAX; at++) {
    const token = tokens[at]!
    length += spaced(token).length
    if (token === '{' || token === '[') depth++
    else if ((token === '}' || token === ']') && --depth === 0) return at
  }
  return undefined
}
