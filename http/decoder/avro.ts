/**
 * Decodes Avro's binary encoding. `avsc` parses the schema, but the data is read here, because its
 * reader rounds longs and allocates whatever array length six bytes of data declare.
 */
import avsc, { type Type, type types } from 'avsc'
import { LosslessNumber } from 'lossless-json'
import { ByteReader, finite, narrowed, shortestFloat } from './byte-reader.ts'

/** Items such as nulls take no bytes, so the size of the data does not limit their number. */
const ITEMS_MAX = 1_000_000
const DECIMAL_BYTES_MAX = 64

/** `texts` has the referenced schemas first and the schema itself last. Throws on errors. */
export function avroDecoder(texts: readonly string[]): (bytes: Buffer) => unknown {
  const scales = new Map<Type, number>()
  const typeHook = (schema: unknown, options: object): Type | undefined => {
    const { logicalType, scale = 0, ...plain } = Object(schema) as Record<string, unknown>
    if (logicalType !== 'decimal') return undefined
    const type = avsc.Type.forSchema(plain as never, options)
    scales.set(type, Number(scale))
    return type
  }
  const options = { registry: {}, wrapUnions: true, typeHook }
  const type = texts.map((text) => avsc.Type.forSchema(JSON.parse(text), { ...options })).at(-1)!
  return (bytes) => new AvroReader(bytes, scales).whole(type)
}

class AvroReader {
  readonly #reader: ByteReader
  /** The scale of each decimal type. */
  readonly #scales: ReadonlyMap<Type, number>
  #items = 0

  constructor(bytes: Buffer, scales: ReadonlyMap<Type, number>) {
    this.#reader = new ByteReader(bytes)
    this.#scales = scales
  }

  whole(type: Type): unknown {
    const value = this.#read(type)
    const { leftBytes } = this.#reader
    if (leftBytes > 0) throw new Error(`${leftBytes} bytes are left over`)
    return value
  }

  #read(type: Type): unknown {
    const reader = this.#reader
    if (++this.#items > ITEMS_MAX) throw new Error(`the data has more than ${ITEMS_MAX} items`)
    switch (type.typeName) {
      case 'null':
        return null
      case 'boolean':
        return reader.take(1)[0] !== 0
      case 'int':
      case 'long':
        return narrowed(reader.zigzag())
      case 'float':
        return finite(shortestFloat(reader.take(4).readFloatLE()))
      case 'double':
        return finite(reader.take(8).readDoubleLE())
      case 'string':
        return this.#sized().toString()
      case 'bytes':
        return this.#binary(type, this.#sized())
      case 'fixed':
        return this.#binary(type, reader.take((type as types.FixedType).size))
      case 'enum':
        return this.#choose((type as types.EnumType).symbols)
      case 'union:wrapped':
        return this.#read(this.#choose((type as types.WrappedUnionType).types))
      case 'array':
        return this.#blocks(() => this.#read((type as types.ArrayType).itemsType))
      case 'map': {
        const values = (type as types.MapType).valuesType as Type
        return Object.fromEntries(
          this.#blocks(() => [this.#sized().toString(), this.#read(values)]),
        )
      }
      default: {
        const { fields } = type as types.RecordType
        return Object.fromEntries(fields.map((field) => [field.name, this.#read(field.type)]))
      }
    }
  }

  #sized(): Buffer {
    return this.#reader.take(Number(this.#reader.zigzag()))
  }

  #choose<T>(choices: readonly T[]): T {
    const index = Number(this.#reader.zigzag())
    if (choices[index] === undefined) throw new Error(`index ${index} is not in the schema`)
    return choices[index]
  }

  #blocks<T>(readItem: () => T): T[] {
    const items: T[] = []
    for (let count = this.#reader.zigzag(); count !== 0n; count = this.#reader.zigzag()) {
      // A negative count is followed by the size of the block.
      if (count < 0n) this.#reader.zigzag()
      for (let left = Math.abs(Number(count)); left > 0; left--) items.push(readItem())
    }
    return items
  }

  /** Returns a decimal as an exact number, and other bytes in base64. */
  #binary(type: Type, bytes: Buffer): unknown {
    const scale = this.#scales.get(type)
    if (scale === undefined || bytes.length > DECIMAL_BYTES_MAX) return bytes.toString('base64')
    const unscaled = BigInt.asIntN(8 * bytes.length, BigInt(`0x0${bytes.toString('hex')}`))
    const digits = String(unscaled < 0n ? -unscaled : unscaled).padStart(scale + 1, '0')
    const text = scale === 0 ? digits : `${digits.slice(0, -scale)}.${digits.slice(-scale)}`
    return new LosslessNumber(unscaled < 0n ? `-${text}` : text)
  }
}
