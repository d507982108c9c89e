/** Validation through the Standard Schema interface (standardschema.dev), version 1. */
import { UserError } from '../../../base/errors.ts'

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
  return (value) => {
    const result = standard.validate(value)
    if (result instanceof Promise) {
      result.catch(() => {})
      throw new TypeError('the schema is asynchronous, but json() needs a synchronous one')
    }
    if (result.issues === undefined) return result.value
    const shown = result.issues.slice(0, ISSUES_SHOWN).map(describe)
    const hidden = result.issues.length - shown.length
    if (hidden > 0) shown.push(`and ${hidden} more`)
    throw new TypeError(`the value does not match the schema: ${shown.join('; ')}`)
  }
}

function describe({ message, path = [] }: Issue): string {
  const keys = Array.from(path, (step) => String(typeof step === 'object' ? step.key : step))
  const text = keys.length === 0 ? message : `${keys.join('.')}: ${message}`
  return text.slice(0, ISSUE_LENGTH_MAX)
}
