/** Decodes a schema file as editors and shells save it. */
import { isUtf8 } from 'node:buffer'
import { InvalidSchemaError } from './schema.ts'

/** A schema starts with an ASCII character, so its first bytes show UTF-16 even without a BOM. */
function encodingOf(bytes: Buffer): string {
  if (/^(fffe|(?!00)..00)/.test(bytes.toString('hex', 0, 2))) return 'utf-16le'
  return /^(feff|00)/.test(bytes.toString('hex', 0, 2)) ? 'utf-16be' : 'utf-8'
}

/** Removes any byte order mark. Throws InvalidSchemaError. */
export function schemaFileText(bytes: Buffer): string {
  const encoding = encodingOf(bytes)
  try {
    const text = new TextDecoder(encoding, { fatal: true }).decode(bytes)
    if (!text.includes('\0')) return text
  } catch {
    // The message below names the line.
  }
  const lines = encoding === 'utf-8' ? bytes.toString('latin1').split('\n') : []
  const line = lines.findIndex((one) => !isUtf8(Buffer.from(one, 'latin1'))) + 1
  throw new InvalidSchemaError(
    `${line > 0 ? `line ${line}` : 'it'} is neither UTF-8 nor UTF-16; save the file as UTF-8`,
  )
}
