/** Decodes Avro's binary encoding, and resolves the writer's schema to the reader's. */
import { isUtf8 } from 'node:buffer'
import { ByteReader, floatIn, narrowed } from '../bytes.ts'
import { integerOf, type JsonObject, numberOf } from '../json-text.ts'
import { own, put } from '../properties.ts'
import { NESTING_MAX, type Style } from '../schema.ts'
import { avroProblems } from './compatibility.ts'
import { inScaleOf, inUnitOf, logicalTypeOf, shownBytes } from './logical-types.ts'
import { isDefaultOf } from './parse.ts'
import {
  type AvroEnum,
  type AvroField,
  type AvroRecord,
  type AvroType,
  branchesOf,
  describe,
  isPromotable,
  type NamedType,
  nameOf,
  namesMatch,
  writerFieldOf,
} from './types.ts'
import { unionValue } from './unions.ts'

/** Items such as nulls take no bytes, so the size of the data does not limit their number. */
const EMPTY_ITEMS_MAX = 1_000_000

/** How the fields of a writer's record become those of a reader's. */
interface Plan {
  readonly read: readonly { readonly from: AvroType; readonly to: readonly AvroField[] }[]
  readonly defaulted: readonly AvroField[]
}

const plans = new WeakMap<AvroRecord, WeakMap<AvroRecord, Plan>>()

/** Throws if the bytes are not a value of `writer`, or `reader` cannot represent that value. */
export function decodeAvro(bytes: Buffer, writer: AvroType, reader: AvroType, style: Style) {
  const input = new ByteReader(bytes)
  const value = new Decoder(input, style).read(writer, reader, 0)
  if (input.leftBytes > 0) throw new Error(`${input.leftBytes} bytes are left over`)
  return value
}

function planOf(writer: AvroRecord, reader: AvroRecord): Plan {
  const known = plans.get(writer)?.get(reader)
  if (known !== undefined) return known
  const fields = [...reader.fields.values()]
  const targets = new Map<AvroField | undefined, AvroField[]>()
  const renamed = new Set(
    fields.map((field) => !writer.fields.has(field.name) && writerFieldOf(field, writer)?.name),
  )
  for (const field of fields) {
    // An alias renames the writer's field, so a field that reuses the old name gets its default.
    const isNew = renamed.has(field.name) && field.default !== undefined
    const source = isNew ? undefined : writerFieldOf(field, writer)
    if (targets.get(source)?.push(field) === undefined) targets.set(source, [field])
  }
  const defaulted = targets.get(undefined) ?? []
  const missing = defaulted.find((field) => field.default === undefined)
  if (missing !== undefined) {
    throw new Error(`the field ${reader.name}.${missing.name} is missing and has no default`)
  }
  const read = [...writer.fields.values()].map((one) => ({
    from: one.type,
    to: targets.get(one) ?? [],
  }))
  const plan = { read, defaulted }
  plans.set(writer, (plans.get(writer) ?? new WeakMap()).set(reader, plan))
  return plan
}

const isSameKind = (reader: AvroType, writer: AvroType) =>
  reader.kind === writer.kind && (!('name' in reader) || namesMatch(reader, writer as NamedType))

const ROLES = { reader: 'the reader', writer: 'the writer', isReaderNew: true }

/** Returns the reader's branch for the writer's type. If several match, a compatible one wins. */
function matchingBranchOf(choices: readonly AvroType[], writer: AvroType): AvroType | undefined {
  const all = choices.filter((one) => isSameKind(one, writer))
  if (all.length < 2) return all[0]
  return all.find((one) => avroProblems(one, writer, ROLES).length === 0) ?? all[0]
}

/** Returns the reader's type, or the branch of its union, that takes a value of `writer`. */
function targetOf(reader: AvroType, writer: AvroType): AvroType {
  const choices = branchesOf(reader)
  const found =
    choices.find((one) => one.kind === writer.kind && nameOf(one) === nameOf(writer)) ??
    matchingBranchOf(choices, writer) ??
    choices.find((one) => isPromotable(one, writer))
  if (found !== undefined) return found
  throw new Error(`a value of type ${describe(writer)} cannot be read as ${describe(reader)}`)
}

function choose<T>(choices: readonly T[], index: number | bigint): T {
  const found = choices[Number(index)]
  if (found === undefined) throw new Error(`index ${index} is not in the schema`)
  return found
}

/** Represents an underlying value as its type requires. */
function presented(type: AvroType, value: unknown, style: Style, logical = logicalTypeOf(type)) {
  const converted = logical?.decode(value as never, style)
  if (converted !== undefined) return converted
  if (type.kind === 'float' || type.kind === 'double') return floatIn(style, Number(value))
  if (type.kind === 'string') {
    if (typeof value === 'string' || isUtf8(value as Buffer)) return String(value)
    throw new Error('bytes that are not UTF-8 cannot be read as a string')
  }
  if (type.kind !== 'bytes' && type.kind !== 'fixed') return value
  const bytes = Buffer.from(value as Buffer)
  return style === 'native' ? bytes : shownBytes(type, bytes)
}

