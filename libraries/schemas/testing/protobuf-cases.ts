/** Generates Protobuf files, and values of their first message in the `native` style. */
import { quoted, SCALARS } from '../protobuf/types.ts'
import { type Choices, HOSTILE_NAMES } from './choices.ts'

interface Type {
  readonly name: string
  value(): unknown
}

const FORMS = ['implicit', 'optional', 'repeated', 'map', 'oneof'] as const

export class ProtobufCases {
  readonly text: string
  /** Returns a value that decodes as it is. */
  readonly value: () => unknown
  readonly #random: Choices
  readonly #isProto3: boolean
  readonly #messages: string[] = []

  constructor(random: Choices) {
    this.#random = random
    this.#isProto3 = !random.oneIn(3)
    this.value = this.#message(3).value
    this.text = `syntax = "proto${this.#isProto3 ? 3 : 2}";\n${this.#messages.join('\n')}
      enum Kind { NONE = 0; __proto__ = 1; constructor = -2; }`
  }

  #message(depth: number): Type {
    const random = this.#random
    const index = this.#messages.push('') - 1
    const names = new Set(
      random.some(7, (at) => (random.oneIn(2) ? random.pick(HOSTILE_NAMES) : `f${at}`)),
    )
    const fields = [...names].map((name, at) => {
      const number = at + random.pick([1, 1, 12, 61, 2 ** 29 - 9])
      const type = depth > 0 && random.oneIn(4) ? this.#message(depth - 1) : this.#scalar()
      return this.#field(name, number, type)
    })
    const lines = (isMember: boolean) =>
      fields.flatMap(({ line, form }) => ((form === 'oneof') === isMember ? line : [])).join(' ')
    const oneof = lines(true) && `oneof choice { ${lines(true)} }`
    this.#messages[index] = `message M${index} { ${lines(false)} ${oneof} }`
    const value = () => {
      const chosen = fields[random.below(fields.length + 1)]
      const set = fields.filter((one) =>
        one.form === 'oneof' ? one === chosen : one.form !== 'optional' || random.oneIn(2),
      )
      return Object.fromEntries(set.map((one) => [one.name, one.value()]))
    }
    return { name: `M${index}`, value }
  }

  #field(name: string, number: number, type: Type) {
    const random = this.#random
    const form = random.pick(FORMS)
    const hasDefault = !this.#isProto3 && type.name === 'string' && form === 'optional'
    const options = hasDefault ? ` [default = ${quoted(Buffer.from(random.text()))}]` : ''
    const keyType = random.pick(['string', 'string', 'sint64', 'bool'])
    const key = this.#scalar(keyType).value
    const [declared, value] = (
      {
        implicit: [`${this.#isProto3 ? '' : 'required'} ${type.name}`, type.value],
        optional: [`optional ${type.name}`, type.value],
        oneof: [type.name, type.value],
        repeated: [`repeated ${type.name}`, () => random.some(3, type.value)],
        map: [
          `map<${keyType}, ${type.name}>`,
          () => Object.fromEntries(random.some(3, () => [key(), type.value()])),
        ],
      } as const
    )[form]
    return { name, form, value, line: `${declared} ${name} = ${number}${options};` }
  }

  #scalar(name = this.#random.pick([...SCALARS.keys(), 'Kind', 'string', 'string'])): Type {
    const random = this.#random
    const values: Record<string, () => unknown> = {
      Kind: () => random.pick(['NONE', '__proto__', 'constructor', 7]),
      bool: () => random.oneIn(2),
      string: () => random.text(),
      bytes: () => random.bytes(random.below(140)),
      float: () => random.below(1000) / 10,
      double: () => random.unit(),
    }
    const integer = () => random.integer(Number(name.slice(-2)), /^[si]/.test(name))
    return { name, value: values[name] ?? integer }
  }
}
