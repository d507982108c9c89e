/**
 * Runs libzstd's streaming decoder in WebAssembly, where it behaves alike on every processor and
 * Node version.
 *
 * Invariant: the result depends only on the input. Every call therefore has a new context, which
 * costs one `malloc`; a reused one would keep a larger window from an earlier frame.
 */
import { DecompressionError, tooLarge } from './decompression-error.ts'
import { libzstdBinary } from './libzstd-binary.ts'

interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer }
  malloc(bytes: number): number
  ZSTD_createDCtx(): number
  ZSTD_freeDCtx(context: number): number
  /** Returns 0 at the end of a frame, and a negative error code for invalid input. */
  ZSTD_decompressStream(context: number, output: number, input: number): number
}

declare const WebAssembly: {
  Module: new (binary: Uint8Array) => object
  Instance: new (module: object, imports: object) => { exports: Exports }
}

const INPUT_BYTES = 128 * 1024
const OUTPUT_BYTES = 1024 * 1024
/** WebAssembly memory cannot shrink, so an instance that has grown beyond this is replaced. */
const KEPT_MEMORY_BYTES = 32 * 1024 * 1024

/** The 32-bit fields of `ZSTD_inBuffer` and of the `ZSTD_outBuffer` that follows it. */
const INPUT_ADDRESS = 0
const INPUT_SIZE = 4
const INPUT_POSITION = 8
const OUTPUT_ADDRESS = 12
const OUTPUT_SIZE = 16
const OUTPUT_POSITION = 20
const FIELDS_BYTES = 24

let compiled: object | undefined
let idle: Decoder | undefined

/**
 * Decodes the concatenation of `parts`, which must end with a frame. The result is valid only until
 * the next call. Throws DecompressionError.
 */
export function runLibzstd(parts: readonly Uint8Array[], limitBytes: number): Buffer {
  try {
    idle ??= new Decoder()
    return idle.decode(parts, limitBytes)
  } catch (cause) {
    if (cause instanceof DecompressionError) throw cause
    idle = undefined
    throw new DecompressionError('corrupt', `zstd: the decoder failed: ${cause}`, { cause })
  } finally {
    if (idle !== undefined && idle.memory.byteLength > KEPT_MEMORY_BYTES) idle = undefined
  }
}

/** Whether the output is in the decoder's memory, and so leaves nothing to garbage-collect. */
export const isKeptZstdOutput = (output: Buffer): boolean => output.buffer === idle?.memory

class Decoder {
  readonly #zstd: Exports
  readonly #fieldsAt: number
  readonly #inputAt: number
  readonly #outputAt: number
  #memory: Buffer

  constructor() {
    compiled ??= new WebAssembly.Module(libzstdBinary())
    const onGrowth = () => {
      this.#memory = Buffer.from(this.#zstd.memory.buffer)
    }
    const env = { emscripten_notify_memory_growth: onGrowth }
    this.#zstd = new WebAssembly.Instance(compiled, { env }).exports
    this.#memory = Buffer.from(this.#zstd.memory.buffer)
    this.#fieldsAt = this.#zstd.malloc(FIELDS_BYTES)
    this.#inputAt = this.#zstd.malloc(INPUT_BYTES)
    this.#outputAt = this.#zstd.malloc(OUTPUT_BYTES)
    this.#set(INPUT_ADDRESS, this.#inputAt)
    this.#set(OUTPUT_ADDRESS, this.#outputAt)
  }

  get memory(): ArrayBufferLike {
    return this.#memory.buffer
  }

  decode(parts: readonly Uint8Array[], limitBytes: number): Buffer {
    const context = this.#zstd.ZSTD_createDCtx()
    try {
      return this.#decode(context, parts, limitBytes)
    } finally {
      this.#zstd.ZSTD_freeDCtx(context)
    }
  }

  #decode(context: number, parts: readonly Uint8Array[], limitBytes: number): Buffer {
    const earlier: Buffer[] = []
    let status = 0
    this.#resetOutput(limitBytes)
    for (const part of parts) {
      for (let at = 0; at < part.length; at += INPUT_BYTES) {
        const input = part.length > INPUT_BYTES ? part.subarray(at, at + INPUT_BYTES) : part
        this.#memory.set(input, this.#inputAt)
        this.#set(INPUT_SIZE, input.length)
        this.#set(INPUT_POSITION, 0)
        // libzstd does not consume the last byte of a frame until it has returned all output.
        while (this.#get(INPUT_POSITION) < input.length) {
          const fields = this.#fieldsAt
          status = this.#zstd.ZSTD_decompressStream(context, fields + OUTPUT_ADDRESS, fields)
          if (status < 0) throw corrupt(`corrupt data (libzstd error ${-status})`)
          const written = this.#get(OUTPUT_POSITION)
          if (earlier.length * OUTPUT_BYTES + written > limitBytes)
            throw tooLarge('zstd', limitBytes)
          if (written < OUTPUT_BYTES) continue
          earlier.push(Buffer.from(this.#output()))
          this.#resetOutput(limitBytes - earlier.length * OUTPUT_BYTES)
        }
      }
    }
    if (status !== 0) throw corrupt('truncated frame')
    return earlier.length === 0 ? this.#output() : Buffer.concat([...earlier, this.#output()])
  }

  /** Leaves space for one byte more than is allowed, which reveals an excess. */
  #resetOutput(allowedBytes: number): void {
    this.#set(OUTPUT_SIZE, Math.min(OUTPUT_BYTES, allowedBytes + 1))
    this.#set(OUTPUT_POSITION, 0)
  }

  #output(): Buffer {
    return this.#memory.subarray(this.#outputAt, this.#outputAt + this.#get(OUTPUT_POSITION))
  }

  #get(field: number): number {
    return this.#memory.readUInt32LE(this.#fieldsAt + field)
  }

  #set(field: number, value: number): void {
    this.#memory.writeUInt32LE(value, this.#fieldsAt + field)
  }
}

export function corrupt(what: string): DecompressionError {
  return new DecompressionError('corrupt', `zstd: ${what}`)
}
