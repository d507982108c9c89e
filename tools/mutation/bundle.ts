/** Bundles test files with the instrumented sources, so that later edits do not affect a run. */
import { readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build, type OnLoadArgs, type OnLoadResult } from 'esbuild'
import { ROOT } from '../test/files.ts'

export function outputOf(directory: string, source: string): string {
  return join(directory, source.replace(/ts$/, 'js'))
}

export async function bundleTests(
  testFiles: readonly string[],
  modules: Readonly<Record<string, string>>,
  directory: string,
): Promise<void> {
  const load = ({ path }: OnLoadArgs): OnLoadResult => {
    const file = relative(ROOT, path)
    // Modules find their test data relative to their usual place.
    const url = JSON.stringify(pathToFileURL(outputOf(join(ROOT, 'dist'), file)))
    const text = modules[file] ?? readFileSync(path, 'utf8')
    return { contents: text.replaceAll('import.meta.url', url), loader: 'ts' }
  }
  await build({
    absWorkingDir: ROOT,
    entryPoints: [...testFiles],
    outbase: ROOT,
    outdir: directory,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: 'es2023',
    packages: 'external',
    // proto/load.ts would otherwise use esbuild's stand-in for `require`, which only throws.
    define: { require: 'undefined' },
    logLevel: 'error',
    plugins: [{ name: 'mutants', setup: ({ onLoad }) => onLoad({ filter: /\.ts$/ }, load) }],
  })
}
