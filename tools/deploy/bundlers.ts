/**
 * Bundles a program that uses every library with webpack and Rollup, and runs it where no package
 * can be resolved. `tools/release/bundling.slow.test.ts` does the same with esbuild.
 */
import assert from 'node:assert/strict'
import { copyFileSync, mkdtempDisposableSync, renameSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { startCluster } from '../../testing/cluster.ts'
import type { Report } from './report.ts'
import { must, ROOT, run } from './tools.ts'

export const BUNDLER_PACKAGES = [
  'webpack@5.114.5',
  'rollup@4.71.1',
  '@rollup/plugin-commonjs@29.1.2',
  '@rollup/plugin-node-resolve@16.1.0',
]
const LIMIT_MS = 120_000

/** `folder` has the package and BUNDLER_PACKAGES installed. */
export async function checkBundlers(report: Report, folder: string): Promise<void> {
  copyFileSync(join(ROOT, 'tools/release/testdata/bundled.txt'), join(folder, 'bundled.js'))
  copyFileSync(join(ROOT, 'tools/deploy/testdata/bundle.txt'), join(folder, 'bundle.mjs'))
  for (const bundler of ['webpack', 'rollup']) {
    for (const extension of ['cjs', 'mjs']) {
      await report.check(
        `package: the libraries in a .${extension} bundle of ${bundler}`,
        async () => {
          using scratch = mkdtempDisposableSync(join(tmpdir(), 'odradek-bundle-'))
          const output = scratch.path
          await must(process.execPath, ['bundle.mjs', bundler, extension, output], {
            cwd: folder,
          })
          assert.equal(await outputOf(`main.${extension}`, output, folder), 'ok\n')
          return undefined
        },
      )
    }
  }
}

/** Hides the project while the bundle runs, because webpack records the paths of its sources. */
async function outputOf(file: string, cwd: string, project: string): Promise<string> {
  await using cluster = await startCluster({ nodes: 1 })
  renameSync(project, `${project}.hidden`)
  const args = [file, cluster.bootstrap, 'bundled']
  const { stdout, stderr } = await run(process.execPath, args, { cwd, limitMs: LIMIT_MS })
  renameSync(`${project}.hidden`, project)
  return stdout + stderr.slice(-2000)
}
