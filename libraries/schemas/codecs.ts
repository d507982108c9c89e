/** Builds the codecs of `odradek/schemas`. */
import { UserError } from '../../base/errors.ts'
import type { Codec } from '../client/topics/codec.ts'
import type { Catalog } from './catalog.ts'
import type { ProtobufOptions } from './codec-options.ts'
import type { ParsedSchema } from './formats.ts'
import {
  type Framed,
  frameBytesOf,
  HEADER_NAMES,
  type Header,
  type Part,
  type SchemaKey,
  schemaHeaderIn,
  schemaKeyAt,
  unframe,
} from './framing.ts'
import { fullNameIn, serialize, type WriterSchema } from './history.ts'
import { printNative } from './json-text.ts'
import { hasRules, type SchemaBody } from './rest-types.ts'
import { type Format, InvalidValueError, mismatch, shown } from './schema.ts'
import { STRATEGIES, subjectBy } from './subjects.ts'
import { Writers } from './writers.ts'

/** A codec, with what `anyOf` needs to choose it for a record. */
export interface Member {
  readonly codec: Required<Codec<unknown>>
  readonly part: Part
  /** The record name of the codec's values. */
  readonly type: string | undefined
  /** The ID of the codec's schema, if that is registered. */
  readonly id: number | undefined
  /** Returns the record name. Throws like `decode`. */
  typeOf(framed: Framed): string | undefined
}

function withoutId(): never {
  throw new Error('it has no schema ID')
}

const framedIn = (bytes: Buffer, part: Part, headers: readonly Header[]): Framed =>
  unframe(bytes, part, headers) ?? withoutId()

export async function codecOf(
  format: Format,
  catalog: Catalog,
  options: ProtobufOptions,
): Promise<Member> {
  const { schema: given, references, mapEntries } = options
  const text = typeof given === 'object' ? printNative(given) : given
  const body = text === undefined ? undefined : { schemaType: format, schema: text, references }
  const parsed = body && (await catalog.parse(body))
  const part = (options.isKey ?? options.subject?.endsWith('-key')) ? 'key' : 'value'
  const subject = subjectIn(options, part, parsed)
  const { id, schema } = body
    ? { id: await idOf(catalog, subject, body, options), schema: parsed! }
    : await versionOf(catalog, subject, options)
  if (schema.format !== format)
    throw new UserError(`${subject} has a ${schema.format} schema`, 1, { code: 'conflict' })
  const message = format === 'PROTOBUF' ? messageIn(schema, options) : undefined
  const values = { style: 'native', message, mapEntries } as const
  // Otherwise each record would fail, and be taken for undecodable.
  schema.checkUsable(values)
  const loaded = new Writers(catalog, subject, new Map(id === undefined ? [] : [[id, schema]]))
  const read = (key: SchemaKey, bytes: Buffer, start: number): unknown => {
    const writer = key === id ? schema : loaded.get(key)
    if (writer.format !== format) throw new Error(`schema ${key} is ${writer.format}`)
    return schema.decode(bytes, writer, values, start)
  }
  const decode = (bytes: Buffer): unknown => {
    const key = schemaKeyAt(bytes, 0, bytes.length) ?? withoutId()
    return read(key, bytes, frameBytesOf(key))
  }
  const decodeWithHeaders = (bytes: Buffer, headers: readonly Header[]): unknown => {
    if (schemaHeaderIn(part, headers) === undefined) return decode(bytes)
    const { key, payload } = framedIn(bytes, part, headers)
    return read(key, payload, 0)
  }
  const prepare = (bytes: Buffer, headers: readonly Header[]): void => {
    const key = unframe(bytes, part, headers)?.key
    if (key !== undefined) loaded.load(key)
  }
  return {
    codec: {
      name: format === 'JSON' ? 'jsonSchema' : format.toLowerCase(),
      encode: (value) => {
        if (id !== undefined) return serialize({ id, schema }, value, values)
        throw new UserError(
          `the schema is not a version of ${subject}; pass { register: true }`,
          1,
          { code: 'missing' },
        )
      },
      decode,
      decodeWithHeaders,
      framing: { id, header: HEADER_NAMES[part], prepare },
    },
    part,
    type: message ?? schema.types[0],
    id,
    typeOf: ({ key, payload }) => loaded.get(key).typeIn(payload, mapEntries),
  }
}

