/** The random choices that the generators of schemas and values share. */
import { SimRandom } from '../../../base/sim/random.ts'

/**
 * Text that would break out of a literal, a comment or a plain object if it were not escaped. No
 * function `injected` exists, so running any of it throws.
 */
export const HOSTILE_TEXTS = [
  ...['__proto__', 'constructor', 'toString', 'hasOwnProperty', 'valueOf'],
  ...['"', "'", '`', '\\', '\\"', '\n', '\r', '\u2028', '\u2029', '\0', '*/', '//', '', '0', '~/#'],
  ...['"', "'", '`', '\n', '*/'].map((end) => `${end}]=injected();//`),
  ...['"+(injected())+"', '":injected(),"', '$'.concat('{injected()}')],
]

/** Identifiers that mean something to JavaScript, or to generated code. */
export const HOSTILE_NAMES = `__proto__ constructor toString hasOwnProperty valueOf prototype length
  toJSON this arguments eval return undefined value data input output parts part0 at`.split(/\s+/)

export class Choices extends SimRandom {
  oneIn(count: number): boolean {
    return this.below(count) === 0
  }

  /** Returns up to `max` items. */
  some<T>(max: number, create: (at: number) => T): T[] {
    return Array.from({ length: this.below(max + 1) }, (_, at) => create(at))
  }

  /** The lengths are on both sides of those at which a size needs another byte. */
  text(): string {
    if (this.oneIn(4)) return this.pick(HOSTILE_TEXTS)
    const length = this.oneIn(50) ? this.pick([2730, 5462, 8192, 16_385]) : this.below(70)
    return 'x'.repeat(length) + this.pick(['', '', 'é', '山', '🐎']).repeat(this.below(30))
  }

  /** Most integers are next to a power of two. */
  integer(bits: number, isSigned: boolean): number | bigint {
    const size = this.oneIn(4) ? this.bytes(8).readBigUInt64LE() : 1n << BigInt(this.below(65))
    const near = (this.oneIn(2) ? size : -size) + BigInt(this.below(3) - 1)
    const value = (isSigned ? BigInt.asIntN : BigInt.asUintN)(bits, near)
    return Number.isSafeInteger(Number(value)) ? Number(value) : value
  }
}
