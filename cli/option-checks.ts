/** Rejects mistakes in options that the parser would otherwise accept, for every command. */
import type { Command, Option } from 'commander'
import { UserError } from '../base/errors.ts'
import { EXIT } from './client/session.ts'

/** Options for which an empty string is a meaningful value. */
const MAY_BE_EMPTY: readonly string[] = ['--key', '--client-id', '--null-marker']
/** Connection options, which an alias or a script may set and its caller may override. */
const MAY_BE_REPEATED: readonly string[] = [
  '--bootstrap',
  '--command-config',
  '--output',
  '--timeout',
]

/** Adds the checks to `command` and to all commands below it. They throw UserError. */
export function addOptionChecks(command: Command): void {
  const flags = command.options.flatMap(({ short, long }) => [short, long])
  for (const option of command.options.filter(({ required }) => required)) {
    let previous: string | undefined
    command.on(`option:${option.name()}`, (value: string) => {
      const problem = flags.includes(value)
        ? `needs a value, but is followed by ${value}`
        : problemOf(option, value, previous)
      if (problem !== undefined) throw new UserError(`${option.long} ${problem}`, EXIT.usage)
      previous = value
    })
  }
  for (const below of command.commands) addOptionChecks(below)
}

function problemOf(option: Option, value: string, previous?: string): string | undefined {
  const name = option.long ?? ''
  // This is usually a shell variable that is not set.
  if (value === '' && !MAY_BE_EMPTY.includes(name)) return 'must not be empty'
  // An option with its own parser may collect its values.
  const isList = option.variadic || (option.parseArg !== undefined && !option.argChoices)
  if (isList || MAY_BE_REPEATED.includes(name) || (previous ?? value) === value) return undefined
  return `takes one value, but was given both '${previous}' and '${value}'`
}
