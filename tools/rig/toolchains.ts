/**
 * Installs each ecosystem's clients from the lock files in tools/compat/. They are cached outside
 * the working tree, in a directory named after the hash of the lock file. A missing toolchain is
 * expected: the clients that need it are skipped with the reason.
 */

import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { basename, delimiter, dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { lockFile } from '../../base/real/lock.ts'
import { skip } from '../../base/testing/skip.ts'
import { TOOL_CACHE } from './tool-cache.ts'

const REPOSITORY = join(import.meta.dirname, '../../')
export const COMPAT_SOURCES = join(REPOSITORY, 'tools/compat/')
const PREPARE_LIMIT_MS = 9 * 60_000
/** Time limit for compiling librdkafka on a busy machine. */
const COMPILE_LIMIT_MS = 20 * 60_000

/** A toolchain is missing. The message is printed as the reason for skipping. */
export class Unavailable extends Error {}

/** Skips the test if a tool that it needs is unavailable. */
export function orSkip<T>(test: Mocha.Context, prepared: Promise<T>): Promise<T> {
  return prepared.catch((error: unknown) => {
    if (error instanceof Unavailable) skip(test, error.message)
    throw error
  })
}

export interface Output {
  code: number | null
  stdout: string
  stderr: string
}

/** Runs a command and returns its exit code and output. */
export async function run(
  command: string,
  commandArguments: readonly string[],
  options: { cwd?: string; env?: NodeJS.ProcessEnv; limitMs?: number } = {},
): Promise<Output> {
  const child = spawn(command, commandArguments, {
    cwd: options.cwd ?? tmpdir(),
    env: { ...process.env, ...options.env },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  const timer = setTimeout(() => child.kill('SIGKILL'), options.limitMs ?? PREPARE_LIMIT_MS)
  const stdout: Buffer[] = []
  const stderr: Buffer[] = []
  child.stdout.on('data', (chunk: Buffer) => stdout.push(chunk))
  child.stderr.on('data', (chunk: Buffer) => stderr.push(chunk))
  const code = await new Promise<number | null>((resolve) => {
    child.once('error', () => resolve(127))
    child.once('close', resolve)
  })
  clearTimeout(timer)
  return { code, stdout: `${Buffer.concat(stdout)}`, stderr: `${Buffer.concat(stderr)}` }
}

export async function mustRun(...args: Parameters<typeof run>): Promise<string> {
  const { code, stdout, stderr } = await run(...args)
  if (code === 0) return stdout
  const outputTail = `${stdout}\n${stderr}`.trim().split('\n').slice(-8).join('\n')
  const outcome = code === null ? 'took too long, or was killed' : 'failed'
  throw new Unavailable(
    `because ${args[0]} ${args[1].slice(0, 3).join(' ')} ${outcome}: ${outputTail}`,
  )
}

function hasCommand(name: string): boolean {
  const folders = (process.env['PATH'] ?? '').split(delimiter)
  return folders.some((folder) => folder !== '' && existsSync(join(folder, name)))
}

export function requireCommands(...names: string[]): void {
  for (const name of names) {
    if (!hasCommand(name)) throw new Unavailable(`because ${name} is not on this machine`)
  }
}

/** Installations in progress, so that clients with the same toolchain share one. */
const inPreparation = new Map<string, Promise<void>>()

/** Builds the cache directory once. An incomplete directory is rebuilt. */
export async function cached(
  name: string,
  keyFiles: readonly string[],
  make: (directory: string) => Promise<void>,
): Promise<string> {
  const hash = createHash('sha256').update(process.version)
  for (const file of keyFiles) hash.update(readFileSync(join(COMPAT_SOURCES, file)))
  const key = `${name}-${hash.digest('hex').slice(0, 16)}`
  const directory = join(TOOL_CACHE, key)
  const made = inPreparation.getOrInsertComputed(directory, () => makeOnce(directory, make))
  await made
  return directory
}

async function makeOnce(
  directory: string,
  make: (directory: string) => Promise<void>,
): Promise<void> {
  const marker = join(directory, '.ready')
  if (existsSync(marker)) return
  // Suites run in several processes, which may need the same directory at the same time.
  mkdirSync(dirname(directory), { recursive: true })
  const lock = lockFile(`${directory}.lock`)
  if (lock === undefined) return sleep(500).then(() => makeOnce(directory, make))
  try {
    if (existsSync(marker)) return
    rmSync(directory, { recursive: true, force: true })
    mkdirSync(directory, { recursive: true })
    await make(directory)
    writeFileSync(marker, `${new Date().toISOString()}\n`)
  } finally {
    lock.release()
  }
}

/** Returns the path of a Python interpreter that has the clients installed. */
export async function preparePython(lock = 'python/requirements.txt'): Promise<string> {
  // The package lz4 has no wheel for a later Python.
  const python = `python${readFileSync(join(REPOSITORY, '.python-version'), 'utf8').trim()}`
  requireCommands(python)
  const directory = await cached(python, [lock], async (target) => {
    await mustRun(python, ['-m', 'venv', join(target, 'venv')])
    const options = ['--quiet', '--require-hashes', '--only-binary', ':all:']
    const file = join(COMPAT_SOURCES, lock)
    await mustRun(join(target, 'venv/bin/pip'), ['install', ...options, '-r', file])
  })
  return join(directory, 'venv/bin/python')
}

const GO_SOURCES = [
  'main.go',
  'checks.go',
  'sarama.go',
  'kafka_go.go',
  'mechanisms.go',
  'load.go',
  'delivery.go',
  'year.go',
]

/** Returns the path of the compiled Go driver. */
export async function prepareGo(folder = 'go', sources = GO_SOURCES): Promise<string> {
  requireCommands('go')
  const files = ['go.mod', 'go.sum', ...sources].map((name) => `${folder}/${name}`)
  const directory = await cached('go', files, async (target) => {
    const cwd = join(COMPAT_SOURCES, folder)
    await mustRun('go', ['build', '-mod=readonly', '-o', join(target, 'driver'), '.'], { cwd })
  })
  return join(directory, 'driver')
}

/** Returns the directory of Apache Kafka's jars: broker, tools and clients. */
export function prepareKafkaLibs(): Promise<string> {
  return prepareJars('java/pom.xml')
}

/** Returns the directory of the jars of Kafka Connect and MirrorMaker. */
export function prepareConnectLibs(): Promise<string> {
  return prepareJars('java/connect/pom.xml')
}

/** Returns the directory of the jars that a POM in tools/compat/ lists. */
export async function prepareJars(pom: string): Promise<string> {
  requireCommands('java', 'mvn')
  const directory = await cached('java', [pom], async (target) => {
    // Maven writes next to the POM, so give it a copy.
    copyFileSync(join(COMPAT_SOURCES, pom), join(target, 'pom.xml'))
    const output = `-DoutputDirectory=${join(target, 'libs')}`
    const goal = ['dependency:copy-dependencies', '-DincludeScope=runtime', output]
    await mustRun('mvn', ['-q', '-B', ...goal], { cwd: target })
  })
  return join(directory, 'libs')
}

const JAVA_SOURCES = [
  'Interop.java',
  'ClientApi.java',
  'Assignment.java',
  'ClientChecks.java',
  'ToolChecks.java',
  'ClusterToolChecks.java',
  'ShareChecks.java',
  'PerfTools.java',
  'StreamsChecks.java',
  'ConsumerProtocolChecks.java',
  'Copier.java',
  'Counts.java',
  'Suite.java',
  'Topologies.java',
]

/** Returns the class path of the Java driver, compiled against the jars. */
export async function prepareJava(): Promise<string> {
  requireCommands('javac')
  const libs = await prepareKafkaLibs()
  const sources = JAVA_SOURCES.map((name) => `java/${name}`)
  const directory = await cached('java-driver', ['java/pom.xml', ...sources], async (target) => {
    const files = sources.map((name) => join(COMPAT_SOURCES, name))
    await mustRun('javac', ['-nowarn', '-cp', join(libs, '*'), '-d', target, ...files])
  })
  return `${directory}:${join(libs, '*')}`
}

/** Returns a directory with the jars of an engine and of its class `Job`. */
export async function prepareEngine(name: 'flink' | 'spark'): Promise<string> {
  requireCommands('javac', 'jar')
  const [pom, source] = [`engines/${name}/pom.xml`, `engines/${name}/Job.java`]
  const libs = await prepareJars(pom)
  return cached(name, [pom, source], async (cwd) => {
    for (const jar of readdirSync(libs)) symlinkSync(join(libs, jar), join(cwd, jar))
    const flags = ['-nowarn', '-proc:none', '-cp', '*', '-d', 'classes']
    await mustRun('javac', [...flags, join(COMPAT_SOURCES, source)], { cwd })
    await mustRun('jar', ['cf', 'job.jar', '-C', 'classes', '.'], { cwd })
  })
}

const OLDER_SOURCES = [
  'Assignment.java',
  'ClientChecks.java',
  'Suite.java',
  'older/ClientApi.java',
  'older/InteropOlder.java',
]

/** Returns the class path of the checks, compiled against an older Java client. */
export async function prepareOlderJava(version: string): Promise<string> {
  requireCommands('java', 'javac', 'mvn')
  const sources = OLDER_SOURCES.map((name) => `java/${name}`)
  const keys = ['java/older/pom.xml', ...sources]
  const directory = await cached(`java-${version}`, keys, async (target) => {
    copyFileSync(join(COMPAT_SOURCES, 'java/older/pom.xml'), join(target, 'pom.xml'))
    const goal = ['dependency:copy-dependencies', '-DincludeScope=runtime']
    const places = [`-Dclients.version=${version}`, `-DoutputDirectory=${join(target, 'libs')}`]
    await mustRun('mvn', ['-q', '-B', ...goal, ...places], { cwd: target })
    const files = sources.map((name) => join(COMPAT_SOURCES, name))
    const output = join(target, 'classes')
    mkdirSync(output)
    await mustRun('javac', ['-nowarn', '-cp', join(target, 'libs/*'), '-d', output, ...files])
  })
  return `${join(directory, 'classes')}:${join(directory, 'libs/*')}`
}

/** Returns the path of a Node.js binary of the given major version, which comes from npm. */
export async function prepareNode(major: number): Promise<string> {
  if (process.versions.node.startsWith(`${major}.`)) return process.execPath
  const name = `node-${process.platform}-${process.arch}`
  const directory = await cached(`node-${major}`, [], async (target) => {
    const flags = ['--prefix', target, '--ignore-scripts', '--no-audit', '--no-fund']
    await mustRun('npm', ['install', ...flags, `${name}@${major}`])
  })
  return join(directory, 'node_modules', name, 'bin/node')
}

/** Builds a commit of this repository, and returns the path of its `odradek` command. */
export async function prepareRelease(commit: string): Promise<string> {
  requireCommands('git', 'tar')
  const directory = await cached(`release-${commit}`, [], async (cwd) => {
    const archive = join(cwd, 'sources.tar')
    await mustRun('git', ['archive', '--output', archive, commit], { cwd: REPOSITORY })
    await mustRun('tar', ['xf', archive], { cwd })
    await mustRun('npm', ['ci', '--no-audit', '--no-fund'], { cwd })
    await mustRun('npm', ['run', 'build'], { cwd })
  })
  return join(directory, 'dist/node/odradek.cjs')
}

/** Returns the directory of @platformatic/kafka. */
export function preparePlatformatic(): Promise<string> {
  const names = ['package.json', 'package-lock.json', 'driver.mjs', 'mechanisms.mjs']
  const files = names.map((name) => `platformatic/${name}`)
  return cached('platformatic', files, (target) => installPackages(files, target))
}

/** Returns a directory from which BullMQ can be required. */
export function prepareBullmq(): Promise<string> {
  const files = ['bullmq/package.json', 'bullmq/package-lock.json']
  return cached('bullmq', files, (target) => installPackages(files, target))
}

/** Returns the directory of @confluentinc/kafka-javascript. */
export function prepareConfluentJs(): Promise<string> {
  return prepareRdkafkaAddon('confluent-js', '@confluentinc/kafka-javascript')
}

/** Returns the directory of node-rdkafka. */
export function prepareNodeRdkafka(): Promise<string> {
  return prepareRdkafkaAddon('engines/node-rdkafka', 'node-rdkafka')
}

/**
 * Installs a package that wraps librdkafka. Its install script downloads files that no lock file
 * pins, so the bundled sources are compiled instead. To save time, they are not optimized.
 */
async function prepareRdkafkaAddon(folder: string, packageName: string): Promise<string> {
  requireCommands('make', 'cc', 'c++', 'python3')
  const nodePrefix = dirname(dirname(process.execPath))
  if (!existsSync(join(nodePrefix, 'include/node/node.h'))) {
    throw new Unavailable(`because the headers of Node are not in ${nodePrefix}/include`)
  }
  const installed = `node_modules/${packageName}`
  const files = [`${folder}/package.json`, `${folder}/package-lock.json`]
  const directory = await cached(basename(folder), files, async (target) => {
    await installPackages(files, target)
    const jobs = `--jobs=${availableParallelism()}`
    const sources = { cwd: join(target, installed, 'deps/librdkafka'), limitMs: COMPILE_LIMIT_MS }
    const without = ['debug-symbols', 'curl', 'gssapi', 'lz4-ext', 'optimization']
    const features = ['--enable-ssl', ...without.map((name) => `--disable-${name}`)]
    await mustRun('./configure', ['--no-download', `--prefix=${target}`, ...features], sources)
    await mustRun('make', [jobs, 'libs'], sources)
    await mustRun('make', ['install-subdirs'], sources)
    const env = {
      // This setting overrides the flag --nodedir, and the user's npm may have another value.
      npm_config_nodedir: nodePrefix,
      BUILD_LIBRDKAFKA: '0',
      CXX: `c++ -I${target}/include/librdkafka`,
      CXXFLAGS: '-O0',
      LDFLAGS: `-L${target}/lib -Wl,-rpath,${target}/lib`,
    }
    // `npm exec` puts npm's bundled node-gyp on the PATH.
    const gyp = `node-gyp rebuild ${jobs} --directory=${installed}`
    await mustRun('npm', ['exec', '--call', gyp], { cwd: target, env })
  })
  return join(directory, installed)
}

/** Returns the path of the NestJS program, beside its packages. */
export async function prepareNest(): Promise<string> {
  const files = ['package.json', 'package-lock.json', 'copy.mjs'].map(
    (name) => `engines/nest/${name}`,
  )
  return join(await cached('nest', files, (target) => installPackages(files, target)), 'copy.mjs')
}

/** Returns the command of each driver in tools/compat/registry. */
export const REGISTRY_DRIVERS = {
  async js(): Promise<string[]> {
    const names = ['package.json', 'package-lock.json', 'driver.cjs', 'values.cjs']
    const files = names.map((name) => `registry/js/${name}`)
    const directory = await cached('registry-js', files, (target) => installPackages(files, target))
    return [process.execPath, join(directory, 'driver.cjs')]
  },
  async python(): Promise<string[]> {
    const python = await preparePython('registry/python/requirements.txt')
    return [python, join(COMPAT_SOURCES, 'registry/python/driver.py')]
  },
  async go(): Promise<string[]> {
    return [await prepareGo('registry/go', ['main.go'])]
  },
  async java(): Promise<string[]> {
    const libs = await prepareJars('registry/java/pom.xml')
    return ['java', '-cp', join(libs, '*'), join(COMPAT_SOURCES, 'registry/java/Verdicts.java')]
  },
}

/** Copies the files, which include a lock file, and runs `npm ci`. */
async function installPackages(files: readonly string[], target: string): Promise<void> {
  for (const file of files) copyFileSync(join(COMPAT_SOURCES, file), join(target, basename(file)))
  const npm = ['ci', '--ignore-scripts', '--no-audit', '--no-fund', '--engine-strict=false']
  await mustRun('npm', npm, { cwd: target })
}

/** Checks that kcat is installed. In CI, when running as root, installs it with apt-get. */
export async function prepareKcat(): Promise<void> {
  if (hasCommand('kcat')) return
  const isRoot = process.getuid?.() === 0
  if (process.env['CI'] !== 'true' || !isRoot || !hasCommand('apt-get')) {
    throw new Unavailable('because kcat is not on this machine (apt-get install kcat)')
  }
  const env = { DEBIAN_FRONTEND: 'noninteractive' }
  const install = async () => {
    await mustRun('apt-get', ['update', '-qq'], { env })
    await mustRun('apt-get', ['install', '-y', '-qq', 'kcat'], { env })
  }
  if (!inPreparation.has('kcat')) inPreparation.set('kcat', install())
  await inPreparation.get('kcat')
}
