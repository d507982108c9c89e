/** The values of the `json` style whose type says more than their JSON does. */

/** How a value compares with others of its type. A time is in nanoseconds. */
export type Order =
  | { readonly kind: 'instant' | 'time of day' | 'duration'; readonly nanos: bigint }
  | { readonly kind: 'number'; readonly value: number }

/** `stored` is the default of the HTTP API: times are numbers, and a union names no branch. */
export type Notation = 'json' | 'stored'

/** A property whose value is undefined in one notation is left out of that notation. */
export class Typed {
  readonly json: unknown
  readonly stored: unknown
  readonly order: Order | undefined

  constructor(json: unknown, stored: unknown, order?: Order) {
    this.json = json
    this.stored = stored
    this.order = order
  }
}

/** Resolves only the value itself, and not its properties or items. */
export function written(value: unknown, notation: Notation): unknown {
  return value instanceof Typed ? written(value[notation], notation) : value
}
