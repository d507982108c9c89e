/**
 * The WebAssembly build of libzstd's decoder, from the package `zstddec`. That package can only be
 * initialised asynchronously and ignores errors, so only its binary is used. The bundles contain
 * the binary (tools/release/esbuild-options.ts), and the package is not needed at run time.
 */
import { readFileSync } from 'node:fs'
import { brotliDecompressSync } from 'node:zlib'
import { ownRequire } from '../../real/modules.ts'

/** A quoted string with the Base64 form of WebAssembly's magic number at its start. */
const EMBEDDED_BINARY = /["'](AGFzbQ[\w+/=]+)["']/

export function libzstdBinary(): Buffer {
  const bundled = (import.meta as { libzstd?: string }).libzstd
  if (bundled !== undefined) return brotliDecompressSync(Buffer.from(bundled, 'base64'))
  const source = readFileSync(ownRequire().resolve('zstddec/stream'), 'latin1')
  return Buffer.from(EMBEDDED_BINARY.exec(source)![1]!, 'base64')
}
