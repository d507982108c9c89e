/**
 * Builds a long array of a response. The elements are encoded as they are added, so that they stay
 * off the heap and the response need not be encoded in a single turn of the event loop.
 */
import type { ApiSchema } from './api-schema.ts'
import { type Codec, compile } from './compile.ts'
import { arrayView } from './lazy-array.ts'
import { Reader } from './reader.ts'
import { type Field, type Fields, struct } from './schema.ts'
import { ENCODED, type EncodedElements, Writer } from './writer.ts'

const CHUNK_ELEMENTS = 256
/** So few elements take less memory as objects. */
const PLAIN_ELEMENTS_MAX = 16

type ChunkCodec = Codec<{ readonly elements: readonly unknown[] }>

/** The codecs of each array, by version. A chunk is a message whose only field is that array. */
const codecs = new Map<Field, ChunkCodec[]>()

export class EncodedArray<T> {
  readonly #codec: ChunkCodec
  readonly #version: number
  readonly #isFlexible: boolean
  readonly #chunks: Buffer[] = []
  #pending: T[] = []
  #writer: Writer | undefined

  /** `path` has the names of the fields that lead to the array in the API's response. */
  constructor(api: Pick<ApiSchema, 'response' | 'isFlexible'>, version: number, ...path: string[]) {
    const fieldsOf = (parent: Field): Fields => (parent.element ?? parent).fields!
    const field = path.reduce<Field>((parent, name) => fieldsOf(parent)[name]!, api.response)
    const isFlexible = api.isFlexible(version)
    const known = codecs.get(field) ?? []
    codecs.set(field, known)
    known[version] ??= compile(struct({ elements: field }), {
      version,
      isFlexible,
      isTrusted: true,
    }) as ChunkCodec
    this.#codec = known[version]
    this.#version = version
    this.#isFlexible = isFlexible
  }

  push(element: T): void {
    if (this.#pending.push(element) === CHUNK_ELEMENTS) this.#flush()
  }

  /** Returns an array that the codec copies as bytes, and that decodes an element on access. */
  finish(): readonly T[] {
    if (this.#chunks.length === 0 && this.#pending.length <= PLAIN_ELEMENTS_MAX)
      return this.#pending
    const count = this.#chunks.length * CHUNK_ELEMENTS + this.#pending.length
    this.#flush()
    this.#writer = undefined
    const buffers = this.#chunks.map((chunk) => this.#elementBytes(chunk))
    const encoded: EncodedElements = { version: this.#version, buffers }
    let last: { chunk: Buffer; elements: readonly unknown[] } | undefined
    const at = (index: number) => {
      const chunk = this.#chunks[Math.floor(index / CHUNK_ELEMENTS)]!
      if (last?.chunk !== chunk) last = { chunk, ...this.#codec.decode(chunk) }
      return last.elements[index % CHUNK_ELEMENTS]
    }
    return arrayView(count, { at }, Object.assign([], { [ENCODED]: encoded })) as readonly T[]
  }

  #flush(): void {
    this.#writer ??= new Writer()
    this.#writer.position = 0
    this.#codec.write(this.#writer, { elements: this.#pending })
    this.#chunks.push(Buffer.from(this.#writer.finish()))
    this.#pending = []
  }

  /** Strips the count before the elements of a chunk, and the empty tagged section after them. */
  #elementBytes(chunk: Buffer): Buffer {
    if (!this.#isFlexible) return chunk.subarray(4)
    const reader = new Reader(chunk, 0, chunk.length)
    reader.uvarint()
    return chunk.subarray(reader.position, -1)
  }
}
