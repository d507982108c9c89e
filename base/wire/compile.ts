/**
 * Compiles one version of a schema into a codec. Decoding throws only `WireError`, and allocates at
 * most HEAP_FACTOR times the message size plus HEAP_FIXED_BYTES. The arrays of a message that would
 * need more are decoded lazily (lazy-array.ts).
 *
 * An int64 is decoded as a `number` and must be a safe integer, except in saturating fields, which
 * are clamped. Only a lossless codec preserves all 64 bits, as a bigint.
 */
import { type CompileOptions, Generator } from './generate.ts'
import { lazyArray } from './lazy-array.ts'
import {
  EMPTY_ARRAY,
  EMPTY_BYTES,
  HEAP_FACTOR,
  HEAP_FIXED_BYTES,
  NO_BUDGET,
  OVER_BUDGET,
  REQUEST_ELEMENTS_MAX,
  Reader,
  WireError,
} from './reader.ts'
import type { Field, Infer, Struct, Written } from './schema.ts'
import { mismatch, Writer } from './writer.ts'

export interface Codec<R, W = R> {
  /**
   * Decodes a message that fills buffer[start, end) exactly. Bytes fields are zero-copy views, so
   * do not modify the buffer while the message is in use, and copy any field that is kept for long.
   */
  decode(buffer: Buffer, start?: number, end?: number): R
  /**
   * Like `decode`, but ignores trailing bytes, as Kafka does, because some clients send fields of
   * later versions (librdkafka in Metadata v13). The limit on array elements is lower.
   * `check` may throw to reject the request.
   */
  decodeRequest(
    buffer: Buffer,
    start?: number,
    end?: number,
    check?: (request: unknown, longestTextBytes: number) => void,
  ): R
  /** Like `decode`, but always decodes arrays lazily. */
  decodeLazily(buffer: Buffer, start?: number, end?: number): R
  encode(value: W): Buffer
  /** Encodes at the writer's position. */
  write(writer: Writer, value: W): void
  /** Validates a message like `decode`, without building the result. */
  validate(buffer: Buffer, start?: number, end?: number): void
}

interface Program {
  read(reader: Reader): unknown
  skip(reader: Reader): void
  write(writer: Writer, value: unknown): void
}

const runtime = {
  EMPTY_ARRAY,
  EMPTY_BYTES,
  lazyArray,
  mismatch,
  lost(name: string): never {
    throw new WireError(`${name} is set, but this version does not support it`)
  },
}

/**
 * Returns the codec for one version of `schema`. Code is generated on first use, so reuse the
 * codec.
 */
export function compile<S extends Struct>(
  schema: S & Field,
  options: CompileOptions,
): Codec<Infer<S>, Written<S>> {
  let made: Program | undefined
  const program = () => {
    made ??= new Function('runtime', new Generator(options).program(schema))(runtime) as Program
    return made
  }
  return {
    decode(buffer, start = 0, end = buffer.length) {
      const reader = new Reader(buffer, start, end)
      if (options.isTrusted === true) reader.allowElements(NO_BUDGET)
      return readWhole(program(), reader, rejectTrailing) as Infer<S>
    },
    decodeRequest(buffer, start = 0, end = buffer.length, check = undefined) {
      const reader = new Reader(buffer, start, end)
      reader.allowElements(REQUEST_ELEMENTS_MAX)
      const request = readWhole(program(), reader, acceptTrailing)
      check?.(request, reader.longestTextBytes)
      return request as Infer<S>
    },
    decodeLazily(buffer, start = 0, end = buffer.length) {
      return readLazily(program(), new Reader(buffer, start, end), rejectTrailing) as Infer<S>
    },
    encode(value) {
      const writer = new Writer()
      program().write(writer, value)
      return writer.finish()
    },
    write(writer, value) {
      program().write(writer, value)
    },
    validate(buffer, start = 0, end = buffer.length) {
      const reader = new Reader(buffer, start, end)
      if (options.isTrusted === true) reader.trust()
      program().skip(reader)
      rejectTrailing(reader)
    },
  }
}

type CheckEnd = (reader: Reader) => void

const acceptTrailing: CheckEnd = () => {}

function readWhole(program: Program, reader: Reader, checkEnd: CheckEnd): unknown {
  const start = reader.position
  reader.budget = HEAP_FIXED_BYTES + HEAP_FACTOR * (reader.end - start)
  try {
    const value = program.read(reader)
    checkEnd(reader)
    return value
  } catch (error) {
    if (error !== OVER_BUDGET) throw error
    reader.position = start
    return readLazily(program, reader, checkEnd)
  }
}

function readLazily(program: Program, reader: Reader, checkEnd: CheckEnd): unknown {
  reader.goLazy(reader.position)
  const value = program.read(reader)
  checkEnd(reader)
  return value
}

function rejectTrailing(reader: Reader): void {
  const left = reader.end - reader.position
  if (left !== 0) throw new WireError(`${left} trailing bytes after the message`)
}
