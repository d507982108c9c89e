/**
 * Releases up to 0.8.0 wrote the JSON in the metadata of an offset as one decimal integer. Long
 * JSON was compressed, and then began with the byte 1.
 */
const COMPRESSED = 1

/** Converts such an integer to the present form. Returns any other text unchanged. */
export function withoutDigits(text: string): string {
  if (!/^\d+$/.test(text)) return text
  const hex = BigInt(text).toString(16)
  const bytes = Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex')
  return bytes[0] === COMPRESSED ? `z${bytes.toString('base64', 1)}` : bytes.toString()
}

/** Those releases also appended the list of finished offsets to a number, as its fraction. */
export const withoutFraction = (metadata: string): string =>
  metadata.replace(/^(odradek\.\S*?)\.0{20}(?=\d+$)/, '$1 odradek.finished=')
