/**
 * Finds the record names of a stored schema, for subject name strategies. This runs on the event
 * loop, so it only scans the text, which is known to be valid.
 */
import type { Schema } from './records.ts'

const TOKEN =
  /"[^"\\]*(?:\\.[^"\\]*)*"|'[^'\\]*(?:\\.[^'\\]*)*'|\/\/.*|\/\*[\s\S]*?\*\/|[\w.]+|[{}[\]:;=]/g

const known = new WeakMap<Schema, readonly string[]>()

export function recordNamesOf(schema: Schema): readonly string[] {
  if (!known.has(schema)) {
    const tokens = (schema.text.match(TOKEN) ?? []).filter((token) => !token.startsWith('/'))
    known.set(schema, schema.format === 'PROTOBUF' ? messagesIn(tokens) : namesIn(schema, tokens))
  }
  return known.get(schema)!
}

function messagesIn(tokens: readonly string[]): string[] {
  const names: string[] = []
  const scopes = ['']
  for (const [at, token] of tokens.entries()) {
    if (token === 'package' && scopes.length === 1 && tokens[at + 2] === ';')
      scopes[0] = `${tokens[at + 1]}.`
    if (token === '}') scopes.pop()
    if (token !== '{') continue
    const name = scopes.at(-1)! + tokens[at - 1]
    if (tokens[at - 2] === 'message') names.push(name)
    scopes.push(`${name}.`)
  }
  return names
}

function namesIn({ format }: Schema, tokens: readonly string[]): string[] {
  const top = new Map<string, string>()
  let depth = 0
  for (const [at, token] of tokens.entries()) {
    depth += Number(token === '{' || token === '[') - Number(token === '}' || token === ']')
    const isText = depth === 1 && tokens[at - 1] === ':' && token.startsWith('"')
    if (isText) top.set(tokens[at - 2]!, JSON.parse(token))
  }
  const name = top.get(format === 'JSON' ? '"title"' : '"name"')
  const namespace = format === 'AVRO' && !name?.includes('.') && top.get('"namespace"')
  return name === undefined ? [] : [namespace ? `${namespace}.${name}` : name]
}
