/** Validation through the Standard Schema interface (standardschema.dev), version 1. */
import { UserError } from '../../../base/errors.ts'
import { inheritDigits } from './decimals.ts'

/** The part of a schema that the library uses. T is the schema's output type. */
export interface StandardSchema<T> {
  readonly '~standard': {
    readonly version: 1
    readonly validate: (value: unknown) => Result<T> | Promise<Result<T>>
  }
}

type Result<T> =
  { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly Issue[] }

interface Issue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

/** The message ends up in logs and in a header of the dead letter, so its size is limited. */
const ISSUES_SHOWN = 3
const ISSUE_LENGTH_MAX = 200

/**
 * Returns a function that returns the schema's output for a valid value, and otherwise throws
 * TypeError. Throws UserError if `schema` is not a Standard Schema.
 */
export function validatorOf<T>(schema: unknown): (value: unknown) => T {
  const standard = (schema as Partial<StandardSchema<T>> | null)?.['~standard']
  if (standard?.version !== 1 || typeof standard.validate !== 'function') {
    throw new UserError('json() takes a Standard Schema, such as one of zod, valibot or ArkType')
  }
  const validate = (value: unknown): Result<T> => {
    const result = standard.validate(value)
    if (!(result instanceof Promise)) return result
    result.catch(() => {})
    throw new TypeError('the schema is asynchronous, but json() needs a synchronous one')
  }
  return (value) => {
    let result = validate(value)
    const root = { value }
    if (result.issues?.filter((issue) => toNumbers(root, ['value', ...keysOf(issue)])).length)
      result = validate(root.value)
    if (result.issues === undefined) return inheritDigits(result.value, value)
    const shown = result.issues.slice(0, ISSUES_SHOWN).map(describe)
    const hidden = result.issues.length - shown.length
    if (hidden > 0) shown.push(`and ${hidden} more`)
    throw new TypeError(`the value does not match the schema: ${shown.join('; ')}`)
  }
}

const keysOf = ({ path = [] }: Issue): string[] =>
  Array.from(path, (step) => String(typeof step === 'object' ? step.key : step))

/**
 * A large number is written as digits, and therefore read as a bigint. This turns those in a
 * rejected part back into numbers that have the same digits, and returns whether it has found any.
 * The part is a whole object if no branch of a union accepts it.
 */
function toNumbers(parent: object, [name, ...rest]: readonly string[]): boolean {
  const holder = parent as Record<string, unknown>
  const found = Object.hasOwn(holder, name!) ? holder[name!] : undefined
  if (typeof found === 'object' && found !== null) {
    if (rest.length > 0) return toNumbers(found, rest)
    return Object.keys(found).filter((key) => toNumbers(found, [key])).length > 0
  }
  if (typeof found !== 'bigint' || String(Number(found)) !== String(found)) return false
  holder[name!] = Number(found)
  return true
}

function describe(issue: Issue): string {
  const [{ message }, keys] = [issue, keysOf(issue)]
  const text = keys.length === 0 ? message : `${keys.join('.')}: ${message}`
  return text.slice(0, ISSUE_LENGTH_MAX)
}
