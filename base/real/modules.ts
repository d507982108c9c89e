/** Loads packages that a bundler cannot inline, such as native addons. */
import { createRequire } from 'node:module'

/**
 * Returns a `require` for this package. In an application's CommonJS bundle `import.meta` is empty,
 * and packages are resolved from the bundle's file, where they may be missing.
 */
export function ownRequire(): NodeJS.Require {
  return createRequire(import.meta.url ?? __filename)
}
