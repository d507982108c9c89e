/**
 * Tests the npm package as a user gets it: packed, installed into an empty folder without install
 * scripts, and run.
 */

import { execFile, spawn } from 'node:child_process'
import { mkdirSync, mkdtempDisposableSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { publint } from 'publint'
import { formatMessage } from 'publint/utils'
import { freeDevPort } from '../../cli/dev/testing/free-port.ts'
import type { Report } from './report.ts'
import { checkTestRunners } from './test-runners.ts'
import { ROOT } from './tools.ts'

const run = promisify(execFile)
const INSTALL_TIMEOUT_MS = 400_000
/** Prefer the npm cache, because the registry may be slow. */
const INSTALL_FLAGS = [
  '--ignore-scripts',
  '--no-audit',
  '--no-fund',
  '--prefer-offline',
  '--loglevel=error',
]
const READY_TIMEOUT_MS = 60_000
/** The default number of nodes of `odradek dev`. */
const DEV_NODES = 3
/** The specifier that users import. */
const TESTING = 'odradek/testing'
/** Matches the files of `dist` that belong in the package: the bundles and the types. */
const BUILT = /^dist\/(node\/(console\/.*|[^/]+(?<!\.js|\.v8))|libraries\/[^/]+|types\/.*)$/
const FORBIDDEN = /\.test\.|\.map$|tsbuildinfo/

export async function checkPackage(report: Report): Promise<void> {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'odradek-package-'))
  const folder = scratch.path
  const isInstalled = await report.check('package: packed, and installed without scripts', () =>
    install(folder),
  )
  if (!isInstalled) return
  await report.check('package: publint', () => lint(folder))
  const tarball = join(folder, readdirSync(folder).find((name) => name.endsWith('.tgz'))!)
  await checkTestRunners(report, join(folder, 'runners'), [...INSTALL_FLAGS, tarball])
  await report.check('package: installed from a repository', () => installFromGit(folder))
  await report.check('package: odradek dev and odradek/testing', async () => {
    await importTesting(process.execPath, folder)
    return dev(process.execPath, folder, await freeDevPort(DEV_NODES))
  })
}

async function install(folder: string): Promise<string> {
  const npm = (...args: string[]) =>
    run('npm', args, { cwd: folder, timeout: INSTALL_TIMEOUT_MS, maxBuffer: 2 ** 26 })
  const packed = await npm('pack', ROOT, '--json', '--ignore-scripts')
  const [made] = JSON.parse(packed.stdout) as [{ filename: string; files: { path: string }[] }]
  const odd = made.files.find(({ path }) => {
    return FORBIDDEN.test(path) || (path.startsWith('dist/') && !BUILT.test(path))
  })
  if (odd !== undefined) throw new Error(`${odd.path} is in the package and should not be`)
  writeFileSync(join(folder, 'package.json'), '{ "private": true, "type": "module" }\n')
  await npm('install', ...INSTALL_FLAGS, join(folder, made.filename))
  const sizeMb = sizeOf(join(folder, 'node_modules')) / 1e6
  return `${made.files.length} files, ${sizeMb.toFixed(1)} MB with dependencies`
}

/** Installs the committed sources as `npm install git+https://...` does, and runs the command. */
async function installFromGit(folder: string): Promise<string> {
  const place = join(folder, 'from-git')
  mkdirSync(place)
  writeFileSync(join(place, 'package.json'), '{ "private": true }\n')
  // Ignoring scripts would prevent the build, and `npm run` passes that on from our .npmrc.
  const env = { ...process.env, npm_config_ignore_scripts: undefined }
  const options = { cwd: place, env, timeout: INSTALL_TIMEOUT_MS, maxBuffer: 2 ** 26 }
  const flags = INSTALL_FLAGS.filter((flag) => flag !== '--ignore-scripts')
  await run('npm', ['install', ...flags, `git+file://${ROOT}`], options)
  const { stdout } = await run('npx', ['--no-install', 'odradek', '--version'], options)
  return `version ${stdout.trim()}`
}

/** Lints the package for problems that would affect the tools that consume it. */
async function lint(folder: string): Promise<undefined> {
  const pkgDir = join(folder, 'node_modules/odradek')
  const { messages, pkg } = await publint({ pkgDir, strict: true, pack: false })
  if (messages.length === 0) return undefined
  throw new Error(messages.map((one) => formatMessage(one, pkg, { color: false })).join('; '))
}

function sizeOf(directory: string): number {
  let sizeBytes = 0
  for (const entry of readdirSync(directory, { withFileTypes: true })) {
    const path = join(directory, entry.name)
    if (entry.isDirectory()) sizeBytes += sizeOf(path)
    else if (entry.isFile()) sizeBytes += statSync(path).size
  }
  return sizeBytes
}

async function importTesting(node: string, folder: string): Promise<void> {
  const script = `
    import { startCluster } from '${TESTING}'
    const cluster = await startCluster({ nodes: 1 })
    if (!/^127/.test(cluster.bootstrap)) throw new Error(cluster.bootstrap)
    await cluster.stop()
    process.stdout.write('done')`
  const args = ['--input-type=module', '--eval', script]
  const { stdout } = await run(node, args, { cwd: folder, timeout: READY_TIMEOUT_MS })
  if (stdout !== 'done') throw new Error(`${TESTING}: ${stdout}`)
}

/** Starts three nodes, produces and consumes a record, and stops them. Reports the startup time. */
async function dev(node: string, folder: string, port: number): Promise<string> {
  const program = join(folder, 'node_modules/odradek/cli/bin.cjs')
  const args = [program, 'dev', '--ephemeral', '--port', String(port)]
  const child = spawn(node, args, { cwd: folder, stdio: ['ignore', 'pipe', 'pipe'] })
  const gone = new Promise<number | null>((resolve) => child.once('exit', resolve))
  try {
    let said = ''
    child.stderr.on('data', (chunk: Buffer) => {
      said += chunk.toString()
    })
    const ready = await readyLine(child, gone)
    const broker = ['-b', `127.0.0.1:${port}`]
    const command = (...words: string[]) =>
      run(node, [program, ...words, ...broker], { cwd: folder, timeout: READY_TIMEOUT_MS })
    await command('produce', 'greetings', 'hello')
    const read = await command('consume', 'greetings', '--from-beginning', '--exit')
    if (read.stdout !== 'hello\n') throw new Error(`read '${read.stdout}' instead of hello`)
    child.kill('SIGTERM')
    const code = await gone
    if (code !== 0) throw new Error(`odradek dev exited with ${code}: ${said}`)
    return ready
  } finally {
    child.kill('SIGKILL')
  }
}

function readyLine(child: ReturnType<typeof spawn>, gone: Promise<unknown>): Promise<string> {
  return new Promise((resolve, reject) => {
    let output = ''
    const timer = setTimeout(() => reject(new Error(`not ready: ${output}`)), READY_TIMEOUT_MS)
    const onData = (chunk: Buffer) => {
      output += chunk.toString()
      const match = /ready in [\d.]+ s/.exec(output)
      if (match === null) return
      clearTimeout(timer)
      resolve(match[0])
    }
    child.stdout?.on('data', onData)
    child.stderr?.on('data', onData)
    void gone.then(() => {
      clearTimeout(timer)
      reject(new Error(`ended: ${output}`))
    })
  })
}
