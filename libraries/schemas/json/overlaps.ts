/**
 * Looks for a document that a schema rejects because it matches two branches of a `oneOf`. Only an
 * actual document counts as evidence, since the branches of most schemas cannot be proven disjoint.
 */
import { isObject, type JsonObject } from '../json-text.ts'
import { own } from '../properties.ts'
import type { Term, Terms } from './terms.ts'

const SAMPLES_MAX = 200
const DEPTH_MAX = 3

const hasOneOf = (term: Term): boolean =>
  term.kind !== 'plain' && (term.isExclusive === true || term.parts.some(hasOneOf))

/** Returns a document that the writer accepts and the reader rejects, if it finds one. */
export function overlapOf(ours: Terms, reader: Term, theirs: Terms, writer: Term) {
  if (!hasOneOf(reader)) return undefined
  const [written, read] = [samplesOf(theirs, writer, 0), samplesOf(ours, reader, 0)]
  const isLost = (one: unknown) =>
    theirs.accepts(writer, one) === true && ours.accepts(reader, one) === false
  const document = [...written, ...read, ...combined(written, read)].find(isLost)
  return document === undefined ? undefined : { document }
}

/** Returns objects that have the properties of one sample from each list. */
function combined(first: readonly unknown[], second: readonly unknown[]): unknown[] {
  const others = second.filter(isObject)
  const all = first.filter(isObject).flatMap((one) => others.map((other) => ({ ...other, ...one })))
  return all.slice(0, SAMPLES_MAX)
}

/** Returns small documents that a term is likely to accept. */
function samplesOf(terms: Terms, term: Term, depth: number): unknown[] {
  if (term.kind === 'plain') return plainSamples(terms, term.json, depth)
  const lists = term.parts.map((part) => samplesOf(terms, part, depth))
  const joint = term.kind === 'all' ? lists.reduce(combined) : []
  return [...joint, ...lists.flat()].slice(0, SAMPLES_MAX)
}

function plainSamples(terms: Terms, json: JsonObject, depth: number): unknown[] {
  if ('const' in json) return [json['const']]
  if ('enum' in json) return (json['enum'] as unknown[]).slice(0, SAMPLES_MAX)
  const sampleOf = (node: unknown) =>
    depth < DEPTH_MAX ? (samplesOf(terms, terms.of(node), depth + 1)[0] ?? null) : null
  const properties = (json['properties'] ?? {}) as JsonObject
  const required = (json['required'] ?? []) as string[]
  const bounds = [json['minimum'], json['maximum']].filter((one) => one !== undefined)
  const byType: Record<string, unknown[]> = {
    object: [Object.fromEntries(required.map((name) => [name, sampleOf(own(properties, name))]))],
    array: [json['minItems'] ? [sampleOf(json['items'])] : []],
    string: ['a'.repeat(Math.min(Math.max(Number(json['minLength'] ?? 1), 0), SAMPLES_MAX))],
    integer: [...bounds, 1],
    number: [...bounds, 1, 0.5],
    boolean: [true, false],
    null: [null],
  }
  return byType[String(json['type'])] ?? Object.values(byType).flat()
}
