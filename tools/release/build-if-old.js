// Builds before `npm start` if anything has changed. This is JavaScript because it must run before
// the first build.
import { spawn } from 'node:child_process'

const PROGRESS_MS = 5000

const root = process.cwd()
const isBuilt = await import('../../dist/tools/release/up-to-date.js')
  .then(({ isCompiled, isUpToDate }) => isUpToDate(root) && isCompiled(root))
  .catch(() => false)
if (!isBuilt) {
  const say = (text) => process.stderr.write(`${text} (${Math.round(process.uptime())} s)\n`)
  process.stderr.write('building Odradek; this is needed only once, and after a source changes\n')
  const timer = setInterval(() => say('still building'), PROGRESS_MS)
  spawn('npm run --silent build', { shell: true, stdio: 'inherit' }).once('close', (code) => {
    clearInterval(timer)
    say(code === 0 ? 'built' : 'the build failed')
    process.exitCode = code ?? 1
  })
}
