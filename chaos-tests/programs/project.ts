/** A user's project outside the repository, in which the cases are compiled and run. */
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { CORPUS, filesOf, ROOT } from './corpus.ts'

/** The packages that a case may use besides Odradek. */
const OTHER_PACKAGES = ['@types/node', '@duckdb/node-api', 'kafkajs', 'mocha', 'valibot']
const TSC = join(ROOT, 'node_modules/typescript/bin/tsc')
const TSC_OPTIONS = '--strict --target es2023 --lib esnext --module nodenext --types node'
const TIMEOUT_MS = 300_000

export class Project {
  readonly #folder = mkdtempSync(join(tmpdir(), 'odradek-programs-'))
  readonly #modules = join(this.#folder, 'node_modules')
  /** The process groups of the running cases. */
  readonly #groups = new Set<number>()

  constructor() {
    for (const name of OTHER_PACKAGES) this.#link(name)
    cpSync(join(CORPUS, 'terminal.mts'), join(this.#folder, 'terminal.mts'))
  }

  /**
   * Packs the repository and unpacks it in the project. The dependencies that it declares are
   * linked, so that they have the locked versions and need no registry.
   */
  installPackage(): void {
    const pack = ['pack', '--ignore-scripts', '--silent', '--pack-destination', this.#folder]
    const name = execFileSync('npm', pack, { cwd: ROOT, encoding: 'utf8' }).trim().split('\n').pop()
    const cwd = join(this.#modules, 'odradek')
    mkdirSync(cwd)
    execFileSync('tar', ['-xzf', join(this.#folder, name!), '--strip-components=1'], { cwd })
    const manifest = JSON.parse(readFileSync(join(cwd, 'package.json'), 'utf8'))
    const dependencies = { ...manifest.dependencies, ...manifest.optionalDependencies }
    for (const dependency of Object.keys(dependencies)) this.#link(dependency)
  }

  installRelease(checkout: string): void {
    this.#link('odradek', checkout)
  }

  /** Copies and compiles the cases, and returns the type errors, or '' if there are none. */
  compile(names: readonly string[]): string {
    const paths = names.flatMap((name) => filesOf(name).map((file) => join(name, file)))
    for (const path of paths) {
      const source = readFileSync(join(CORPUS, path), 'utf8')
      const target = join(this.#folder, path)
      mkdirSync(dirname(target), { recursive: true })
      writeFileSync(target, source.replaceAll("'localhost:9092'", 'String(process.env.BROKERS)'))
    }
    const args = [TSC, ...TSC_OPTIONS.split(' '), ...paths.filter((path) => /\.[cm]ts$/.test(path))]
    const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd: this.#folder })
    return status === 0 ? '' : `${stdout}${stderr}The compiler exited with code ${status}`
  }

  /** Runs a case in an empty directory and returns its lines. Throws if the program fails. */
  async run(name: string): Promise<string[]> {
    const cwd = mkdtempSync(join(this.#folder, 'run-'))
    const child = spawn(process.execPath, [join(this.#folder, name, 'main.mjs')], {
      cwd,
      env: { PATH: process.env['PATH'], HOME: cwd, TMPDIR: cwd, TZ: 'UTC' },
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: true,
      timeout: TIMEOUT_MS,
      killSignal: 'SIGKILL',
    })
    this.#groups.add(child.pid!)
    const exited = once(child, 'exit').finally(() => this.#kill(child.pid!))
    const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr)])
    const [code, signal] = await exited
    if (code === 0) return stdout.trimEnd().split('\n')
    throw new Error(`The program ended with ${signal ?? code}:\n${stdout}${stderr.slice(-4000)}`)
  }

  remove(): void {
    for (const group of this.#groups) this.#kill(group)
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 3 })
  }

  #kill(group: number): void {
    this.#groups.delete(group)
    try {
      process.kill(-group, 'SIGKILL')
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
    }
  }

  #link(name: string, target = join(ROOT, 'node_modules', name)): void {
    const path = join(this.#modules, name)
    mkdirSync(dirname(path), { recursive: true })
    symlinkSync(target, path)
  }
}
