/**
 * Serves the files of the web console. They are public, because they contain no cluster data and
 * include the login page. They are read on the first request, so an unused console costs no memory.
 */
import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import type { IncomingHttpHeaders } from 'node:http'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { CONSOLE_FOLDER } from '../../node/version.ts'

/**
 * Allows only the node's own scripts, styles and connections. With Trusted Types required and no
 * policy allowed, the browser rejects every attempt to turn a string into markup or code.
 */
export const CONSOLE_POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join('; ')

/** Alerts link to this page, so every address serves it. */
export const RUNBOOKS_PATH = '/docs/operate/runbooks.md'

/** The file name and media type for each path. */
export const CONSOLE_FILES: ReadonlyMap<string, readonly [name: string, type: string]> = new Map([
  ['/', ['index.html', 'text/html; charset=utf-8']],
  [RUNBOOKS_PATH, ['runbooks.html', 'text/html; charset=utf-8']],
  ['/console/app.js', ['app.js', 'text/javascript; charset=utf-8']],
  ['/console/app.css', ['app.css', 'text/css; charset=utf-8']],
  ['/console/icon.svg', ['icon.svg', 'image/svg+xml']],
])

export interface AssetResponse {
  readonly status: number
  readonly type: string
  readonly pieces: readonly Buffer[]
  readonly headers: Readonly<Record<string, string>>
}

interface Asset {
  readonly plain: Buffer
  readonly gzipped: Buffer
  readonly etag: string
}

const loaded = new Map<string, Promise<Asset>>()

/** Returns undefined if `path` is not a file of the console. */
export function consoleAsset(
  path: string,
  request: IncomingHttpHeaders,
): Promise<AssetResponse> | undefined {
  const file = CONSOLE_FILES.get(path)
  if (file === undefined) return undefined
  const [name, type] = file
  return loaded
    .getOrInsertComputed(name, () => load(name))
    .then(
      (asset) => respond(asset, type, request),
      (error: NodeJS.ErrnoException) => {
        loaded.delete(name)
        if (error.code !== 'ENOENT') throw error
        const message = 'The web console is missing from this build; run "npm run build".\n'
        return { status: 404, type: 'text/plain', pieces: [Buffer.from(message)], headers: {} }
      },
    )
}

async function load(name: string): Promise<Asset> {
  const plain = await readFile(new URL(name, CONSOLE_FOLDER))
  const etag = `W/"${createHash('sha256').update(plain).digest('base64url').slice(0, 22)}"`
  return { plain, gzipped: await promisify(gzip)(plain), etag }
}

function respond(asset: Asset, type: string, request: IncomingHttpHeaders): AssetResponse {
  const headers = {
    // The browser revalidates on each load, so it picks up an upgrade immediately.
    'cache-control': 'no-cache',
    etag: asset.etag,
    vary: 'accept-encoding',
    'content-security-policy': CONSOLE_POLICY,
    'referrer-policy': 'same-origin',
  }
  if (request['if-none-match'] === asset.etag) return { status: 304, type, pieces: [], headers }
  if (!/\bgzip\b(?!;\s*q=0(\.0*)?(,|$))/.test(String(request['accept-encoding']))) {
    return { status: 200, type, pieces: [asset.plain], headers }
  }
  const encoded = { ...headers, 'content-encoding': 'gzip' }
  return { status: 200, type, pieces: [asset.gzipped], headers: encoded }
}
