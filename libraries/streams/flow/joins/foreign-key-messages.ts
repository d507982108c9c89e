/** The messages of a foreign-key join, in the formats of KIP-213. */

import { bytesOf, textOf } from '../../../../base/byte-text.ts'
import { type Codec, decodeText, encodeText } from '../../../client/topics/codec.ts'
import { UINT32_BYTES, uint32At, uint32Text } from '../../state/layout.ts'

/** The instructions of a subscription. We never send the fourth: respond only to a match. */
export const UNSUBSCRIBE = 0
export const UNSUBSCRIBE_AND_RESPOND = 1
export const SUBSCRIBE = 2

/** Sent to the partition of a foreign key when a left row changes. */
export interface Subscription {
  readonly instruction: number
  /** The hash of the left value, or an empty string if the row was deleted. */
  readonly hash: string
  /** The encoded key of the left row, and its partition. */
  readonly keyText: string
  readonly partition: number
}

/** Sent back to the left row with the right value, which is undefined if there is none. */
export interface Response {
  readonly hash: string
  readonly value: unknown
}

const SUBSCRIPTION_VERSION = 1
const RESPONSE_VERSION = 0
/** Flags in the version byte. Kafka Streams cannot tell an empty value from a missing one. */
const HAS_NO_HASH = 0x80
const HAS_EMPTY_VALUE = 0x40
const HASH_BYTES = 16

function headOf(version: number, hash: string): string {
  return String.fromCharCode(hash === '' ? version | HAS_NO_HASH : version)
}

function hashAt(bytes: Buffer, at: number, version: number): string {
  const found = bytes.readUInt8(0) & ~(HAS_NO_HASH | HAS_EMPTY_VALUE)
  if (found !== version) throw new TypeError(`unknown version ${found}`)
  return bytes[0]! & HAS_NO_HASH ? '' : bytes.toString('latin1', at, at + HASH_BYTES)
}

export const subscriptionCodec: Codec<Subscription> = {
  name: 'subscription',
  encode({ instruction, hash, keyText, partition }) {
    const head = headOf(SUBSCRIPTION_VERSION, hash) + String.fromCharCode(instruction)
    return bytesOf(head + hash + keyText + uint32Text(partition))
  },
  decode(bytes) {
    const hash = hashAt(bytes, 2, SUBSCRIPTION_VERSION)
    const keyText = bytes.toString('latin1', 2 + hash.length, bytes.length - UINT32_BYTES)
    const partition = uint32At(textOf(bytes.subarray(-UINT32_BYTES)), 0)
    return { instruction: bytes.readUInt8(1), hash, keyText, partition }
  },
}

export function responseCodec(right: Codec<unknown>): Codec<Response> {
  return {
    name: `response with ${right.name}`,
    encode({ hash, value }) {
      const text = value === undefined ? undefined : encodeText(right, value)
      const version = text === '' ? RESPONSE_VERSION | HAS_EMPTY_VALUE : RESPONSE_VERSION
      return bytesOf(headOf(version, hash) + hash + (text ?? ''))
    },
    decode(bytes) {
      const hash = hashAt(bytes, 1, RESPONSE_VERSION)
      const text = bytes.toString('latin1', 1 + hash.length)
      const hasValue = text !== '' || (bytes[0]! & HAS_EMPTY_VALUE) !== 0
      return { hash, value: hasValue ? decodeText(right, text) : undefined }
    },
  }
}
