/** Formats quantities and names for messages. */

const BYTE_UNITS = ['B', 'KB', 'MB', 'GB', 'TB']
const NAME_LENGTH_MAX = 120

export function bytesText(bytes: number): string {
  const power = Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log10(Math.max(1, bytes)) / 3))
  const value = bytes / 1000 ** power
  return `${value.toFixed(power > 0 && value < 10 ? 1 : 0)} ${BYTE_UNITS[power]}`
}

/** Returns one or two units, such as `250 ms`, `1 min 30 s` or `7 d`. */
export function durationText(ms: number): string {
  if (ms < 999.5) return `${ms < 10 ? Math.round(ms * 10) / 10 : Math.round(ms)} ms`
  const seconds = Math.round(ms / 1000)
  if (seconds < 60) return `${seconds} s`
  const two = (total: number, per: number, large: string, small: string) =>
    `${Math.floor(total / per)} ${large}${total % per === 0 ? '' : ` ${total % per} ${small}`}`
  if (seconds < 600) return two(seconds, 60, 'min', 's')
  const minutes = Math.round(seconds / 60)
  if (minutes < 60) return `${minutes} min`
  return minutes < 1440 ? two(minutes, 60, 'h', 'min') : two(Math.round(minutes / 60), 24, 'd', 'h')
}

/**
 * Prepares a name that a client chose. Backticks mark commands in a sentence, and control
 * characters could drive a terminal, so both are escaped.
 */
export function nameText(name: string): string {
  const short = name.length > NAME_LENGTH_MAX ? `${name.slice(0, NAME_LENGTH_MAX)}…` : name
  return short.replace(/[`\p{Cc}\p{Cf}]/gu, (one) => `\\u{${one.codePointAt(0)!.toString(16)}}`)
}

export const counted = (count: number, noun: string): string =>
  `${count.toLocaleString('en-US')} ${noun}${count === 1 ? '' : 's'}`
