/**
 * Decodes the files and the standard input that people provide. Text is UTF-8, or the encoding
 * that its byte order mark (BOM) names.
 */
import { getBOMEncoding, legacyHookDecode } from '@exodus/bytes/encoding-lite.js'
import { UserError } from './errors.ts'

/** Returns 'utf-8', 'utf-16le', 'utf-16be' or null. Three bytes are enough. */
export const encodingOfBom = (head: Uint8Array): string | null => getBOMEncoding(head)

/** Replaces invalid bytes with U+FFFD. Use it where only the ASCII parts matter, as in PEM. */
export const decodeLoosely = (bytes: Uint8Array): string => legacyHookDecode(bytes)

/** Throws UserError, which names `source` and the line. NUL is a sign of UTF-16 without a BOM. */
export function decodeText(bytes: Uint8Array, source: string): string {
  // A program that does not know of BOMs may have added a second one.
  const text = decodeLoosely(bytes).replace(/^\uFEFF+/, '')
  const at = text.search(/[\0\uFFFD]/)
  if (at < 0) return text
  const line = text.slice(0, at).split(/\r\n?|\n/).length
  const problem = `line ${line} of ${source} is not UTF-8 text, or has the character U+FFFD`
  throw new UserError(`${problem}; save it as UTF-8, without that character`, 2)
}
