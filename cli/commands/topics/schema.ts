/** odradek schema: lists, shows, registers, checks, deletes and imports schemas. */

import { readFileSync } from 'node:fs'
import { extname } from 'node:path'
import { type Command, Option } from 'commander'
import { messageOf, UserError } from '../../../base/errors.ts'
import { decodeText } from '../../../base/text.ts'
import { LEVELS } from '../../../kafka/registry/records.ts'
import type { RestClient } from '../../../libraries/schemas/rest-client.ts'
import { subjectPath } from '../../../libraries/schemas/rest-client.ts'
import type { SchemaBody, VersionBody } from '../../../libraries/schemas/rest-types.ts'
import type { Format, Reference } from '../../../libraries/schemas/schema.ts'
import { type RegistryOptions, registryOption, withRegistry } from '../../client/registry.ts'
import { bootstrapOption, commandConfigOption, EXIT, int32 } from '../../client/session.ts'
import { ask } from '../../confirm.ts'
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
  const group = program
    .command('schema')
    .description('List, register, check, delete or import schemas')
  const add = (usage: string, help: string) =>
    group
      .command(usage)
      .description(help)
      .addOption(registryOption())
      .addOption(commandConfigOption())
      .addOption(bootstrapOption().default(undefined))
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
  add('delete <subject> [version]', 'Delete a version, or all versions of a subject')
    .option('--permanent', 'Also free the schema, which makes records with its ID undecodable')
    .option('--yes', 'Do not ask for confirmation')
    .action(remove)
  add(
    'compatibility [subject]',
    'Print or set the compatibility level of a subject, or the default',
  )
    .option('--set <level>', `One of ${LEVELS.join(', ')}`)
    .addOption(
      new Option('--reset', 'Remove its settings, so that the defaults apply').conflicts('set'),
    )
    .action(compatibility)
  add('import <url>', "Copy another registry's schemas, with their IDs and versions").action(
    async (url: string, options: RegistryOptions) => {
      const { planImport } = await import('./schema-import.ts')
      const copy = (from: RestClient) =>
        withRegistry(options, async (to) => (await planImport(from, to)).apply(false))
      print(await withRegistry(url, copy))
    },
  )
}

function list(options: RegistryOptions & { output: string }): Promise<void> {
  const format = formatOf(options.output)
  return withRegistry(options, async (client) => {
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

function get(subject: string, text: string | undefined, options: RegistryOptions) {
  const version = text === undefined || text === 'latest' ? 'latest' : int32(text, 'the version')
  return withRegistry(options, async (client) => {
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
    return { schemaType, references, schema: decodeText(readFileSync(file), file) }
  } catch (error) {
    if (error instanceof UserError) throw error
    throw new UserError(`cannot read ${file}: ${messageOf(error)}`)
  }
}

function register(subject: string, file: string, options: FileOptions): Promise<void> {
  const schema = schemaIn(file, options)
  return withRegistry(options, async (client) => {
    const { id } = await client.register(subject, schema, options.normalize)
    print(`${file} is registered in subject ${subject} with ID ${id}`)
  })
}

function check(subject: string, file: string, options: FileOptions): Promise<void> {
  const schema = schemaIn(file, options)
  return withRegistry(options, async (client) => {
    const verdict = await client.check(subject, schema, options.normalize)
    for (const message of verdict.messages ?? []) print(message)
    if (!verdict.is_compatible) throw new UserError(`${file} is not compatible with ${subject}`)
    // A misspelt subject would otherwise pass without a sign.
    const isNew = (await client.versions(subject)).length === 0
    print(isNew ? `${file} is valid, and ${subject} has no versions yet` : `${file} is compatible`)
  })
}

async function remove(
  subject: string,
  text: string | undefined,
  { permanent, yes, ...options }: RegistryOptions & { permanent?: boolean; yes?: boolean },
): Promise<void> {
  const given = text === undefined || text === 'latest' ? text : int32(text, 'the version')
  await withRegistry(options, async (client) => {
    const live = await client.versions(subject)
    const version = given === 'latest' ? (live.at(-1) ?? given) : given
    const path = subjectPath(subject) + (version === undefined ? '' : `/versions/${version}`)
    const which = version === undefined ? 'all versions' : `version ${version}`
    const what = `${which} of subject ${subject}`
    await ask(`${permanent ? 'permanently ' : ''}delete ${what}?`, yes === true)
    // The API deletes permanently only what has been soft-deleted.
    const isLive = live.some((one) => one === (version ?? one))
    if (isLive || !permanent) await client.call('DELETE', path)
    if (permanent) await client.call('DELETE', `${path}?permanent=true`)
    printStatus(`${permanent ? 'permanently ' : ''}deleted ${what}`)
  })
}

function compatibility(
  subject: string | undefined,
  { set, reset, ...options }: RegistryOptions & { set?: string; reset?: boolean },
): Promise<void> {
  if (LEVELS.some((one) => one === subject) && set === undefined) {
    throw new UserError(`${subject} is a level, not a subject; use --set ${subject}`, EXIT.usage)
  }
  const path = subject === undefined ? '/config' : subjectPath(subject, 'config')
  return withRegistry(options, async (client) => {
    if (set !== undefined) await client.call('PUT', path, { compatibility: set })
    if (reset && (await client.find(path)) !== undefined) await client.call('DELETE', path)
    print(await client.level(subject))
    // A misspelt subject would otherwise pass without a sign.
    const isNew = subject !== undefined && (await client.versions(subject)).length === 0
    if (isNew) printStatus(`subject ${subject} has no versions yet`)
  })
}
