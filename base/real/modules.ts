/** Loads packages that a bundler cannot inline, such as native addons. */
import { existsSync } from 'node:fs'
import { Module } from 'node:module'

/** webpack rewrites the calls of an imported `createRequire`, but leaves this form alone. */
export function requireFrom(file: string): NodeJS.Require {
  return Module.createRequire(file)
}

/**
 * Returns a `require` for this package. In an application's bundle, packages are resolved from the
 * bundle's file, where they may be missing. `import.meta` is empty in esbuild's CommonJS bundles,
 * and in webpack's bundles it names the source file on the machine that has built them.
 */
export function ownRequire(): NodeJS.Require {
  const file = import.meta.url ?? __filename
  const isMoved = file.startsWith('file:') && !existsSync(new URL(file))
  return requireFrom(isMoved ? (process.argv[1] ?? file) : file)
}
