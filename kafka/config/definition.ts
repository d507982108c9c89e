/**
 * The definition of a setting, which drives parsing, validation, DescribeConfigs, dynamic changes
 * and the documentation.
 */

export interface Validator {
  describe(): string
  /** `value` is already parsed into a number, boolean, string or list. */
  check(name: string, value: ParsedValue | null): string | undefined
}

export type ParsedValue = string | number | bigint | boolean | readonly string[]

export type SettingType =
  'BOOLEAN' | 'STRING' | 'INT' | 'SHORT' | 'LONG' | 'DOUBLE' | 'LIST' | 'CLASS' | 'PASSWORD'

/** The type codes used in DescribeConfigs responses. */
export const TYPE_CODES: Readonly<Record<SettingType, number>> = {
  BOOLEAN: 1,
  STRING: 2,
  INT: 3,
  SHORT: 4,
  LONG: 5,
  DOUBLE: 6,
  LIST: 7,
  CLASS: 8,
  PASSWORD: 9,
}

/** The dynamic update mode: whether a setting can change at run time, and at what scope. */
export type Mode = 'read-only' | 'per-broker' | 'cluster-wide'

/** Another setting that can supply the value, possibly in a different unit. */
export interface Synonym {
  readonly name: string
  /** The factor that converts the synonym's unit to this setting's unit. */
  readonly times: number
}

export interface Setting {
  readonly name: string
  readonly type: SettingType
  /** The default as text, or null if there is none. */
  readonly default: string | null
  readonly validator: Validator | null
  readonly mode: Mode
  /** The synonyms in order of precedence. The setting's own name comes before all of them. */
  readonly synonyms: readonly Synonym[]
  /** Whether DescribeConfigs hides the setting unless it has been set. */
  readonly isInternal: boolean
  /** Whether it can be set only through AlterConfigs, not in a file. It is hidden until set. */
  readonly isDynamicOnly: boolean
  /** The reason why the setting has no effect, or undefined if it works as in Kafka. */
  readonly noEffect: string | undefined
  /** Kafka's default, if ours differs. docs/start/from-kafka.md gives the reason. */
  readonly kafkaDefault: string | null | undefined
  /** A description of one or two sentences. */
  readonly documentation: string
}

export interface Extras {
  synonyms?: readonly (string | Synonym)[]
  isInternal?: true
  isDynamicOnly?: true
  kafkaDefault?: string | null
}

/** A setting definition that does not have its description yet. */
export interface UndocumentedSetting {
  is(documentation: string, extras?: Extras): Setting
  /** Marks the setting as accepted but ignored. Setting it logs one line. */
  hasNoEffect(reason: string, extras?: Extras): Setting
}

/** Defines a setting whose default is given as text. */
export function defineAs(
  type: SettingType,
  name: string,
  defaultText: string | null,
  validator: Validator | null,
  mode: Mode,
): UndocumentedSetting {
  const complete = (
    documentation: string,
    noEffect: string | undefined,
    extras: Extras = {},
  ): Setting => ({
    name,
    type,
    default: defaultText,
    validator,
    mode,
    synonyms: (extras.synonyms ?? []).map((synonym) =>
      typeof synonym === 'string' ? { name: synonym, times: 1 } : synonym,
    ),
    isInternal: extras.isInternal === true,
    isDynamicOnly: extras.isDynamicOnly === true,
    noEffect,
    kafkaDefault: extras.kafkaDefault,
    documentation,
  })
  return {
    is: (documentation, extras) => complete(documentation, undefined, extras),
    hasNoEffect: (reason, extras) => complete(`Has no effect: ${reason}`, reason, extras),
  }
}

type Define<D> = (
  name: string,
  value: D,
  validator: Validator | null,
  mode: Mode,
) => UndocumentedSetting

const define =
  (type: SettingType): Define<string | number | boolean | null> =>
  (name, value, validator, mode) =>
    defineAs(type, name, value === null ? null : String(value), validator, mode)

export const bool: Define<boolean | null> = define('BOOLEAN')
export const text: Define<string | null> = define('STRING')
export const int: Define<number | null> = define('INT')
export const short: Define<number | null> = define('SHORT')
/** Defines a LONG setting. Give the default as a string if a double cannot hold it exactly. */
export const long: Define<number | string | null> = define('LONG')
export const double: Define<number | string | null> = define('DOUBLE')
export const list: Define<string | null> = define('LIST')
export const password: Define<string | null> = define('PASSWORD')

export const FIXED = 'read-only'
export const PER_BROKER = 'per-broker'
export const CLUSTER = 'cluster-wide'
/** The largest LONG, which means "never" or "no limit". */
export const LONG_MAX = '9223372036854775807'
