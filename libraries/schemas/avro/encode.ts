/** Encodes a value in Avro's binary encoding. */
import { isUtf8 } from 'node:buffer'
import { isDeepStrictEqual } from 'node:util'
import {
  type ByteWriter,
  expectBytes,
  expectFloat,
  expectInteger,
  expectText,
  shortestFloat,
} from '../bytes.ts'
import {
  integerOf,
  isMap,
  isRecord,
  type JsonObject,
  numberOf,
  parseJson,
  printJson,
} from '../json-text.ts'
import { fieldValue, notAField, own } from '../properties.ts'
import { InvalidValueError, mismatch, NESTING_MAX, type Style } from '../schema.ts'
import { isDate } from '../times.ts'
import { defaultValue } from './decode.ts'
import { inUnitOf, isCount, logicalTypeOf } from './logical-types.ts'
import {
  type AvroField,
  type AvroRecord,
  type AvroType,
  type AvroUnion,
  branchesOf,
  defaultedOf,
  describe,
  nameOf,
} from './types.ts'
import { areConfusable, wrapperOf } from './unions.ts'

/** Throws InvalidValueError. */
export function encodeAvro(output: ByteWriter, type: AvroType, value: unknown, style: Style): void {
  new Encoder(output, style).write(type, value, 0)
}

/** A quick test that spares most unions the cost of a failed attempt. */
function mayHold(type: AvroType, value: unknown, style: Style): boolean {
  if (value === null || type.kind === 'null') return value === null && type.kind === 'null'
  if (type.form !== undefined && mayHold(type.form, value, style)) return true
  if (type.kind === 'record') return isRecord(value)
  if (type.kind === 'map') return isRecord(value) || isMap(value)
  if (type.kind === 'array') return Array.isArray(value)
  if (type.kind === 'boolean') return typeof value === 'boolean'
  if (type.kind === 'string' || type.kind === 'enum') return typeof value === 'string'
  if (isRecord(value) || Array.isArray(value)) return false
  return typeof value !== 'string' || style === 'json' || logicalTypeOf(type) !== undefined
}

/** Whether a type would round an exact integer, or store a number above 2^53 as an exact one. */
function mayRound({ kind }: AvroType, value: unknown): boolean {
  const isFloating = kind === 'float' || kind === 'double'
  if (Number.isInteger(value) && !Number.isSafeInteger(value)) return !isFloating
  const integer = isFloating ? integerOf(value) : undefined
  if (integer === undefined) return false
  const kept = kind === 'float' ? Math.fround(Number(integer)) : Number(integer)
  return kept < integer || kept > integer
}

/** Ranks the branches that could hold a value, so that the one that keeps it exactly is first. */
function costOf(type: AvroType, value: unknown): number {
  if (typeof value === 'string') return type.kind === 'string' || type.kind === 'enum' ? 0 : 1
  if (mayRound(type, value)) return type.kind === 'float' ? 4 : 3
  if (type.kind !== 'float' && type.kind !== 'double') return 0
  if (typeof value !== 'number') return type.kind === 'float' ? 2 : 1
  if (type.kind === 'double') return 0
  // Other libraries read the exact value of a float, and this one reads its shortest decimal.
  return Math.fround(value) === value && shortestFloat(value) === value ? 0 : 1
}

