/** Generates JSON Schemas and documents from few names and values, so that they often meet. */
import { type Choices, HOSTILE_TEXTS } from './choices.ts'

const TYPES = ['null', 'boolean', 'integer', 'number', 'string', 'array', 'object']
const SCALARS = [null, true, false, 0, 1, 2, -3, 1.5, 6, '', 'a', 'ab', '🐎', 'b🐎c']

export class JsonCases {
  readonly #random: Choices
  readonly #names: readonly string[]

  constructor(random: Choices, oddNames: readonly string[] = HOSTILE_TEXTS) {
    this.#random = random
    this.#names = ['a', 'b', 'ab', random.pick(oddNames)]
  }

  document(depth = 2): unknown {
    const random = this.#random
    if (depth === 0 || random.oneIn(3)) return random.pick(SCALARS)
    const inner = () => this.document(depth - 1)
    return random.oneIn(3) ? random.some(3, inner) : this.#named(inner)
  }

  /** `without` lists the keywords that the schema must not have. */
  schema(isModern: boolean, without: readonly string[] = []): object {
    const random = this.#random
    const node = (depth: number, mayRefer = true): unknown => {
      if (random.oneIn(8)) return !random.oneIn(3)
      const makers = Object.entries({
        ...this.#assertions(),
        ...(depth > 0 && this.#applicators(isModern, () => node(depth - 1, mayRefer))),
        ...(mayRefer && { $ref: () => '#/definitions/shared' }),
      }).filter(([keyword]) => !without.includes(keyword))
      const chosen = random.some(depth + 2, () => random.pick(makers))
      return Object.fromEntries(chosen.map(([keyword, create]) => [keyword, create()]))
    }
    return {
      ...(!isModern && { $schema: 'http://json-schema.org/draft-07/schema#' }),
      definitions: { shared: node(1, false) },
      ...(node(3) as object),
    }
  }

  #named(create: () => unknown): object {
    return Object.fromEntries(this.#someNames().map((name) => [name, create()]))
  }

  #someNames(): string[] {
    return [...new Set(this.#random.some(4, () => this.#random.pick(this.#names)))]
  }

  #assertions(): Record<string, () => unknown> {
    const random = this.#random
    const limits = ['imum', 'Length', 'Items', 'Properties', 'Contains']
      .flatMap((what) => [`min${what}`, `max${what}`])
      .concat('exclusiveMinimum', 'exclusiveMaximum')
    return {
      ...Object.fromEntries(limits.map((keyword) => [keyword, () => random.below(3)])),
      type: () => (random.oneIn(2) ? random.pick(TYPES) : TYPES.slice(random.below(6))),
      const: () => this.document(1),
      enum: () => [this.document(1), 'a', 2],
      multipleOf: () => random.pick([0.5, 2, 3]),
      pattern: () => random.pick(['^a', '^.$', 'c$']),
      uniqueItems: () => true,
      required: () => this.#someNames(),
      dependentRequired: () => this.#named(() => this.#someNames()),
    }
  }

  #applicators(isModern: boolean, node: () => unknown): Record<string, () => unknown> {
    const random = this.#random
    const list = () => [node(), ...random.some(2, node)]
    const single = `not if then else contains propertyNames additionalProperties additionalItems
      unevaluatedProperties unevaluatedItems`.split(/\s+/)
    return {
      ...Object.fromEntries(single.map((keyword) => [keyword, node])),
      allOf: list,
      anyOf: list,
      oneOf: list,
      prefixItems: list,
      items: () => (!isModern && random.oneIn(2) ? list() : node()),
      properties: () => this.#named(node),
      patternProperties: () => ({ '^a': node(), b$: node() }),
      dependentSchemas: () => this.#named(node),
      dependencies: () => this.#named(() => (random.oneIn(2) ? this.#someNames() : node())),
    }
  }
}
