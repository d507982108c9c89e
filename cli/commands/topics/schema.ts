/** odradek schema: lists, shows, registers, checks and imports schemas. */
import { readFileSync } from 'node:fs'
import { extname } from 'node:path'
import type { Command } from 'commander'
import { messageOf, UserError } from '../../../base/errors.ts'
import { type RestClient, subjectPath } from '../../../libraries/schemas/rest-client.ts'
import {
  hasRules,
  type SchemaBody,
  type VersionBody,
} from '../../../libraries/schemas/rest-types.ts'
import type { Format, Reference } from '../../../libraries/schemas/schema.ts'
import { type RegistryOptions, registryOption, withRegistry } from '../../client/registry.ts'
import { EXIT, int32 } from '../../client/session.ts'
import { formatOf, print, printRows, printStatus } from '../../output.ts'

interface FileOptions extends RegistryOptions {
  readonly reference?: string[]
  readonly normalize?: boolean
}

const EXTENSIONS: Record<string, Format> = {
  '.avsc': 'AVRO',
  '.proto': 'PROTOBUF',
  '.json': 'JSON',
}

export function addSchemaCommands(program: Command): void {
  const group = program.command('schema').description('List, register, check or import schemas')
  const add = (usage: string, help: string) =>
    group.command(usage).description(help).addOption(registryOption())
  const addForFile = (name: string, help: string) =>
    add(`${name} <subject> <file>`, `${help} in a .avsc, .proto or .json file`)
      .option('--reference <name=subject:version...>', 'Schemas that this one refers to')
      .option('--normalize', 'Ignore the order of attributes and the spelling of type names')
  add('list', 'List the subjects with their latest versions')
    .option('-o, --output <format>', 'Output format: text, json, yaml or ndjson', 'text')
    .action(list)
  add('get <subject> [version]', 'Print a schema, by default the latest').action(get)
  addForFile('register', 'Register the schema').action(register)
  addForFile('check', 'Test the compatibility of the schema').action(check)
  add('import <url>', "Copy another registry's schemas, with their IDs and versions").action(
    (url: string, { registry }: RegistryOptions) =>
      withRegistry(url, (source) => withRegistry(registry, (target) => copy(source, target))),
  )
}

function list({ registry, output }: RegistryOptions & { output: string }): Promise<void> {
  const format = formatOf(output)
  return withRegistry(registry, async (client) => {
    const rows = []
    for (const subject of await client.subjects()) {
      const latest = await client.version(subject, 'latest')
      if (latest === undefined) continue
      rows.push({
        subject,
        version: latest.version,
        id: latest.id,
        type: latest.schemaType ?? 'AVRO',
      })
    }
    const columns = (['subject', 'version', 'id', 'type'] as const).map((name) => {
      return {
        title: name.toUpperCase(),
        value: (row: Record<typeof name, string | number>) => row[name],
      }
    })
    printRows(rows, columns, format)
  })
}

function get(subject: string, text: string | undefined, { registry }: RegistryOptions) {
  const version = text === undefined || text === 'latest' ? 'latest' : int32(text, 'the version')
  return withRegistry(registry, async (client) => {
    const path = `${subjectPath(subject)}/versions/${version}`
    print((await client.call<VersionBody>('GET', path)).schema.trimEnd())
  })
}

function referenceOf(text: string): Reference {
  const [, name, subject, version] = /^(.+?)=(.+):(\d+)$/.exec(text) ?? []
  if (name !== undefined) return { name, subject: subject!, version: Number(version) }
  throw new UserError(`--reference must be NAME=SUBJECT:VERSION, not '${text}'`, EXIT.usage)
}

function schemaIn(file: string, { reference = [] }: FileOptions): SchemaBody {
  const schemaType = EXTENSIONS[extname(file).toLowerCase()]
  if (schemaType === undefined) {
    throw new UserError(`${file} must end in .avsc, .proto or .json, for its format`, EXIT.usage)
  }
  const references = reference.map(referenceOf)
  try {
    // Unlike toString, the decoder removes a byte order mark.
    const schema = new TextDecoder('utf-8', { fatal: true }).decode(readFileSync(file))
    return { schemaType, references, schema }
  } catch (error) {
    throw new UserError(`cannot read ${file}: ${messageOf(error)}`)
  }
}

function register(subject: string, file: string, options: FileOptions): Promise<void> {
  const schema = schemaIn(file, options)
  return withRegistry(options.registry, async (client) => {
    const { id } = await client.register(subject, schema, options.normalize)
    print(`${file} is registered in subject ${subject} with ID ${id}`)
  })
}

function check(subject: string, file: string, options: FileOptions): Promise<void> {
  const schema = schemaIn(file, options)
  return withRegistry(options.registry, async (client) => {
    const verdict = await client.check(subject, schema, options.normalize)
    for (const message of verdict.messages ?? []) print(message)
    if (!verdict.is_compatible) throw new UserError(`${file} is not compatible with ${subject}`)
    // A misspelt subject would otherwise pass without a sign.
    const isNew = (await client.versions(subject)).length === 0
    print(isNew ? `${file} is valid, and ${subject} has no versions yet` : `${file} is compatible`)
  })
}

/** Reads every version, each after those that it refers to. */
async function readAll(source: RestClient): Promise<VersionBody[]> {
  const all = new Map<string, VersionBody>()
  const seen = new Set<string>()
  const read = async ({ subject, version }: Omit<Reference, 'name'>): Promise<void> => {
    const name = `version ${version} of subject ${subject}`
    if (seen.has(name)) return
    seen.add(name)
    const body = await source.version(subject, version)
    if (body === undefined) throw new UserError(`the other registry has no ${name}`)
    if (hasRules(body.ruleSet) || subject.startsWith(':.')) {
      throw new UserError(`nothing was imported, because ${name} has rules or is in a context`)
    }
    for (const reference of body.references ?? []) await read(reference)
    all.set(name, body)
  }
  for (const subject of await source.subjects(true)) {
    for (const version of await source.versions(subject, true)) await read({ subject, version })
  }
  return [...all.values()]
}

/** An interrupted import leaves the registry in import mode, and can be run again. */
async function copy(source: RestClient, target: RestClient): Promise<void> {
  const all = await readAll(source)
  const subjects = new Set(all.map(({ subject }) => subject))
  const live = new Map<string, number[]>()
  const configs = new Map([['/config', await source.find<object>('/config')]])
  for (const subject of subjects) {
    live.set(subject, await source.versions(subject))
    const path = subjectPath(subject, 'config')
    configs.set(path, await source.find<object>(path))
  }
  await target.call('PUT', '/mode?force=true', { mode: 'IMPORT' })
  printStatus('the registry accepts no new schemas until this import has run to its end')
  for (const { subject, version, id, schema, schemaType, references, metadata } of all) {
    const body = { id, version, schema, schemaType, references, metadata }
    await target.call('POST', `${subjectPath(subject)}/versions`, body)
  }
  for (const { subject, version } of all.toReversed()) {
    if (live.get(subject)!.includes(version)) continue
    await target.call('DELETE', `${subjectPath(subject)}/versions/${version}`)
  }
  for (const [path, config] of configs) {
    const { compatibilityLevel, normalize, compatibilityGroup } = (config ?? {}) as Record<
      string,
      unknown
    >
    if (config === undefined) continue
    await target.call('PUT', path, {
      compatibility: compatibilityLevel,
      normalize,
      compatibilityGroup,
    })
  }
  await target.call('DELETE', '/mode')
  print(`imported ${all.length} versions of ${subjects.size} subjects`)
}
