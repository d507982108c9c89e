/** Defines a topic setting together with its broker setting, log field and feature level. */
import { DEFAULT_LOG_CONFIG, type LogConfig } from '../../storage/log/config.ts'
import {
  CLUSTER,
  defineAs,
  type Extras,
  LONG_MAX,
  type Setting,
  type SettingType,
  type Validator,
} from './definition.ts'

interface Traits {
  /**
   * The level of `odradek.version` that a cluster needs before the setting can be used. It is 0
   * if every supported peer either knows the setting or can ignore it without harm.
   */
  readonly level: number
  /** Defines a broker setting of this name too, for the topics without their own value. */
  readonly broker?: string
}

export interface TopicSetting extends Setting, Traits {
  readonly logField: keyof LogConfig | undefined
}

/** Names the field of `LogConfig` that receives the setting's value and supplies its default. */
interface InLog {
  readonly log: keyof LogConfig
}

function definer<Value extends string | number | boolean | null>(type: SettingType) {
  return (name: string, initial: Value | InLog, validator: Validator | null, traits: Traits) => {
    const logField = typeof initial === 'object' ? initial?.log : undefined
    const value = logField === undefined ? initial : DEFAULT_LOG_CONFIG[logField]
    const text = value === Number.MAX_SAFE_INTEGER ? LONG_MAX : String(value)
    const setting = defineAs(type, name, value === null ? null : text, validator, CLUSTER)
    const synonyms = traits.broker === undefined ? [] : [traits.broker]
    const completer =
      (how: keyof typeof setting) =>
      (description: string, extras?: Extras): TopicSetting => ({
        ...setting[how](description, { synonyms, ...extras }),
        ...traits,
        logField,
      })
    return { is: completer('is'), hasNoEffect: completer('hasNoEffect') }
  }
}

export const bool = definer<boolean>('BOOLEAN')
export const text = definer<string>('STRING')
export const int = definer<number | null>('INT')
export const long = definer<number>('LONG')
export const double = definer<number>('DOUBLE')
export const list = definer<string>('LIST')
