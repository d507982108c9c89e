/**
 * Collects the misspelled options of operators and windows, which the application logs when it
 * starts. They are not errors, because programs that pass them have been running.
 */
import { unknownOptions } from '../../base/option-names.ts'

/** A window may be defined before its application, so the messages cannot be kept in that. */
const messages = new Set<string>()

export function noteOptions(what: string, options: object | undefined, known: object): void {
  for (const message of unknownOptions(what, options ?? {}, known)) messages.add(message)
}

/** Returns the messages since the last call. */
export function takeUnknownOptions(): string[] {
  const taken = [...messages]
  messages.clear()
  return taken
}
