/** Generates Avro schemas, and values of them in the `native` style. */
import { dateOf } from '../times.ts'
import { type Choices, HOSTILE_NAMES } from './choices.ts'

export interface AvroCase {
  readonly json: unknown
  /** The JSON of a default. */
  readonly fallback: unknown
  /** Unions take at most one branch of each family. */
  readonly family: string
  value(): unknown
}

const logical = (type: string, logicalType: string) => ({ type, logicalType })

export class AvroCases {
  readonly #random: Choices
  #namedCount = 0

  constructor(random: Choices) {
    this.#random = random
  }

  record(depth: number): AvroCase {
    const random = this.#random
    const name = `R${++this.#namedCount}`
    const names = new Set(
      random.some(6, (at) => (random.oneIn(2) ? random.pick(HOSTILE_NAMES) : `f${at}`)),
    )
    const fields = [...names].map((one) => ({ name: one, type: this.#any(depth - 1) }))
    const objectOf = (pick: (type: AvroCase) => unknown) =>
      Object.fromEntries(fields.map((field) => [field.name, pick(field.type)]))
    const declared = fields.map((field) => ({
      name: field.name,
      type: field.type.json,
      default: random.oneIn(2) ? field.type.fallback : undefined,
    }))
    return {
      json: { type: 'record', name, fields: declared },
      fallback: objectOf((type) => type.fallback),
      family: name,
      value: () => objectOf((type) => type.value()),
    }
  }

  #any(depth: number): AvroCase {
    const random = this.#random
    if (!random.oneIn(4)) return this.#branch(depth)
    const all = [this.#branch(depth), ...random.some(3, () => this.#branch(depth))]
    const branches = [...new Map(all.map((one) => [one.family, one])).values()]
    const value = () => {
      const { family, value } = random.pick(branches)
      return family === 'null' ? null : { [family]: value() }
    }
    return {
      json: branches.map(({ json }) => json),
      fallback: branches[0]!.fallback,
      family: 'union',
      value,
    }
  }

  #branch(depth: number): AvroCase {
    const random = this.#random
    if (depth <= 0 || !random.oneIn(3)) return this.#scalar()
    if (random.oneIn(2)) return this.record(depth)
    const { json, fallback, value } = this.#any(depth - 1)
    if (random.oneIn(2)) {
      const items = () => random.some(3, value)
      return {
        json: { type: 'array', items: json },
        fallback: [fallback],
        family: 'array',
        value: items,
      }
    }
    const entries = () => Object.fromEntries(random.some(3, () => [random.text(), value()]))
    return {
      json: { type: 'map', values: json },
      fallback: { [random.text()]: fallback },
      family: 'map',
      value: entries,
    }
  }

  #scalar(): AvroCase {
    const random = this.#random
    const name = `N${++this.#namedCount}`
    const decimal = { ...logical('bytes', 'decimal'), precision: 9, scale: 2 }
    const [family, json, fallback, value] = random.pick<[string, unknown, unknown, () => unknown]>([
      ['null', 'null', null, () => null],
      ['boolean', 'boolean', true, () => random.oneIn(2)],
      ['int', 'int', 7, () => random.integer(32, true)],
      ['long', 'long', -7, () => random.integer(64, true)],
      ['float', 'float', 0.5, () => random.below(1000) / 10],
      ['double', 'double', 0.1, () => random.unit()],
      ['string', 'string', random.text(), () => random.text()],
      ['bytes', 'bytes', '"\n\xff', () => random.bytes(random.below(70))],
      [name, { type: 'fixed', name, size: 2 }, '\\"', () => random.bytes(2)],
      [
        name,
        { type: 'enum', name, symbols: HOSTILE_NAMES },
        '__proto__',
        () => random.pick(HOSTILE_NAMES),
      ],
      ['long', logical('long', 'timestamp-millis'), 1, () => dateOf(1001 * random.uint32() - 2e12)],
      ['long', logical('long', 'timestamp-micros'), 1, () => random.integer(64, true)],
      ['int', logical('int', 'date'), 1, () => dateOf(86_400_000 * (random.below(99) - 9))],
      ['bytes', decimal, '\x01', () => `${random.below(99) - 50}.25`],
    ])
    return { json, fallback, family, value }
  }
}