/** Converts a value in the form of an earlier version to what this version's type takes. */
function fromForm(type: AvroType, form: AvroType, value: unknown): unknown {
  if (form.kind === 'string' && typeof value === 'string' && type.kind === 'bytes') {
    return Buffer.from(value)
  }
  if (type.kind === 'string' && Buffer.isBuffer(value) && isUtf8(value)) return value.toString()
  const number = type.kind === 'float' && form.kind === 'double' ? numberOf(value) : undefined
  if (number !== undefined && !Object.is(shortestFloat(Math.fround(number)), number)) {
    throw new InvalidValueError('was a double, and would be rounded as a float; add "@schemaId"')
  }
  const [ours, theirs] = [logicalTypeOf(type), logicalTypeOf(form)]
  if (ours === undefined || theirs === undefined) return theirs?.encode(value) ?? value
  if (theirs.unitNanos === undefined || !isCount(value)) return value
  const count = expectInteger(value, 64)
  // A time is printed as text, so nothing shows in which unit its writer counts.
  if (ours.unitNanos !== theirs.unitNanos && isDate(theirs.decode(0 as never, 'native'))) {
    const units = [form, type].map(({ properties }) => properties['logicalType']).join(' or ')
    const error = new InvalidValueError(
      `could be a count of ${units}; write the time as text, or add "@schemaId"`,
    )
    throw Object.assign(error, { isAmbiguous: true })
  }
  const converted = inUnitOf(ours, theirs, count)
  if (BigInt(inUnitOf(theirs, ours, converted)) === BigInt(count)) return converted
  throw new InvalidValueError(`is more precise than ${type.properties['logicalType']}`)
}

class Encoder {
  readonly #output: ByteWriter
  readonly #style: Style

  constructor(output: ByteWriter, style: Style) {
    this.#output = output
    this.#style = style
  }

  write(type: AvroType, value: unknown, depth: number): void {
    if (depth > NESTING_MAX) throw new InvalidValueError(`has more than ${NESTING_MAX} levels`)
    if (type.kind === 'union') this.#union(type, value, depth)
    else if (type.kind === 'record') this.#record(type, value, depth + 1)
    else if (type.kind === 'array') this.#array(type.items, value, depth + 1)
    else if (type.kind === 'map') this.#map(type.items, value, depth + 1)
    else {
      const own = type.form === undefined ? value : fromForm(type, type.form, value)
      this.#scalar(type, logicalTypeOf(type)?.encode(own) ?? own)
    }
  }

  #scalar(type: AvroType, value: unknown): void {
    const output = this.#output
    switch (type.kind) {
      case 'null':
        if (value !== null) throw mismatch('null', value)
        break
      case 'boolean':
        if (typeof value !== 'boolean') throw mismatch('true or false', value)
        output.byte(Number(value))
        break
      case 'int':
      case 'long':
        output.zigzag(expectInteger(value, type.kind === 'int' ? 32 : 64))
        break
      case 'float':
      case 'double':
        output[type.kind](expectFloat(value, type.kind, this.#style))
        break
      case 'string':
        this.#text(value)
        break
      case 'enum': {
        const index = type.indexes.get(value as string)
        if (index === undefined) throw mismatch(`one of ${type.symbols.slice(0, 20)}`, value)
        output.zigzag(index)
        break
      }
      default: {
        const bytes = expectBytes(value, this.#style)
        if (type.kind !== 'fixed') output.zigzag(bytes.length)
        else if (bytes.length !== type.size) {
          throw new InvalidValueError(`must have ${type.size} bytes, not ${bytes.length}`)
        }
        output.raw(bytes)
      }
    }
  }

  #text(value: unknown): void {
    const start = this.#output.beginSized()
    this.#output.text(expectText(value))
    this.#output.endSized(start, 2)
  }

  #within(step: string | number, type: AvroType, value: unknown, depth: number): void {
    try {
      this.write(type, value, depth)
    } catch (error) {
      throw InvalidValueError.within(step, error)
    }
  }

