// Builds before `npm start` if anything has changed. This is JavaScript because it must run before
// the first build.
import { spawnSync } from 'node:child_process'

const root = process.cwd()
const isBuilt = await import('../../dist/tools/release/up-to-date.js')
  .then(({ isCompiled, isUpToDate }) => isUpToDate(root) && isCompiled(root))
  .catch(() => false)
if (!isBuilt) {
  const { status } = spawnSync('npm run --silent build', { shell: true, stdio: 'inherit' })
  process.exitCode = status ?? 1
}
