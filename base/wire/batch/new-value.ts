/**
 * The forms in which a value can be passed to the encoder. A Buffer for each record would take
 * longer to create and to collect than the record takes to encode.
 */
import { asBuffer } from '../../bytes.ts'

/** The bytes from `start` on, in a buffer that many records share. */
export interface ByteRange {
  readonly bytes: Buffer
  readonly start: number
  readonly length: number
}

/** Text that is written straight into its batch. `length` is its size in UTF-8. */
export interface SizedText {
  readonly text: string
  readonly length: number
}

export type NewValue = Uint8Array | ByteRange | SizedText

export const sizedText = (text: string): SizedText => ({ text, length: Buffer.byteLength(text) })

export function rangeOf(value: NewValue): ByteRange {
  if (ArrayBuffer.isView(value)) return { bytes: asBuffer(value), start: 0, length: value.length }
  return 'text' in value ? rangeOf(Buffer.from(value.text)) : value
}

export function bufferOf(value: NewValue): Buffer {
  const { bytes, start, length } = rangeOf(value)
  return length === bytes.length ? bytes : bytes.subarray(start, start + length)
}
