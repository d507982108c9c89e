/**
 * Imitates the salts of real users for unknown ones. Each tool has its own kind of salt, and the
 * server's first SCRAM message shows it, along with the iteration count, to anybody who asks.
 */
import { createHmac, hkdfSync } from 'node:crypto'

export interface SaltShape {
  /** `base36` is what Kafka's Java tools use: a random number of 130 bits, as text. */
  readonly length: number | 'base36'
  readonly alphabet: string | undefined
  readonly iterations: number
}

interface Salted {
  readonly salt: Buffer
  readonly iterations: number
}

const BASE36_BITS = 130
/** The most that HKDF derives with SHA-512. */
const DERIVED_BYTES_MAX = 255 * 64
const DIGITS = '0123456789'
const LETTERS = 'abcdefghijklmnopqrstuvwxyz'
/** From narrowest to widest. */
const ALPHABETS = [`${DIGITS}abcdef`, DIGITS + LETTERS, DIGITS + LETTERS + LETTERS.toUpperCase()]

function shapeOf({ salt, iterations }: Salted): SaltShape {
  const text = salt.toString('latin1')
  if (/^[0-9a-z]{22,26}$/.test(text)) return { length: 'base36', alphabet: undefined, iterations }
  const alphabet = ALPHABETS.find((one) => [...text].every((letter) => one.includes(letter)))
  return { length: Math.min(salt.length, DERIVED_BYTES_MAX), alphabet, iterations }
}

export function distinctShapes(credentials: Iterable<Salted>): SaltShape[] {
  const shapes = Array.from(credentials, shapeOf)
  return [...new Map(shapes.map((shape) => [JSON.stringify(shape), shape])).values()]
}

/**
 * Returns a salt in one of the shapes, which must not be empty. A name keeps its shape when others
 * are added or removed, unless a new one ranks higher (rendezvous hashing).
 */
export function imitation(secret: Buffer, name: string, shapes: readonly SaltShape[]): Salted {
  const digestOf = (text: string) => createHmac('sha512', secret).update(text).digest()
  const { shape } = shapes
    .map((one) => ({ shape: one, rank: digestOf(JSON.stringify([name, one])) }))
    .reduce((a, b) => (a.rank.compare(b.rank) >= 0 ? a : b))
  const { length, alphabet, iterations } = shape
  const seed = digestOf(name)
  if (length === 'base36') {
    const number = BigInt.asUintN(BASE36_BITS, BigInt(`0x${seed.toString('hex')}`))
    return { salt: Buffer.from(number.toString(36)), iterations }
  }
  const bytes =
    length <= seed.length
      ? seed.subarray(0, length)
      : Buffer.from(hkdfSync('sha512', seed, '', '', length))
  const letters = alphabet && bytes.map((byte) => alphabet.charCodeAt(byte % alphabet.length))
  return { salt: letters ? Buffer.from(letters) : bytes, iterations }
}
