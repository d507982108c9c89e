/** The context of one request: the registry, the user's permissions and the analyzer. */

import {
  FORBIDDEN,
  INVALID_SCHEMA,
  RegistryError,
  type SchemaBody,
  type VersionBody,
} from '../../../libraries/schemas/rest-types.ts'
import {
  IMPORTED_BYTES_MAX,
  IMPORTS_MAX,
  type Import,
  type SchemaSource,
} from '../../../libraries/schemas/schema.ts'
import { topicOf } from '../../../libraries/schemas/subjects.ts'
import type { ClientPermissions } from '../../client-permissions.ts'
import type { Analysis, Analyzer, Results } from '../analysis-types.ts'
import type { Command, Outcome } from '../commands.ts'
import { GLOBAL, type Schema } from '../records.ts'
import type { SchemaRegistry } from '../registry.ts'
import type { RegistryState, Version } from '../state.ts'

export interface Session {
  readonly registry: SchemaRegistry
  readonly permissions: ClientPermissions
  readonly analyzer: Analyzer
  readonly clusterId: string
  /** The release of this node. */
  readonly version: string
}

export const maySee = ({ permissions, registry }: Session, subject: string): boolean =>
  permissions.allows('describe', 'topic', registry.topicOf(subject))

/** Anybody may read the global settings, and changing them needs Alter on the cluster. */
export function authorize(
  { permissions, registry }: Session,
  operation: 'describe' | 'write' | 'alterConfigs',
  subject: string,
): void {
  if (subject === GLOBAL) {
    if (operation === 'describe' || permissions.check('alter', 'cluster')) return
    throw new RegistryError(FORBIDDEN, 'This request needs the Alter permission on the cluster')
  }
  const topic = registry.topicOf(subject)
  if (permissions.check(operation, 'topic', topic)) return
  const name = operation[0]!.toUpperCase() + operation.slice(1)
  const owner = topicOf(subject, () => true)
  const setting = `confluent.value.subject.name.strategy=TopicRecordNameStrategy`
  const other = owner === topic ? '' : `, or on topic ${owner} once that has ${setting}`
  throw new RegistryError(
    FORBIDDEN,
    `Subject ${subject} needs the ${name} permission on topic ${topic}${other}`,
  )
}

/** Makes a change, and records it in the audit log under the name `request`. */
export async function change(session: Session, request: string, command: Command) {
  const note = (outcome: Outcome | undefined, error?: RegistryError) => {
    const numbers = outcome?.versions.map(({ version }) => `${command.subject}/${version}`) ?? []
    session.permissions.noteChange({
      request,
      names: numbers.length > 0 ? numbers : [command.subject || '(global)'],
      errors: error === undefined ? [] : [String(error.code)],
      hasFailed: error !== undefined && error.status !== 500,
    })
  }
  try {
    const outcome = await session.registry.change(command)
    if (outcome.isStale !== true) note(outcome)
    return outcome
  } catch (error) {
    if (error instanceof RegistryError) note(undefined, error)
    throw error
  }
}

export const invalidSchema = (problem: string): RegistryError =>
  new RegistryError(INVALID_SCHEMA, `Invalid schema: ${problem}`)

export async function analyzed<A extends Analysis>({ analyzer }: Session, job: A) {
  const result = await analyzer(job)
  if ('invalid' in result) throw invalidSchema(result.invalid)
  return result as Results[A['type']]
}

/** Collects the texts of a schema's references, transitively. Throws RegistryError. */
export function sourceOf(
  state: RegistryState,
  { format, text, references }: Pick<Schema, 'format' | 'text' | 'references'>,
): SchemaSource {
  const imports: Import[] = []
  const seen = new Map<string, Schema | undefined>()
  const shadowed: string[] = []
  let sizeBytes = 0
  const add = ({ name, subject, version }: Schema['references'][number]) => {
    const schema = state.schema(state.version(subject, version)?.id ?? 0)
    if (seen.has(name)) {
      if (seen.get(name)?.normalHash !== schema?.normalHash) shadowed.push(name)
      return
    }
    if (schema?.format !== format) {
      throw invalidSchema(`the reference ${name} is not a schema of type ${format}`)
    }
    sizeBytes += schema.text.length
    if (seen.set(name, schema).size > IMPORTS_MAX || sizeBytes > IMPORTED_BYTES_MAX) {
      throw invalidSchema(
        `its references exceed ${IMPORTS_MAX} schemas or ${IMPORTED_BYTES_MAX} bytes`,
      )
    }
    schema.references.forEach(add)
    imports.push({ name, text: schema.text })
  }
  references.forEach(add)
  return { format, text, imports, shadowed }
}

export function schemaBody(schema: Schema): SchemaBody & { readonly guid: string } {
  const { guid, format, references, metadata, text } = schema
  const listed = references.length === 0 ? undefined : references
  return { guid, schemaType: format, references: listed, metadata, schema: text }
}

export function versionBody(schema: Schema, found: Version): VersionBody {
  const { subject, version, id, timeMs, isDeleted } = found
  const follows = found.follows ?? 0
  return { subject, version, id, ...schemaBody(schema), ts: timeMs, deleted: isDeleted, follows }
}

/** Applies the parameter `format`. A form that the schema's type lacks is ignored. */
export async function formatted<B extends SchemaBody>(
  session: Session,
  body: B,
  form: string | undefined,
): Promise<B> {
  const { schemaType: format = 'AVRO', schema: text, references = [] } = body
  const isResolved = form === 'resolved' && format === 'AVRO' && references.length > 0
  if (!isResolved && (form !== 'serialized' || format !== 'PROTOBUF')) return body
  const source = sourceOf(session.registry.state, { format, text, references })
  return { ...body, schema: (await analyzed(session, { type: 'serialize', source })).text }
}
