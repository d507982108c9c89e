/** Compiles the decoder of Avro's binary encoding, which resolves one schema to another. */
import { isUtf8 } from 'node:buffer'
import { ByteReader, floatIn, narrowed } from '../bytes.ts'
import { integerOf, type JsonObject, numberOf } from '../json-text.ts'
import { type Data, objectReader, type ReadPart } from '../objects.ts'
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
  type AvroUnion,
  branchesOf,
  describe,
  isPromotable,
  type NamedType,
  nameOf,
  namesMatch,
  writerFieldOf,
} from './types.ts'
import { unionValue, wrapperOf } from './unions.ts'

/** Items such as nulls take no bytes, so the size of the data does not limit their number. */
const EMPTY_ITEMS_MAX = 1_000_000

/** How many more values the present record may have. Decoding calls no code of the program. */
const budget = { itemsLeft: 0 }

type Decode = (input: ByteReader, depth: number) => unknown

/** Throws if the bytes are not a value of the writer, or the reader cannot represent that value. */
export type AvroDecoder = (bytes: Buffer, start: number) => unknown

export function avroDecoderOf(writer: AvroType, reader: AvroType, style: Style): AvroDecoder {
  const decode = new Compiler(style).decoderOf(writer, reader)
  return (bytes, start) => {
    const input = new ByteReader(bytes, start)
    budget.itemsLeft = EMPTY_ITEMS_MAX + 2 * input.leftBytes
    const value = decode(input, 0)
    if (input.leftBytes > 0) throw new Error(`${input.leftBytes} bytes are left over`)
    return value
  }
}

/** Each decoder calls this before it reads its value. */
function enter(depth: number): void {
  if (--budget.itemsLeft < 0 || depth > NESTING_MAX) throw limitReached()
}

function limitReached(): Error {
  const limit = budget.itemsLeft < 0 ? `${EMPTY_ITEMS_MAX} items` : `${NESTING_MAX} levels`
  return new Error(`the data has more than ${limit}`)
}

