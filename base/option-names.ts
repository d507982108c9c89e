/** Finds misspelled options in the arguments of a library, which JavaScript would ignore. */
import { UserError } from './errors.ts'
import { editDistance, nearestName } from './suggest.ts'

/** Every option of T. The compiler rejects a list that misses one or has one too many. */
export type OptionNames<T> = { readonly [Name in keyof T]-?: true }

/** The names that other Kafka clients use for our options. */
const FAMILIAR: ReadonlyMap<string, string> = new Map([
  ['ssl', 'tls'],
  ['bootstrapBrokers', 'brokers'],
  ['numPartitions', 'partitions'],
  ['retries', 'attempts'],
])

function intendedName(name: string, names: readonly string[]): string | undefined {
  const familiar = FAMILIAR.get(name)
  if (familiar !== undefined && names.includes(familiar)) return familiar
  const nearest = nearestName(name, names)
  if (nearest !== undefined && editDistance(name, nearest) * 2 <= name.length) return nearest
  return names.find((one) => name.startsWith(one))
}

/** Returns a message for each unknown option. `what` names the function, such as 'consume()'. */
export function unknownOptions(what: string, options: object, known: object): string[] {
  const names = Object.keys(known)
  const unknown = Object.keys(options).filter((name) => !Object.hasOwn(known, name))
  return unknown.map((name) => {
    const nearest = intendedName(name, names)
    const hint = nearest === undefined ? `it takes ${names.join(', ')}` : `did you mean ${nearest}?`
    return `${what} has no option ${name}; ${hint}`
  })
}

/** Throws UserError unless `options` is an object whose options are all known. */
export function checkOptionNames(what: string, options: unknown, known: object): void {
  if (typeof options !== 'object' || options === null || Symbol.iterator in options) {
    throw new UserError(`${what} needs an object with options, not ${String(options)}`)
  }
  for (const name in options) {
    if (Object.hasOwn(known, name) || !Object.hasOwn(options, name)) continue
    throw new UserError(unknownOptions(what, options, known)[0]!)
  }
}
