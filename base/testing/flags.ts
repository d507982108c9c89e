/**
 * Parses the options of the repository's runners (chaos, benchmarks and compatibility). A value
 * that is not understood must stop the runner: `Number('5m')` is NaN, a loop up to NaN does
 * nothing, and the run would pass without having tested anything.
 */
import { type ParseArgsConfig, parseArgs } from 'node:util'

export interface Rule {
  /** Completes the sentence "--name must be ...". */
  readonly expected: string
  accepts(text: string): boolean
}

export function whole(least: number, most = Number.MAX_SAFE_INTEGER): Rule {
  const range =
    most === Number.MAX_SAFE_INTEGER ? `of at least ${least}` : `from ${least} to ${most}`
  return {
    expected: `a whole number ${range}`,
    accepts: (text) => {
      const value = numberOf(text)
      return Number.isInteger(value) && value >= least && value <= most
    },
  }
}

export const POSITIVE: Rule = {
  expected: 'a number above 0, without a unit',
  accepts: (text) => numberOf(text) > 0,
}

export const NOT_NEGATIVE: Rule = {
  expected: 'a number of at least 0, without a unit',
  accepts: (text) => numberOf(text) >= 0,
}

export function oneOf(names: readonly string[]): Rule {
  return { expected: `one of ${names.join(', ')}`, accepts: (text) => names.includes(text) }
}

const numberOf = (text: string): number => (text.trim() === '' ? Number.NaN : Number(text))

/** Prints a mistake on the command line and exits with code 2. */
export function exitWithUsage(message: string): never {
  process.stderr.write(`${message}\n`)
  process.exit(2)
}

/** Like `parseArgs`, but exits with a message if an option is unknown or breaks its rule. */
export function checkedArgs<T extends ParseArgsConfig>(
  rules: Readonly<Partial<Record<keyof NoInfer<T>['options'], Rule>>>,
  config: T,
): ReturnType<typeof parseArgs<T>> {
  let parsed: ReturnType<typeof parseArgs<T>>
  try {
    parsed = parseArgs(config)
  } catch (error) {
    const names = Object.keys(config.options ?? {}).map((name) => `--${name}`)
    exitWithUsage(`${(error as Error).message}\nThe options are ${names.join(', ')}.`)
  }
  for (const [name, text] of Object.entries(parsed.values)) {
    const rule = (rules as Readonly<Record<string, Rule | undefined>>)[name]
    if (typeof text !== 'string' || rule === undefined || rule.accepts(text)) continue
    exitWithUsage(`--${name} must be ${rule.expected}, not '${text}'`)
  }
  return parsed
}
