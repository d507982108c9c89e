/** Flexible requests can carry longer strings than the records of the coordinators can. */

/** The strings in record keys and in the records of classic groups have an int16 length. */
const STRING_BYTES_MAX = 32_767

export function fitsInRecord(text: string): boolean {
  return Buffer.byteLength(text) <= STRING_BYTES_MAX
}
