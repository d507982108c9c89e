/**
 * Adds a client's identity to its OpenTelemetry metrics. `MetricsData`, which clients push, has the
 * same Protobuf encoding as `ExportMetricsServiceRequest`, which collectors accept. Only the
 * resources are decoded; the metrics themselves are passed on as bytes.
 */

/** Field numbers from opentelemetry/proto/{metrics,resource,common}/v1. */
const RESOURCE_METRICS = 1
const RESOURCE = 1
const SCOPE_METRICS = 2
const ATTRIBUTES = 1
const KEY = 1
const VALUE = 2
const STRING_VALUE = 1
const PARTIAL_SUCCESS = 1
const REJECTED_DATA_POINTS = 1
const ERROR_MESSAGE = 2

const VARINT = 0
const LENGTH_DELIMITED = 2
const FIXED_BYTES: Readonly<Record<number, number>> = { 1: 8, 5: 4 }
const VARINT_BYTES_MAX = 10
/** Limits the work for one push. The Java client needs about five fields for each metric. */
const FIELDS_MAX = 50_000
/** Limits the growth of a push, because the identity is repeated for each distinct resource. */
const ADDED_BYTES_MAX = 1_048_576

type Attributes = Readonly<Record<string, string>>

export class OtlpError extends Error {
  override readonly name = 'OtlpError'
  readonly fault: 'corrupt' | 'too-large'

  constructor(fault: 'corrupt' | 'too-large') {
    super(`the metrics are ${fault}`)
    this.fault = fault
  }
}

/**
 * Returns an export request in which every resource has the attributes in `identity`. They replace
 * any attributes with the same keys, so a client cannot pose as another. The attributes in
 * `defaults` are added unless the client has set them. Throws OtlpError.
 */
export function withIdentity(
  data: Buffer,
  identity: Attributes,
  defaults: Attributes = {},
): Buffer {
  const reader = new FieldReader()
  const added = Buffer.concat(Object.entries(identity).map(([key, text]) => attribute(key, text)))
  const addedBytes = added.length + Object.values(defaults).join().length
  const isForeign = (pair: Buffer) =>
    reader.all(pair, KEY).every((key) => !Object.hasOwn(identity, key.toString()))
  // The Java client repeats the resource for each metric, so equal resources are merged.
  const groups = new Map<string, Buffer[]>()
  for (const entry of reader.all(data, RESOURCE_METRICS)) {
    const resource = Buffer.concat(reader.all(entry, RESOURCE))
    const key = resource.toString('latin1')
    let group = groups.get(key)
    if (group === undefined) {
      if (groups.size * addedBytes > ADDED_BYTES_MAX) throw new OtlpError('too-large')
      const kept = reader.all(resource, ATTRIBUTES).filter(isForeign)
      const keys = new Set(kept.flatMap((pair) => reader.all(pair, KEY)).map(String))
      const missing = Object.entries(defaults).filter(([name]) => !keys.has(name))
      const own = kept.map((pair) => field(ATTRIBUTES, [pair]))
      group = [field(RESOURCE, [...own, ...missing.map((one) => attribute(...one)), added])]
      groups.set(key, group)
    }
    for (const scope of reader.all(entry, SCOPE_METRICS)) group.push(field(SCOPE_METRICS, [scope]))
  }
  return Buffer.concat([...groups.values()].map((group) => field(RESOURCE_METRICS, group)))
}

/** Describes the points that an `ExportMetricsServiceResponse` rejects, if there are any. */
export function rejectionIn(response: Buffer): string | undefined {
  const reader = new FieldReader()
  try {
    const partial = Buffer.concat(reader.all(response, PARTIAL_SUCCESS))
    const message = reader.all(partial, ERROR_MESSAGE).at(-1)?.toString().slice(0, 300) ?? ''
    // A message without rejected points is only a warning.
    const points = reader.integers.get(REJECTED_DATA_POINTS) ?? 0
    return points > 0 ? `the endpoint rejected ${points} data points: ${message}` : undefined
  } catch (error) {
    // Some collectors respond with text.
    if (error instanceof OtlpError) return undefined
    throw error
  }
}

function attribute(key: string, text: string): Buffer {
  const value = field(VALUE, [field(STRING_VALUE, [Buffer.from(text)])])
  return field(ATTRIBUTES, [field(KEY, [Buffer.from(key)]), value])
}

/** Encodes a length-delimited field whose number is below 16. */
function field(number: number, parts: readonly Buffer[]): Buffer {
  const header = [(number << 3) | LENGTH_DELIMITED]
  let length = parts.reduce((sum, part) => sum + part.length, 0)
  for (; length > 0x7f; length >>>= 7) header.push((length & 0x7f) | 0x80)
  return Buffer.concat([Buffer.from([...header, length]), ...parts])
}

class FieldReader {
  /** The integer fields of the message that was read last, by number. */
  readonly integers = new Map<number, number>()
  #fields = 0
  #at = 0

  /** Returns the contents of a message's length-delimited fields that have this number. */
  all(message: Buffer, number: number): Buffer[] {
    const found: Buffer[] = []
    this.#at = 0
    this.integers.clear()
    while (this.#at < message.length) {
      if (++this.#fields > FIELDS_MAX) throw new OtlpError('too-large')
      const tag = this.#varint(message)
      const type = tag % 8
      if (type === VARINT) {
        this.integers.set(tag / 8, this.#varint(message))
        continue
      }
      const length = type === LENGTH_DELIMITED ? this.#varint(message) : FIXED_BYTES[type]
      if (length === undefined || this.#at + length > message.length) throw new OtlpError('corrupt')
      const end = this.#at + length
      if (tag === number * 8 + LENGTH_DELIMITED) found.push(message.subarray(this.#at, end))
      this.#at = end
    }
    return found
  }

  #varint(message: Buffer): number {
    let value = 0
    for (let i = 0; i < VARINT_BYTES_MAX && this.#at < message.length; i++) {
      const byte = message[this.#at++]!
      value += (byte & 0x7f) * 2 ** (7 * i)
      if (byte < 0x80) return value
    }
    throw new OtlpError('corrupt')
  }
}
