/**
 * Kafka framing: an int32 size, a header and the message. Request headers are parsed in place into
 * one reused object, to avoid allocations.
 */
import { isUtf8 } from 'node:buffer'
import { Reader, WireError } from './reader.ts'

export const SIZE_BYTES = 4
/** API key, API version, correlation ID and client ID length. */
const HEADER_BYTES_MIN = 10

/** The fields common to all request header versions. `parse` overwrites them for each request. */
export class FrameHeader {
  apiKey = 0
  apiVersion = 0
  correlationId = 0
  /** The byte range of the client ID. Both ends are -1 if the ID is null. */
  clientIdStart = -1
  clientIdEnd = -1
  /** The end of the client ID. Tagged fields follow in header version 2, otherwise the message. */
  position = 0

  /**
   * Parses the fixed part of the header from the request in buffer[start, end), which excludes the
   * size prefix. Throws `WireError`. Call `skipTags` next if the header version is 2.
   */
  parse(buffer: Buffer, start: number, end: number): void {
    if (end - start < HEADER_BYTES_MIN)
      throw new WireError(`request of ${end - start} bytes is too short`)
    this.apiKey = ((buffer[start]! << 24) >> 16) | buffer[start + 1]!
    this.apiVersion = ((buffer[start + 2]! << 24) >> 16) | buffer[start + 3]!
    this.correlationId =
      (buffer[start + 4]! << 24) |
      (buffer[start + 5]! << 16) |
      (buffer[start + 6]! << 8) |
      buffer[start + 7]!
    const length = ((buffer[start + 8]! << 24) >> 16) | buffer[start + 9]!
    const clientIdStart = start + HEADER_BYTES_MIN
    if (length < 0) {
      if (length !== -1) throw new WireError(`invalid client ID length ${length}`)
      this.clientIdStart = -1
      this.clientIdEnd = -1
      this.position = clientIdStart
      return
    }
    if (length > end - clientIdStart)
      throw new WireError('client ID extends past the end of the request')
    this.clientIdStart = clientIdStart
    this.clientIdEnd = clientIdStart + length
    this.position = this.clientIdEnd
  }

  /** Skips the tagged fields of header version 2. Throws `WireError`. */
  skipTags(buffer: Buffer, end: number): void {
    if (this.position < end && buffer[this.position] === 0) {
      this.position++
      return
    }
    const reader = new Reader(buffer, this.position, end)
    reader.skipTags()
    this.position = reader.position
  }

  /** Positions `reader` on the message that follows the header. Throws `WireError`. */
  openBody(reader: Reader, buffer: Buffer, end: number, isFlexible: boolean): void {
    if (isFlexible) this.skipTags(buffer, end)
    reader.buffer = buffer
    reader.position = this.position
    reader.end = end
  }

  /** Decodes the client ID. Throws `WireError` if it is not valid UTF-8. */
  clientId(buffer: Buffer): string | null {
    if (this.clientIdStart < 0) return null
    const bytes = buffer.subarray(this.clientIdStart, this.clientIdEnd)
    if (!isUtf8(bytes)) throw new WireError('client ID is not valid UTF-8')
    return bytes.toString('utf8')
  }
}

/** The number of bytes that `writeResponseHeader` writes, including the size prefix. */
export const responseHeaderBytes = (headerVersion: 0 | 1): number => SIZE_BYTES + 4 + headerVersion

/** Writes the size, the correlation ID and, in version 1, empty tags. Returns the end position. */
export function writeResponseHeader(
  target: Buffer,
  at: number,
  bodyBytes: number,
  correlationId: number,
  headerVersion: 0 | 1,
): number {
  target.writeInt32BE(4 + headerVersion + bodyBytes, at)
  target.writeInt32BE(correlationId, at + 4)
  if (headerVersion === 1) target[at + 8] = 0
  return at + responseHeaderBytes(headerVersion)
}
