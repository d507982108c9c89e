/** Rejects options for an operator that takes none, which JavaScript would ignore. */
import { UserError } from '../../../base/errors.ts'
import { checkOptionNames } from '../../../base/option-names.ts'

type Method = (...given: unknown[]) => unknown

/** These check their optional last argument themselves. */
const WITH_OPTIONS = /^(stream|table|mapAsync|sink|distinct|lookup|leftLookup|.*[jJ]oin)$/
const FOLD = { init: true, add: true, subtract: true, merge: true }

const guarded = new WeakSet<object>()

const isPlain = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype

/** Guards the methods of a builder in place, and those of everything that they return. */
export function withoutExtraOptions<T>(builder: T): T {
  if (!isPlain(builder) || guarded.has(builder)) return builder
  guarded.add(builder)
  const members: Record<string, unknown> = builder
  for (const [name, member] of Object.entries(members)) {
    members[name] =
      typeof member === 'function' ? guard(name, member as Method) : withoutExtraOptions(member)
  }
  return builder
}

function guard(name: string, method: Method): Method {
  const isOptions = (one: unknown): boolean => isPlain(one) && !('encode' in one)
  return (...given) => {
    if (!WITH_OPTIONS.test(name) && given.slice(method.length).some(isOptions)) {
      throw new UserError(`${name}() takes no more options`)
    }
    if (name === 'aggregate' && isPlain(given[1])) checkOptionNames(`${given[0]}`, given[1], FOLD)
    return withoutExtraOptions(method(...given))
  }
}
