/** Runs the corpus of released programs, or records new cases. See README.md. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { messageOf } from '../../base/errors.ts'
import { caseNames, ROOT, record, recordingOf } from './corpus.ts'
import { Project } from './project.ts'

const USAGE = 'Usage: run.js [--release CHECKOUT [--record]] [quick | long | PART/CASE]...'
/** The cases spend much of their time waiting. */
const CONCURRENCY = 3

const { values: flags, positionals } = parseArgs({
  options: { release: { type: 'string' }, record: { type: 'boolean' }, help: { type: 'boolean' } },
  allowPositionals: true,
})
const print = (line: string) => process.stdout.write(`${line}\n`)

function exit(code: number, message: string): never {
  print(message)
  process.exit(code)
}

function casesIn(selector: string): string[] {
  const names = caseNames().filter((name) => `${name}/`.startsWith(`${selector}/`))
  return names.length > 0 ? names : exit(2, `No case matches ${selector}\n${USAGE}`)
}

function versionOf(checkout: string): string {
  const read = (name: string) => readFileSync(join(checkout, name), 'utf8')
  if (resolve(checkout) === resolve(ROOT) || /^## Unreleased/m.test(read('CHANGELOG.md'))) {
    exit(2, `${checkout} is not a separate checkout of a release`)
  }
  return JSON.parse(read('package.json')).version
}

async function check(name: string): Promise<string> {
  const recording = recordingOf(name)
  const output = await project.run(name)
  assert.ok(recording, `The case has not been recorded. It printed:\n${output.join('\n')}`)
  assert.deepEqual(output, (recording.correction ?? recording).output)
  return `as on ${recording.release}`
}

async function recordCase(name: string): Promise<string> {
  assert.ok(!recordingOf(name), 'The case has already been recorded')
  const output = await project.run(name)
  // A second run reveals output that depends on ports, times or chance.
  assert.deepEqual(await project.run(name), output)
  record(name, release!, output)
  return `recorded on ${release}:\n${output.join('\n')}`
}

if (flags.help) exit(0, USAGE)
if (flags.record && flags.release === undefined) exit(2, `--record needs --release\n${USAGE}`)
const release = flags.release === undefined ? undefined : versionOf(flags.release)
const names = positionals.length === 0 ? caseNames() : positionals.flatMap(casesIn)

const project = new Project()
process.once('exit', () => project.remove())
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
if (flags.release === undefined) project.installPackage()
else project.installRelease(resolve(flags.release))
// Checking the types of all cases is cheap, and reveals a removed export in the quick part too.
const typeErrors = project.compile(release === undefined ? caseNames() : names)
if (typeErrors !== '') exit(1, `FAIL  type check\n${typeErrors}`)
print('  ok  type check')

let failed = 0
const pending = names.values()
const workers = Array.from({ length: CONCURRENCY }, async () => {
  for (const name of pending) {
    const startMs = performance.now()
    try {
      const result = await (flags.record ? recordCase(name) : check(name))
      print(`  ok  ${name}  ${Math.round(performance.now() - startMs)} ms, ${result}`)
    } catch (error) {
      failed++
      print(`FAIL  ${name}\n${messageOf(error)}`)
    }
  }
})
await Promise.all(workers)
print(`${names.length - failed} passed, ${failed} failed in ${Math.round(process.uptime())} s`)
process.exitCode = failed === 0 ? 0 : 1
