/**
 * Folds a long input into a few kilobytes with the same CRC-32C, using only XOR. With 16-byte
 * WebAssembly SIMD, this is twice as fast as `zlib.crc32c`
 * (docs/internals/decisions/0015-streamed-fetch-responses.md).
 *
 * x^209 + x^144 + x^54 + x^39 + x^14 + 1 is a multiple of the CRC-32C polynomial, and so is its
 * 128th power, in which each x stands for a 16-byte lane. Adding a multiple of the polynomial does
 * not change the CRC. A lane can therefore be dropped once it has been XORed into five later ones,
 * and only the last 209 lanes remain.
 */
import { assert } from './assert.ts'

const LANE_BYTES = 16
const DEGREE = 209
const LOWER_EXPONENTS = [0, 14, 39, 54, 144]
const LANES_A_STEP = 4
const STEP_BYTES = LANES_A_STEP * LANE_BYTES
/** The greatest distance between a lane and the lanes that it is XORed into. */
const REACH_BYTES = DEGREE * LANE_BYTES

// Memory layout: the remainder, the lanes preceding the current piece, the piece, then zero
// padding.
const REST_AT = 0
const PIECE_AT = 8192
const PIECE_BYTES = 65_536
const PAGES = 2

/** XORs five earlier lanes into each lane of [at, end). `earlier` advances in step with `at`. */
type AddLanes = (at: number, end: number, earlier: number) => void

export class Folder {
  readonly #add: AddLanes
  readonly #memory: Uint8Array
  readonly #words: DataView

  /** Throws if WebAssembly SIMD is unavailable or there is no address space for its memory. */
  constructor() {
    const { exports } = new WebAssembly.Instance(new WebAssembly.Module(moduleBytes()))
    this.#add = exports.add
    this.#memory = new Uint8Array(exports.memory.buffer)
    this.#words = new DataView(exports.memory.buffer)
  }

  /**
   * Returns bytes whose CRC, starting from a zero register, equals the CRC of buffer[start, end)
   * continued from `previous`. The result is valid only until the next call.
   */
  fold(buffer: Uint8Array, start: number, end: number, previous: number): Uint8Array {
    assert(end - start >= REACH_BYTES + STEP_BYTES, 'the input is long enough to fold')
    const memory = this.#memory
    const restStart = end - REACH_BYTES - ((end - start - REACH_BYTES) % STEP_BYTES)
    const earlier = PIECE_AT - REACH_BYTES
    let pieceEnd = PIECE_AT
    for (let at = start; at < restStart; at += PIECE_BYTES) {
      if (at === start) memory.fill(0, earlier, PIECE_AT)
      else memory.copyWithin(earlier, pieceEnd - REACH_BYTES, pieceEnd)
      const pieceBytes = Math.min(PIECE_BYTES, restStart - at)
      this.#load(buffer, at, pieceBytes, PIECE_AT)
      if (at === start) this.#addRegister(~previous)
      pieceEnd = PIECE_AT + pieceBytes
      this.#add(PIECE_AT, pieceEnd, earlier)
    }
    // The lanes of the remainder are kept, so they must not be XORed into later ones.
    memory.fill(0, pieceEnd, pieceEnd + REACH_BYTES + STEP_BYTES)
    this.#load(buffer, restStart, end - restStart, REST_AT)
    this.#add(REST_AT, REST_AT + REACH_BYTES, pieceEnd - REACH_BYTES)
    return memory.subarray(REST_AT, REST_AT + end - restStart)
  }

  #load(buffer: Uint8Array, start: number, sizeBytes: number, at: number): void {
    // `set` is many times slower if the source is shared with a network thread.
    Buffer.prototype.copy.call(buffer, this.#memory, at, start, start + sizeBytes)
  }

  /** An initial register value is equivalent to XORing it into the first four bytes. */
  #addRegister(register: number): void {
    this.#words.setInt32(PIECE_AT, this.#words.getInt32(PIECE_AT, true) ^ register, true)
  }
}

/**
 * The subset of the WebAssembly API that is used here. TypeScript declares it only for browsers.
 */
declare const WebAssembly: {
  Module: new (bytes: Uint8Array) => object
  Instance: new (module: object) => { exports: { add: AddLanes; memory: { buffer: ArrayBuffer } } }
}

// The binary format of WebAssembly 2.0, chapter 5.
const MAGIC_AND_VERSION = [0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0]
const SECTION = { type: 1, function: 3, memory: 5, export: 7, code: 10 }
const EXPORTED = { function: 0, memory: 2 }
const FUNCTION_TYPE = 0x60
const I32 = 0x7f
const LOOP = [0x03, 0x40]
const END = [0x0b]
const REPEAT_IF = [0x0d, 0]
const I32_ADD = [0x6a]
const I32_LESS = [0x49]
const V128_XOR = [0xfd, 0x51]
const get = (local: number): number[] => [0x20, local]
const set = (local: number): number[] => [0x21, local]
const constant = (value: number): number[] => [0x41, ...number(value)]
const loadLane = (offset: number): number[] => [0xfd, 0x00, 0, ...number(offset)]
const storeLane = (offset: number): number[] => [0xfd, 0x0b, 0, ...number(offset)]

/** Returns the code of `AddLanes`. It processes whole steps, so it may run past `end`. */
function addLanes(): number[] {
  const [at, end, earlier] = [0, 1, 2]
  const code = [LOOP]
  for (let offset = 0; offset < STEP_BYTES; offset += LANE_BYTES) {
    code.push(get(at), get(at), loadLane(offset))
    for (const exponent of LOWER_EXPONENTS) {
      code.push(get(earlier), loadLane(offset + exponent * LANE_BYTES), V128_XOR)
    }
    code.push(storeLane(offset))
  }
  for (const local of [at, earlier])
    code.push(get(local), constant(STEP_BYTES), I32_ADD, set(local))
  code.push(get(at), get(end), I32_LESS, REPEAT_IF, END, END)
  return code.flat()
}

function moduleBytes(): Uint8Array {
  const section = (id: number, ...items: number[][]) => {
    return [id, ...sized([items.length, ...items.flat()])]
  }
  const exported = (name: string, kind: number) => [...sized([...Buffer.from(name)]), kind, 0]
  const noLocals = 0
  return Uint8Array.from([
    ...MAGIC_AND_VERSION,
    ...section(SECTION.type, [FUNCTION_TYPE, ...sized([I32, I32, I32]), ...sized([])]),
    ...section(SECTION.function, [0]),
    ...section(SECTION.memory, [1, PAGES, PAGES]),
    ...section(
      SECTION.export,
      exported('add', EXPORTED.function),
      exported('memory', EXPORTED.memory),
    ),
    ...section(SECTION.code, sized([noLocals, ...addLanes()])),
  ])
}

function sized(bytes: readonly number[]): number[] {
  return [...number(bytes.length), ...bytes]
}

/** Encodes a two-byte LEB128, which has the same value whether it is read as signed or unsigned. */
function number(value: number): number[] {
  assert(value >= 0 && value < 8192, 'the value fits in a two-byte LEB128')
  return [0x80 | (value & 0x7f), value >> 7]
}
