/** A reader's project that has the packed package, in a directory with a space and an accent. */
import assert from 'node:assert/strict'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freeDevPort } from '../../cli/dev/testing/free-port.ts'
import { printedExamples } from '../docs/examples.ts'
import { PRINTED_BROKER } from '../docs/program.ts'
import { temporaryDirectory } from '../rig/processes.ts'
import { requireCommands, run } from '../rig/toolchains.ts'
import { ROOT } from '../test/files.ts'
import { Terminal } from './terminal.ts'

const REGISTRY_PORT_OFFSET = 2

export class Project {
  /** The temporary directory that contains the project and its tools. */
  readonly root = temporaryDirectory('platform')
  readonly folder = join(this.root, 'drive_c', 'Zoë Müller', 'shop')
  readonly env: NodeJS.ProcessEnv = { XDG_CACHE_HOME: join(this.root, 'cache') }
  /** The first port of `odradek dev`. */
  port = 0
  /** The command lines that start the CLI, and a program in TypeScript. */
  odradek = 'node node_modules/odradek/cli/bin.cjs'
  node = 'node'
  extension = 'mts'
  /** A slower way to start the CLI, through the platform's shell. */
  npx: string | undefined
  /** Converts a line of the platform's shell to one of bash. */
  toBash = (line: string): string => line
  readonly #terminals: Terminal[] = []

  /** Writes the README's programs and a test, and returns the path of the tarball. */
  async create(): Promise<string> {
    requireCommands('script')
    this.port = await freeDevPort(3)
    this.env['ODRADEK_BOOTSTRAP'] = `127.0.0.1:${this.port}`
    this.env['SCHEMA_REGISTRY_URL'] = `http://127.0.0.1:${this.port + REGISTRY_PORT_OFFSET}`
    mkdirSync(this.folder, { recursive: true })
    this.write('package.json', '{ "name": "shop", "private": true }')
    const examples = printedExamples().filter(
      ({ page, file }) => page === 'README.md' || file === 'failover.test.mts',
    )
    for (const { file, code } of examples) {
      this.write(file, code.replace(PRINTED_BROKER, `localhost:${this.port}`))
    }
    const name = await this.onHost('npm', ['pack', '--silent', '--ignore-scripts', ROOT])
    return `./${name.trim()}`
  }

  write(name: string, text: string): void {
    writeFileSync(join(this.folder, name), text)
  }

  /** Adds a command to the PATH. `words` are passed to it before its arguments. */
  addCommand(name: string, words: readonly string[]): string {
    const bin = join(this.root, 'bin')
    mkdirSync(bin, { recursive: true })
    const script = `#!/bin/sh\nexec ${words.map((word) => `'${word}'`).join(' ')} "$@"\n`
    writeFileSync(join(bin, name), script, { mode: 0o755 })
    this.env['PATH'] = `${bin}:${process.env['PATH']}`
    return join(bin, name)
  }

  /** Runs a Linux program in the project, and returns its output. */
  async onHost(program: string, args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await run(program, args, { cwd: this.folder, env: this.env })
    assert.equal(code, 0, stdout + stderr)
    return stdout
  }

  start(line: string): Terminal {
    const terminal = new Terminal(this.toBash(line), this.folder, this.env)
    this.#terminals.push(terminal)
    return terminal
  }

  /** Runs a command line, which must succeed, and returns its output. */
  async run(line: string): Promise<string> {
    const terminal = this.start(line)
    assert.equal(await terminal.ended, 0, `${line}\n${terminal.output}`)
    return terminal.output
  }

  async closeTerminals(): Promise<void> {
    for (const terminal of this.#terminals.splice(0).reverse()) await terminal.close()
  }

  remove(): void {
    rmSync(this.root, { recursive: true, force: true, maxRetries: 3 })
  }
}