/** Returns the fields of the reader that each field of the writer fills, and those that remain. */
function planOf(writer: AvroRecord, reader: AvroRecord) {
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
  return { read, defaulted }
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
function targetOf(reader: AvroType, writer: AvroType): AvroType | undefined {
  const choices = branchesOf(reader)
  return (
    choices.find((one) => one.kind === writer.kind && nameOf(one) === nameOf(writer)) ??
    matchingBranchOf(choices, writer) ??
    choices.find((one) => isPromotable(one, writer))
  )
}

/** Reads the index of a symbol or a branch. */
function readIndex(input: ByteReader, count: number): number {
  const index = input.zigzag()
  if (typeof index === 'number' && index >= 0 && index < count) return index
  throw new Error(`index ${index} is not in the schema`)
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

const readText = (input: ByteReader): string => input.text(Number(input.zigzag()))

/** The decoders of the values that the `native` style takes as they are. */
const PLAIN: Readonly<Partial<Record<AvroType['kind'], Decode>>> = {
  null: (_, depth) => {
    enter(depth)
    return null
  },
  boolean: (input, depth) => {
    enter(depth)
    return input.byte() !== 0
  },
  int: readInteger,
  long: readInteger,
  float: (input, depth) => {
    enter(depth)
    return input.float()
  },
  double: (input, depth) => {
    enter(depth)
    return input.double()
  },
  string: (input, depth) => {
    enter(depth)
    return readText(input)
  },
}

function readInteger(input: ByteReader, depth: number): number | bigint {
  enter(depth)
  return input.zigzag()
}

/** Schemas that cannot be resolved are an error only for the data that needs them to be. */
function failing(message: string): Decode {
  return (_, depth) => {
    enter(depth)
    throw new Error(message)
  }
}

/** Records and branches are compiled when the data first reaches them. */
class Compiler {
  readonly #style: Style
  readonly #records = new Map<AvroRecord, Map<AvroRecord, Decode>>()

  constructor(style: Style) {
    this.#style = style
  }

  decoderOf(writer: AvroType, wanted: AvroType): Decode {
    return writer.kind === 'union'
      ? this.#union(writer, wanted)
      : this.#branch(writer, wanted, writer === wanted)
  }

  #union(writer: AvroUnion, wanted: AvroType): Decode {
    const decoders = Array.from(writer.branches, (): Decode | undefined => undefined)
    return (input, depth) => {
      enter(depth)
      const index = readIndex(input, decoders.length)
      decoders[index] ??= this.#branch(writer.branches[index]!, wanted, writer === wanted)
      // A union and its branch count as one value.
      budget.itemsLeft++
      return decoders[index](input, depth)
    }
  }

  /** `from` is not a union. */
  #branch(from: AvroType, wanted: AvroType, isOwn: boolean): Decode {
    const to = isOwn ? from : isSameKind(wanted, from) ? wanted : targetOf(wanted, from)
    if (to === undefined) {
      return failing(`a value of type ${describe(from)} cannot be read as ${describe(wanted)}`)
    }
    const decode = this.#resolved(from, to)
    const name = wrapperOf(wanted, to)
    if (name === undefined) return decode
    if (this.#style === 'native') return objectReader([{ name, isOptional: false, read: decode }])
    return (input, depth) => unionValue(wanted as AvroUnion, to, decode(input, depth), 'json')
  }

  /** Neither type is a union. */
  #resolved(writer: AvroType, reader: AvroType): Decode {
    switch (writer.kind) {
      case 'record':
        return this.#record(writer, reader as AvroRecord)
      case 'enum': {
        const { symbols } = writer
        return (input, depth) => {
          enter(depth)
          const symbol = symbols[readIndex(input, symbols.length)]!
          return writer === reader ? symbol : symbolOf(symbol, reader as AvroEnum)
        }
      }
      case 'array':
        return arrayDecoder(this.decoderOf(writer.items, (reader as typeof writer).items))
      case 'map':
        return mapDecoder(this.decoderOf(writer.items, (reader as typeof writer).items))
      default:
        return scalarDecoder(writer, reader, this.#style)
    }
  }

  #record(writer: AvroRecord, reader: AvroRecord): Decode {
    return this.#records
      .getOrInsertComputed(writer, () => new Map())
      .getOrInsertComputed(reader, () => {
        let readFields: Decode | undefined
        return (input, depth) => {
          enter(depth)
          readFields ??= objectReader(this.#partsOf(writer, reader))
          return readFields(input, depth + 1)
        }
      })
  }

  #partsOf(writer: AvroRecord, reader: AvroRecord): ReadPart[] {
    const { read, defaulted } = planOf(writer, reader)
    const parts = read.flatMap(({ from, to }): ReadPart[] => {
      if (to.length === 0)
        return [{ name: undefined, isOptional: false, read: this.decoderOf(from, from) }]
      return to.map(({ name, type }, at) => {
        const decode = this.decoderOf(from, type)
        return { name, isOptional: false, read: at === to.length - 1 ? decode : peeking(decode) }
      })
    })
    const defaults = defaulted.map((field) => ({
      name: field.name,
      isOptional: false,
      read: defaultSource(field, this.#style),
    }))
    return [...parts, ...defaults]
  }
}

/** Returns a function that returns the default of a field. No two results share an object. */
function defaultSource({ type, default: json }: AvroField, style: Style): () => unknown {
  let known: unknown
  return () => {
    if (known !== undefined) return known
    const value = defaultValue(type, json, style)
    if (typeof value !== 'object' || value === null) known = value
    return value
  }
}

/** Leaves the bytes for another field of the reader. */
const peeking =
  (decode: Decode): Decode =>
  (input, depth) => {
    const start = input.offset
    const value = decode(input, depth)
    input.offset = start
    return value
  }

/** Returns the number of items in the next block of an array or a map. */
function readCount(input: ByteReader): number {
  const count = Number(input.zigzag())
  // A negative count is followed by the size of the block.
  if (count < 0) input.zigzag()
  return Math.abs(count)
}

const arrayDecoder =
  (decode: Decode): Decode =>
  (input, depth) => {
    enter(depth)
    const items: unknown[] = []
    for (let left = readCount(input); left > 0; left = left === 1 ? readCount(input) : left - 1) {
      items.push(decode(input, depth + 1))
    }
    return items
  }

const mapDecoder =
  (decode: Decode): Decode =>
  (input, depth) => {
    enter(depth)
    const entries: Data = {}
    for (let left = readCount(input); left > 0; left = left === 1 ? readCount(input) : left - 1) {
      put(entries, readText(input), decode(input, depth + 1))
    }
    return entries
  }

function scalarDecoder(writer: AvroType, reader: AvroType, style: Style): Decode {
  // Only the writer knows the unit of a time or the scale of a decimal.
  const ours = logicalTypeOf(reader)
  const theirs = ours && (logicalTypeOf(writer) ?? ours)
  // Avro promotes between strings and bytes, but the bytes of a decimal are not its digits.
  const hasString = writer.kind === 'string' || reader.kind === 'string'
  if (hasString && (ours ?? logicalTypeOf(writer)) !== undefined) {
    return failing('a decimal and a string cannot be read as each other')
  }
  const plain = PLAIN[writer.kind]
  const isShown = style === 'json' && (reader.kind === 'float' || reader.kind === 'double')
  if (plain !== undefined && plain === PLAIN[reader.kind] && ours === undefined && !isShown)
    return plain
  const decode: Decode =
    plain ??
    ((input, depth) => {
      enter(depth)
      return input.take(writer.kind === 'fixed' ? writer.size : Number(input.zigzag()))
    })
  if (ours?.unitNanos !== undefined) {
    return (input, depth) => {
      const count = inUnitOf(ours, theirs!, decode(input, depth) as number | bigint)
      return presented(reader, count, style, ours)
    }
  }
  return (input, depth) => {
    const found = presented(reader, decode(input, depth), style, theirs)
    return ours?.scale === theirs?.scale ? found : inScaleOf(ours!, found)
  }
}

function symbolOf(symbol: string, reader: AvroEnum): string {
  const found = reader.indexes.has(symbol) ? symbol : reader.default
  if (found === undefined) throw new Error(`the enum ${reader.name} has no symbol ${symbol}`)
  return found
}
