/** Converts settings that a person has typed with a unit to the plain numbers of the protocol. */
import { UserError } from '../../base/errors.ts'
import { durationMs } from '../../libraries/client/options/duration.ts'

const SIZE = /^(\d+(?:\.\d+)?)([kmgt])(i?)b$/i

/**
 * Converts values such as `7d` and `10GB`, and leaves any other for the broker to judge. Throws
 * UserError for a duration with an unknown unit.
 */
export function plainValue(name: string, value: string): string {
  const text = value.replaceAll(' ', '')
  const [, count, prefix = '', binary] = SIZE.exec(text) ?? []
  if (/\.bytes$|_byte_rate$/.test(name) && count !== undefined) {
    const unit = (binary ? 1024 : 1000) ** (1 + 'kmgt'.indexOf(prefix.toLowerCase()))
    return String(Math.round(Number(count) * unit))
  }
  if (!name.endsWith('.ms') || !/^\d[\d.,]*[a-z]+$/i.test(text)) return value
  if (/^\d+(\.\d+)?(ms|s|m|h|d)$/.test(text)) return String(Math.round(durationMs(text as '1s')))
  const units = 'ms, s, m, h or d, such as 7d'
  throw new UserError(`Invalid value ${value.slice(0, 100)} for ${name}; use ${units}`, 2)
}
