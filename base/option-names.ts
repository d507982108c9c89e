/** Finds misspelled options in the arguments of a library, which JavaScript would ignore. */
import { UserError } from './errors.ts'
import { editDistance, nearestName } from './suggest.ts'

/** Every option of T. The compiler rejects a list that misses one or has one too many. */
export type OptionNames<T> = { readonly [Name in keyof T]-?: true }

/** Other common names of our options, which are too different to be taken for misspellings. */
const FAMILIAR: ReadonlyMap<string, string> = new Map([
  ['ssl', 'tls'],
  ['bootstrapBrokers', 'brokers'],
  ['numPartitions', 'partitions'],
  ['retries', 'attempts'],
  ['tries', 'attempts'],
  ['dead', 'deadLetter'],
  ['login', 'sasl'],
])

function intendedName(name: string, names: readonly string[]): string | undefined {
  const familiar = FAMILIAR.get(name)
  if (familiar !== undefined && names.includes(familiar)) return familiar
  const nearest = nearestName(name, names)
  if (nearest !== undefined && editDistance(name, nearest) * 2 <= name.length) return nearest
  return names.find((one) => name.startsWith(one))
}

/**
 * Throws UserError unless `options` is an object whose options are all known. `what` names the
 * function, such as 'consume()'.
 */
export function checkOptionNames(what: string, options: unknown, known: object): void {
  if (typeof options !== 'object' || options === null || Symbol.iterator in options) {
    throw new UserError(`${what} needs an object with options, not ${String(options)}`)
  }
  for (const name in options) {
    if (Object.hasOwn(known, name) || !Object.hasOwn(options, name)) continue
    const names = Object.keys(known)
    const intended = intendedName(name, names)
    const hint = intended === undefined ? 'it' : `did you mean ${intended}? It`
    throw new UserError(`${what} has no option ${name}; ${hint} takes ${names.join(', ')}`)
  }
}