/** Converts a default from its JSON form. Each call returns a new object. */
export function defaultValue(type: AvroType, json: unknown, style: Style, depth = 0): unknown {
  if (depth > NESTING_MAX || !isDefaultOf(type, json)) {
    throw new Error(`the schema has an invalid default for type ${describe(type)}`)
  }
  const inner = (of: AvroType, one: unknown) => defaultValue(of, one, style, depth + 1)
  switch (type.kind) {
    case 'union': {
      const branch = type.branches.find((one) => isDefaultOf(one, json))!
      return unionValue(type, branch, inner(branch, json), style)
    }
    case 'array':
      return (json as unknown[]).map((one) => inner(type.items, one))
    case 'map':
      return Object.fromEntries(
        Object.entries(json as JsonObject).map(([key, one]) => [key, inner(type.items, one)]),
      )
    case 'record':
      return Object.fromEntries(
        [...type.fields.values()].map((field) => {
          const given = own(json as JsonObject, field.name)
          return [field.name, inner(field.type, given === undefined ? field.default : given)]
        }),
      )
    case 'int':
    case 'long':
      return presented(type, narrowed(BigInt(integerOf(json)!)), style)
    case 'bytes':
    case 'fixed':
      return presented(type, Buffer.from(json as string, 'latin1'), style)
    default:
      return presented(type, numberOf(json) ?? json, style)
  }
}

class Decoder {
  readonly #input: ByteReader
  readonly #style: Style
  #itemsLeft: number

  constructor(input: ByteReader, style: Style) {
    this.#input = input
    this.#style = style
    this.#itemsLeft = EMPTY_ITEMS_MAX + 2 * input.leftBytes
  }

  read(writer: AvroType, wanted: AvroType, depth: number): unknown {
    if (--this.#itemsLeft < 0) throw new Error(`the data has more than ${EMPTY_ITEMS_MAX} items`)
    if (depth > NESTING_MAX) throw new Error(`the data has more than ${NESTING_MAX} levels`)
    const from = writer.kind === 'union' ? choose(writer.branches, this.#input.zigzag()) : writer
    const to = writer === wanted ? from : isSameKind(wanted, from) ? wanted : targetOf(wanted, from)
    const value = this.#resolved(from, to, depth)
    return wanted.kind === 'union' ? unionValue(wanted, to, value, this.#style) : value
  }

  /** Neither type is a union. */
  #resolved(writer: AvroType, reader: AvroType, depth: number): unknown {
    switch (writer.kind) {
      case 'record':
        return this.#record(planOf(writer, reader as AvroRecord), depth + 1)
      case 'enum':
        return symbolOf(choose(writer.symbols, this.#input.zigzag()), reader as AvroEnum)
      case 'array':
      case 'map':
        return this.#collection(writer, (reader as typeof writer).items, depth + 1)
      default: {
        // Only the writer knows the unit of a time or the scale of a decimal.
        const ours = logicalTypeOf(reader)
        const theirs = ours && (logicalTypeOf(writer) ?? ours)
        // Avro promotes between strings and bytes, but the bytes of a decimal are not its digits.
        const hasString = writer.kind === 'string' || reader.kind === 'string'
        if (hasString && (ours ?? logicalTypeOf(writer)) !== undefined) {
          throw new Error('a decimal and a string cannot be read as each other')
        }
        const value = this.#scalar(writer)
        if (ours?.unitNanos === undefined) {
          const found = presented(reader, value, this.#style, theirs)
          return ours?.scale === theirs?.scale ? found : inScaleOf(ours!, found)
        }
        return presented(reader, inUnitOf(ours, theirs!, value as number | bigint), this.#style)
      }
    }
  }

  #scalar(type: AvroType): unknown {
    const input = this.#input
    switch (type.kind) {
      case 'boolean':
        return input.byte() !== 0
      case 'int':
      case 'long':
        return input.zigzag()
      case 'float':
        return input.float()
      case 'double':
        return input.double()
      case 'string':
        return input.text(Number(input.zigzag()))
      case 'bytes':
        return input.take(Number(input.zigzag()))
      case 'fixed':
        return input.take(type.size)
      default:
        return null
    }
  }

  #record({ read, defaulted }: Plan, depth: number): object {
    const record: Record<string, unknown> = {}
    for (const { from, to } of read) {
      const start = this.#input.offset
      if (to.length === 0) this.read(from, from, depth)
      for (const field of to) {
        this.#input.offset = start
        put(record, field.name, this.read(from, field.type, depth))
      }
    }
    for (const field of defaulted) {
      put(record, field.name, defaultValue(field.type, field.default, this.#style))
    }
    return record
  }

  #collection(writer: AvroType & { items: AvroType }, reader: AvroType, depth: number): object {
    const input = this.#input
    const items: unknown[] = []
    const entries: Record<string, unknown> = {}
    for (let count = Number(input.zigzag()); count !== 0; count = Number(input.zigzag())) {
      // A negative count is followed by the size of the block.
      if (count < 0) input.zigzag()
      for (let left = Math.abs(count); left > 0; left--) {
        if (writer.kind === 'array') items.push(this.read(writer.items, reader, depth))
        else
          put(entries, input.text(Number(input.zigzag())), this.read(writer.items, reader, depth))
      }
    }
    return writer.kind === 'array' ? items : entries
  }
}

function symbolOf(symbol: string, reader: AvroEnum): string {
  const found = reader.indexes.has(symbol) ? symbol : reader.default
  if (found === undefined) throw new Error(`the enum ${reader.name} has no symbol ${symbol}`)
  return found
}