function subjectIn(options: ProtobufOptions, part: Part, schema: ParsedSchema | undefined): string {
  const { subject, topic, strategy = 'TopicNameStrategy', message } = options
  if (!STRATEGIES.includes(strategy)) {
    throw new UserError(`strategy must be one of ${STRATEGIES.join(', ')}, not ${shown(strategy)}`)
  }
  if (typeof subject === 'string' && (topic ?? options.strategy) === undefined) return subject
  if (subject !== undefined || (typeof topic !== 'string' && strategy !== 'RecordNameStrategy')) {
    throw new UserError("a schema codec needs either a subject such as 'orders-value', or a topic")
  }
  const declared = schema && message !== undefined && fullNameIn([{ schema }], message)
  const type = declared || (message ?? schema?.types[0])
  if (type !== undefined || strategy === 'TopicNameStrategy')
    return subjectBy(strategy, topic!, part, type!)
  throw new UserError(
    `${strategy} needs a schema with a name or a title; otherwise pass { subject }`,
  )
}

function messageIn(schema: ParsedSchema, { message }: ProtobufOptions): string | undefined {
  if (message === undefined) return schema.types[0]
  return fullNameIn([{ schema }], message) ?? message
}

async function idOf(
  { client }: Catalog,
  subject: string,
  body: SchemaBody,
  options: ProtobufOptions,
) {
  if (options.version !== undefined) throw new UserError('pass either schema or version, not both')
  const found = await (options.register
    ? client.register(subject, body)
    : client.lookUp(subject, body))
  // Ignoring an encryption rule would expose the data.
  if (hasRules((found as { ruleSet?: unknown } | undefined)?.ruleSet)) {
    throw new UserError(`subject ${subject} has rules, which are not supported`, 1, {
      code: 'unsupported',
    })
  }
  return found?.id
}

async function versionOf(
  catalog: Catalog,
  subject: string,
  { version }: ProtobufOptions,
): Promise<WriterSchema> {
  if (version === undefined) {
    throw new UserError(
      `the codec for ${subject} needs the schema that the program was written for; ` +
        'pass it as { schema }, or its number in the registry as { version }',
    )
  }
  if (!Number.isInteger(version) || version < 1) {
    throw new UserError(`version must be a whole number from 1, not ${shown(version)}`)
  }
  const body = await catalog.client.version(subject, version)
  if (body === undefined)
    throw new UserError(`subject ${subject} has no version ${version}`, 1, { code: 'missing' })
  return catalog.writer(body)
}

export function anyOfCodecs(members: ReadonlyMap<string, Member>): Codec<unknown> {
  const all = [...members]
  const first = all[0]?.[1]
  if (first === undefined || all.some(([, { part }]) => part !== first.part)) {
    throw new UserError('anyOf() needs one or more codecs, either all for keys or all for values')
  }
  for (const [name, { type }] of all) {
    if (type === undefined) throw new UserError(`the schema of ${name} needs a name or a title`)
    const other = all.find(([, one]) => one.type === type)![0]
    if (other !== name) throw new UserError(`${other} and ${name} both have the type ${type}`)
  }
  /** Prefers a member that already has the schema. Any of them can load another one. */
  const loaderOf = (key: Framed['key'] | undefined) =>
    all.find(([, { id }]) => id === key)?.[1] ?? first
  const memberFor = (framed: Framed) => {
    const type = loaderOf(framed.key).typeOf(framed)
    const found = all.find(([, one]) => one.type === type)
    if (found !== undefined) return found
    throw new Error(`its type ${type ?? 'has no name, and'} is not among those of the codec`)
  }
  const decodeWithHeaders = (bytes: Buffer, headers: readonly Header[]) => {
    const [type, { codec }] = memberFor(framedIn(bytes, first.part, headers))
    return { type, value: codec.decodeWithHeaders(bytes, headers) }
  }
  const prepare = (bytes: Buffer, headers: readonly Header[]): void => {
    const framed = unframe(bytes, first.part, headers)
    loaderOf(framed?.key).codec.framing.prepare(bytes, headers)
    let member: Member
    try {
      member = memberFor(framed!)[1]
    } catch {
      // Decoding reports what is wrong with the record.
      return
    }
    member.codec.framing.prepare(bytes, headers)
  }
  return {
    name: [...new Set(all.map(([, { codec }]) => codec.name))].join(' or '),
    encode: (given) => {
      const { type, value } = (given ?? {}) as { type?: string; value?: unknown }
      const member = members.get(type!)
      if (member !== undefined) return member.codec.encode(value)
      throw InvalidValueError.within('type', mismatch(`one of ${[...members.keys()]}`, type))
    },
    decode: (bytes) => decodeWithHeaders(bytes, []),
    decodeWithHeaders,
    framing: { ...first.codec.framing, prepare },
  }
}