  #record(type: AvroRecord, value: unknown, depth: number): void {
    if (!isRecord(value)) throw mismatch(`a record ${type.name}`, value)
    for (const name of Object.keys(value)) {
      if (type.fields.has(name) || value[name] === undefined) continue
      const isLater = ({ history }: AvroField) => history?.laterNames.includes(name)
      if (![...type.fields.values()].some(isLater)) throw notAField(name, type.name)
    }
    for (const field of type.fields.values()) {
      const { name, history } = field
      const given = history ? fieldValue(value, name, history.laterNames) : own(value, name)
      const declared = history ? history.declared : field
      if (declared === undefined) {
        // A reader restores the default of a field that this version lacks.
        if (given === undefined || isDeepStrictEqual(given, this.#default(defaultedOf(field))))
          continue
        throw notAField(name, type.name)
      }
      const defaulted =
        given === undefined && !history?.isNullIfOmitted ? defaultedOf(field) : undefined
      if (defaulted === undefined) this.#within(name, field.type, given, depth)
      else if (isDeepStrictEqual(defaulted.default, declared.default)) {
        this.#within(name, declared.type, this.#default(declared), depth)
      } else this.#within(name, field.type, this.#default(defaulted), depth)
    }
  }

  #default(field: AvroField | undefined): unknown {
    const value = field && defaultValue(field.type, field.default, this.#style)
    return this.#style === 'native' ? value : parseJson(printJson(value))
  }

  #array(items: AvroType, value: unknown, depth: number): void {
    if (!Array.isArray(value)) throw mismatch('an array', value)
    if (value.length > 0) this.#output.zigzag(value.length)
    for (let at = 0; at < value.length; at++) this.#within(at, items, value[at], depth)
    this.#output.byte(0)
  }

  #map(items: AvroType, value: unknown, depth: number): void {
    if (!isMap(value) && !isRecord(value)) throw mismatch('an object', value)
    const entries = isMap(value) ? [...value] : Object.entries(value)
    if (entries.length > 0) this.#output.zigzag(entries.length)
    for (const [key, one] of entries) {
      this.#text(key)
      this.#within(key as string, items, one, depth)
    }
    this.#output.byte(0)
  }

  /** A value selects its branch by its shape, or by name as in Avro's JSON: `{"long": 1}`. */
  #union(union: AvroUnion, given: unknown, depth: number): void {
    const { branches } = union
    const declared = union.history?.declared ?? union
    const ownCount = branchesOf(declared).length
    const value = given ?? null
    // A bare value belongs to a branch whose values are bare, even if a later branch could hold it.
    const rankOf = (branch: AvroType) =>
      wrapperOf(union, branch) !== undefined ? 2 : Number(branches.indexOf(branch) >= ownCount)
    const choices = branches
      .filter((branch) => mayHold(branch, value, this.#style))
      .sort((a, b) => rankOf(a) - rankOf(b) || costOf(a, value) - costOf(b, value))
      .map((branch): [AvroType, unknown] => [branch, value])
    const names = isRecord(value) ? Object.keys(value) : []
    const isNamed = (one: AvroType) => [wrapperOf(union, one), nameOf(one)].includes(names[0])
    const named = names.length === 1 && branches.find(isNamed)
    if (named) {
      const choice: [AvroType, unknown] = [named, (value as JsonObject)[names[0]!]]
      choices[wrapperOf(union, named) === undefined ? 'push' : 'unshift'](choice)
    }
    const output = this.#output
    let failure: unknown
    let chosen: AvroType | undefined
    for (const [branch, one] of choices) {
      if (chosen !== undefined && (!areConfusable(chosen, branch) || mayRound(branch, one)))
        continue
      const end = output.length
      try {
        if (declared.kind === 'union') output.zigzag(branches.indexOf(branch))
        this.write(branch, one, depth)
      } catch (error) {
        if (!(error instanceof InvalidValueError)) throw error
        if (failure === undefined || (branch === named && one !== value)) failure = error
        output.length = end
        continue
      }
      if (branches.indexOf(branch) >= ownCount) throw mismatch(`of type ${describe(declared)}`, one)
      if (wrapperOf(union, branch) === undefined || !Object.is(one, value)) return
      if (chosen !== undefined) {
        const [first, second] = [nameOf(chosen), nameOf(branch)]
        const advice = `name its branch, as in {"${second}": VALUE}`
        throw new InvalidValueError(`fits both ${first} and ${second}; ${advice}`)
      }
      chosen = branch
    }
    if (chosen === undefined) throw failure ?? mismatch(`one of ${describe(union)}`, given)
  }
}
