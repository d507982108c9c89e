/** Converts settings that a person has typed with a unit to the plain numbers of the protocol. */
import { UserError } from '../../../base/errors.ts'
import { durationMs } from './duration.ts'

const SIZE = /^(\d+(?:\.\d+)?) ?(?:([kmgt])(i)?)?b?$/i
const SIZE_SETTING = /\.bytes(\.per\.second)?$|_byte_rate$/

/** Returns the bytes of a size such as `500`, `10GB` or `64MiB`, or NaN. */
export function parseSize(text: string): number {
  const [, count, prefix = ' ', binary] = SIZE.exec(text) ?? []
  const unit = (binary === undefined ? 1000 : 1024) ** ' kmgt'.indexOf(prefix.toLowerCase())
  return Math.round(Number(count) * unit)
}

/**
 * Converts values such as `7d` and `10GB`, and leaves any other for the broker to judge. Throws
 * UserError for an unknown unit.
 */
export function plainValue(name: string, value: string): string {
  const text = value.replaceAll(' ', '')
  if (!/^\d[\d.,]*[a-z]+$/i.test(text)) return value
  const invalid = (units: string) =>
    new UserError(`Invalid value ${value.slice(0, 100)} for ${name}; use ${units}`, 2)
  if (SIZE_SETTING.test(name)) {
    if (SIZE.test(text)) return String(parseSize(text))
    throw invalid('KB, MB, GB or TB, or KiB to TiB, such as 10GB')
  }
  if (!name.endsWith('.ms')) return value
  if (/^\d+(\.\d+)?(ms|s|m|h|d)$/.test(text)) return String(Math.round(durationMs(text as '1s')))
  throw invalid('ms, s, m, h or d, such as 7d')
}
