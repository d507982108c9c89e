/**
 * Runs every printed example as a newcomer would: in a new project after `npm init -y`, from the
 * packed package, with the printed command. Only the address of the broker is replaced. Bun and
 * Deno come from npm, so the suite needs Linux on x64.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ensureBuilt } from '../../base/testing/build.ts'
import { skip } from '../../base/testing/skip.ts'
import { startCluster } from '../../testing/cluster.ts'
import { must, ROOT, run } from '../deploy/tools.ts'
import { type Example, printedExamples } from './examples.ts'
import { PROBES } from './probes.ts'
import { PRINTED_BROKER, type Project } from './program.ts'
import { checkExample, SCENARIOS } from './scenarios.ts'
import { followTutorial, TUTORIAL } from './tutorial.ts'

ensureBuilt()

const OTHER_RUNTIMES = [
  ['Bun', '@oven/bun-linux-x64', 'bin/bun'],
  ['Deno', '@deno/linux-x64-glibc', 'deno', 'run', '--allow-all'],
] as const
const ENV = {
  npm_config_prefer_offline: 'true',
  npm_config_audit: 'false',
  npm_config_fund: 'false',
  DENO_NO_UPDATE_CHECK: '1',
}

describe('tools/docs/examples', function () {
  this.timeout(600_000)
  let root = ''
  let tarball = ''

  /** Installs a package into a folder of its own, and returns the package's directory. */
  const install = async (name: string, version: string) => {
    const prefix = mkdtempSync(join(root, 'runtime-'))
    const args = ['install', '--ignore-scripts', '--prefix', prefix, `${name}@${version}`]
    await must('npm', args, { cwd: prefix, env: ENV })
    return join(prefix, 'node_modules', name)
  }
  const newProject = async (name: string, env: NodeJS.ProcessEnv) => {
    const cwd = join(root, name)
    mkdirSync(cwd)
    await must('npm', ['init', '-y'], { cwd, env })
    await must('npm', ['install', tarball], { cwd, env })
    return cwd
  }

  before(async function () {
    if (process.platform !== 'linux' || process.arch !== 'x64')
      skip(this, 'the packages of Bun and Deno exist only for Linux x64')
    root = mkdtempSync(join(tmpdir(), 'odradek-examples-'))
    const name = await must('npm', ['pack', ROOT, '--ignore-scripts', '--silent'], { cwd: root })
    tarball = join(root, name.trim())
  })
  after(() => rmSync(root, { recursive: true, force: true }))

  it('leaves no long-running program out of replicas.suite.ts', () => {
    const isLongRunning = ({ page, file }: Example) =>
      file in SCENARIOS || page === TUTORIAL || page === 'docs/build/postgres.md'
    const left = printedExamples().filter((one) => isLongRunning(one) && !(one.file in PROBES))
    assert.deepEqual(left, [])
  })

  describe('on Node.js', () => {
    let project: Project
    before(async () => {
      project = { cwd: await newProject('node', ENV), env: ENV }
    })
    for (const example of printedExamples().filter(({ page }) => page !== TUTORIAL)) {
      // postgres.suite.ts runs these, with a database.
      if (example.page === 'docs/build/postgres.md') continue
      // The suites with the names of these pages run their programs together.
      if (/^docs\/build\/(streams-changes|metering|chat)\.md$/.test(example.page)) continue
      // chaos-tests/streams/page.slow.test.ts runs this one, with its files and two processes.
      if (example.file === 'analytics.mts') continue
      it(`${example.page}: ${example.file}`, () => check(example, project))
    }
    it(TUTORIAL, () => followTutorial(project))
  })

  for (const [runtime, name, program, ...args] of OTHER_RUNTIMES) {
    it(`odradek/testing says on ${runtime} that it needs Node.js`, async () => {
      const cwd = await newProject(runtime, ENV)
      const { file, code } = printedExamples().find((one) => one.file === 'cluster.mts')!
      writeFileSync(join(cwd, file), code)
      const binary = join(await install(name, 'latest'), program)
      const { stderr } = await run(binary, [...args, file], { cwd, env: ENV })
      assert.match(
        stderr,
        new RegExp(`UserError: .*needs Node\\.js and does not run on ${runtime}`),
      )
    })
  }
})

async function check(example: Example, project: Project): Promise<void> {
  const { file, code, packages } = example
  if (packages.length > 0) await must('npm', ['install', ...packages], project)
  for (const [name, text] of Object.entries(example.otherFiles)) {
    writeFileSync(join(project.cwd, name), text)
  }
  await using cluster = code.includes(PRINTED_BROKER) ? await startCluster() : undefined
  writeFileSync(join(project.cwd, file), code.replaceAll(PRINTED_BROKER, cluster?.brokers[0] ?? ''))
  const [command, ...args] = example.command.split(' ')
  await checkExample(file, project, [command!, ...args], (words) => {
    return ['npx', 'odradek', ...words, '-b', cluster!.bootstrap]
  })
}
