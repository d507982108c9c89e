/** Compares two versions of kafka/testdata, in the terms of the protocol. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** Maps the name of an API, a field, an error code or a setting to its properties. */
export type Facts = Map<string, string>

type Definition = { readonly name: string; readonly [property: string]: unknown }

const isDefinition = (value: unknown): value is Definition =>
  typeof value === 'object' && value !== null && 'name' in value

/** Reads the facts of a folder. A missing file has none. */
export function factsIn(folder: string): Facts {
  const facts: Facts = new Map()
  const textOf = (file: string) =>
    existsSync(join(folder, file)) ? readFileSync(join(folder, file), 'utf8') : ''
  const filesIn = (inner: string) =>
    existsSync(join(folder, inner)) ? readdirSync(join(folder, inner)).sort() : []
  // The layouts cover all of Kafka's APIs, also those without a schema.
  for (const [, key, name, version] of textOf('layouts.txt').matchAll(/^(\d+) (\w+) (\d+) /gm)) {
    facts.set(`API ${key} ${name} version ${version}`, '')
  }
  for (const file of filesIn('apis')) {
    const { name, stable, request, response } = JSON.parse(textOf(`apis/${file}`))
    facts.set(`API ${name}`, `stable=${stable}`)
    for (const field of request) addFacts(facts, `field ${name}Request.`, field, stable)
    for (const field of response) addFacts(facts, `field ${name}Response.`, field, stable)
  }
  for (const file of filesIn('records')) {
    for (const record of JSON.parse(textOf(`records/${file}`)).records) {
      addFacts(facts, 'record ', record, '')
    }
  }
  for (const error of JSON.parse(textOf('errors.json') || '[]'))
    addFacts(facts, 'error ', error, '')
  for (const line of textOf('settings.jsonl').split('\n').filter(Boolean)) {
    const { kind, ...setting } = JSON.parse(line)
    addFacts(facts, `${kind} setting `, setting, '')
  }
  return facts
}

/** Adds a definition and those inside it. `parentVersions` is the range of its message. */
function addFacts(facts: Facts, prefix: string, definition: Definition, parentVersions: string) {
  const { name, ...properties } = definition
  const newest = parentVersions.split('-').at(-1)
  const parts: string[] = []
  const inner: Definition[] = []
  for (const [key, value] of Object.entries(properties)) {
    const text = typeof value === 'string' ? value : JSON.stringify(value)
    if (key !== 'synonyms' && [value].flat().some(isDefinition)) {
      inner.push(...[value as Definition].flat())
    } else if (RANGES.includes(key) && text.split('-').at(-1) === newest) {
      // A field that merely continues in a new version has not changed.
      parts.push(`${key}=${text.split('-')[0]}+`)
    } else parts.push(`${key}=${text}`)
  }
  facts.set(prefix + name, parts.join(' '))
  const versions = parentVersions || String(properties['versions'] ?? '')
  for (const one of inner) addFacts(facts, `${prefix}${name}.`, one, versions)
}

const RANGES: readonly string[] = ['versions', 'nullable', 'tagged', 'flexible']

/** Returns a line for each fact that was added (+), changed (~) or removed (-). */
export function changesBetween(before: Facts, after: Facts): string[] {
  const lines: string[] = []
  for (const [name, now] of after) {
    const was = before.get(name)
    if (was === undefined) lines.push(`+ ${name} ${now}`.trim())
    else if (was !== now) lines.push(`~ ${name} ${now} (was ${was})`)
  }
  for (const name of before.keys()) if (!after.has(name)) lines.push(`- ${name}`)
  return lines
}
