import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { AUTHORIZER } from '../../kafka/config/security.ts'
import { freeDevPort } from './testing/free-port.ts'

const AS_WINDOWS = new URL('../testing/as-windows.ts', import.meta.url).href

const exists = (pid: number): boolean => {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

const allGone = (pids: readonly number[]) => until('the nodes exit', () => !pids.some(exists))

/** The process ids that the table of `odradek dev` shows. */
async function nodesOf(dev: ChildProcess): Promise<number[]> {
  let output = ''
  dev.stdout!.on('data', (chunk: Buffer) => (output += chunk))
  const describe = () => `the cluster is ready: ${output}`
  await until(describe, () => output.includes('ready in'))
  return [...output.matchAll(/^ {2}\d +(\d+) /gm)].map((row) => Number(row[1]))
}

describe('cli/dev/dev', () => {
  let port: number
  let command: string
  let shell: ChildProcess
  let nodes: number[] = []
  /** Holds the data directories, which a killed `odradek dev` does not remove. */
  let temporary: string
  beforeEach(async () => {
    port = await freeDevPort(2)
    command = `"${process.execPath}" "${PROGRAM}" dev --ephemeral --nodes 2 --port ${port}`
    temporary = mkdtempSync(join(tmpdir(), 'odradek-dev-'))
  })
  afterEach(async () => {
    for (const pid of nodes.filter(exists)) process.kill(pid, 'SIGKILL')
    await allGone(nodes)
    rmSync(temporary, { recursive: true, force: true })
  })

  it('leaves no node behind when npm signals only its shell', async () => {
    const env = { ...process.env, npm_lifecycle_event: 'start', TMPDIR: temporary }
    shell = spawn('sh', ['-c', `${command}; true`], { env, stdio: ['ignore', 'pipe', 'ignore'] })
    nodes = await nodesOf(shell)
    assert.equal(nodes.length, 2)
    shell.kill('SIGTERM')
    await once(shell, 'exit')
    await allGone(nodes)
  })

  it('opens a port to other machines only with --secure or --insecure', () => {
    const { status, stderr } = spawnSync('sh', ['-c', `${command} --advertised-host gateway.test`])
    assert.equal(status, 2)
    assert.match(String(stderr), /--secure.*--insecure/)
  })

  it('gives its nodes certificates if ACLs restrict anonymous clients', () => {
    const env = { ...process.env, TMPDIR: temporary, KAFKA_AUTHORIZER_CLASS_NAME: AUTHORIZER }
    const create = `"${process.execPath}" "${PROGRAM}" topic create denied`
    const { stderr } = spawnSync('sh', ['-c', `${command} -- ${create}`], { env })
    assert.match(String(stderr), /audit\.access_denied/)
  })

  it('does not overwrite the settings of running nodes', async () => {
    const data = join(temporary, 'data')
    const args = (first: number) => [
      PROGRAM,
      'dev',
      '--nodes',
      '1',
      '--data',
      data,
      '--port',
      `${first}`,
    ]
    shell = spawn(process.execPath, args(port), { stdio: ['ignore', 'pipe', 'ignore'] })
    nodes = await nodesOf(shell)
    const file = join(data, 'node-1.properties')
    assert.match(readFileSync(join(data, '.gitignore'), 'utf8'), /^\/node-\*\.properties$/m)
    const before = readFileSync(file, 'utf8')
    const other = spawnSync(process.execPath, args(port + 1000), { encoding: 'utf8', env: {} })
    assert.match(other.stderr, /^odradek: the cluster in \S+ is already running/)
    assert.equal(other.status, 1)
    assert.equal(readFileSync(file, 'utf8'), before)
    shell.kill('SIGTERM')
    await once(shell, 'exit')
  })

  it('keeps its keys and passwords out of git in a folder that has a .gitignore', () => {
    const file = join(temporary, '.gitignore')
    writeFileSync(file, 'node_modules')
    const args = ['dev', '--secure', '--nodes', '1', '--data', temporary, '--port', String(port)]
    spawnSync(process.execPath, [PROGRAM, ...args, '--', process.execPath, '--version'])
    const lines = readFileSync(file, 'utf8').split('\n')
    for (const line of ['node_modules', '/security/', '/node-*.properties'])
      assert.ok(lines.includes(line), line)
    const isIgnored = (path: string) =>
      spawnSync('git', ['check-ignore', '-q', path], { cwd: temporary }).status === 0
    spawnSync('git', ['init', '-q'], { cwd: temporary })
    const paths = ['1/meta.properties', '.gitignore', '01-intro/index.md', '2027/notes.md']
    assert.deepEqual(paths.map(isIgnored), [true, false, false, false])
  })

  it('stops its nodes gracefully on Windows, where a signal would kill them', async () => {
    const args = ['--import', AS_WINDOWS, PROGRAM, 'dev', '--data', temporary, '--nodes', '2']
    const env = { ...process.env, NODE_OPTIONS: `--import ${AS_WINDOWS}` }
    const stdio = ['ignore', 'pipe', 'ignore'] as const
    shell = spawn(process.execPath, [...args, '--port', String(port)], { env, stdio: [...stdio] })
    nodes = await nodesOf(shell)
    shell.kill('SIGINT')
    assert.deepEqual(await once(shell, 'exit'), [0, null])
    assert.equal(nodes.some(exists), false)
  })

  it('names a lock file that is unreadable, or whose process may be unrelated', () => {
    const lock = join(temporary, '1', '.lock')
    const errorsOf = (...words: string[]) =>
      spawnSync(process.execPath, [PROGRAM, ...words], { encoding: 'utf8', timeout: 60_000 }).stderr
    const dev = ['dev', '--nodes', '1', '--data', temporary, '--port', String(port)]
    mkdirSync(lock, { recursive: true })
    assert.match(errorsOf(...dev), /\.lock: found a directory/)
    rmSync(lock, { recursive: true })
    writeFileSync(lock, JSON.stringify({ pid: process.pid, started: '', nonce: 'ab' }))
    const advice = new RegExp(`\\.lock names process ${process.pid};.* delete the file`)
    assert.match(errorsOf(...dev), advice)
    assert.match(errorsOf('start', join(temporary, 'node-1.properties')), advice)
  })

  it('exits with 0 when it is stopped after a node was killed', async () => {
    const args = [PROGRAM, 'dev', '--data', temporary, '--nodes', '2', '--port', String(port)]
    shell = spawn(process.execPath, args)
    let errors = ''
    shell.stderr!.on('data', (chunk: Buffer) => (errors += chunk))
    nodes = await nodesOf(shell)
    process.kill(nodes[1]!, 'SIGKILL')
    await until('the exit is reported', () => errors.includes('node 2 exited'))
    shell.kill('SIGINT')
    assert.deepEqual(await once(shell, 'exit'), [0, null])
  })

  it('reports in one line that it cannot create its directory or start a node', () => {
    const file = join(temporary, 'file')
    writeFileSync(file, '')
    const withoutNode = 'data:text/javascript,process.execPath+="-missing"'
    for (const [flags, words, message] of [
      [[], ['--ephemeral'], /temporary directory .*ENOTDIR.*--data/],
      [[], ['--data', file], /ENOTDIR/],
      [[], ['--data', join(file, 'below')], /ENOTDIR|found a file/],
      [['--import', withoutNode], ['--data', temporary], /cannot start node 1: .*ENOENT/],
    ] as const) {
      const args = [...flags, PROGRAM, 'dev', '--nodes', '1', '--port', String(port), ...words]
      const env = { ...process.env, TMPDIR: file }
      const { status, stderr } = spawnSync(process.execPath, args, { env, encoding: 'utf8' })
      assert.match(stderr, /^odradek: .*\n$/)
      assert.match(stderr, message)
      assert.equal(status, 1)
    }
  })

  it('reports a schema registry port that is in use', async () => {
    const other = createServer().listen(port + 2, '127.0.0.1')
    try {
      await once(other, 'listening')
      const args = [PROGRAM, 'dev', '--data', temporary, '--nodes', '1', '--port', String(port)]
      shell = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'ignore'] })
      let output = ''
      shell.stdout!.on('data', (chunk: Buffer) => {
        output += chunk
      })
      nodes = await nodesOf(shell)
      shell.kill('SIGTERM')
      await once(shell, 'close')
      assert.deepEqual(output.match(/^.*schema registry.*$/gm), [
        `  node 1 serves no schema registry, because port ${port + 2} is in use`,
      ])
    } finally {
      other.close()
    }
  })

  it('leaves no node behind when it is killed', async () => {
    const args = [PROGRAM, 'dev', '--ephemeral', '--nodes', '2', '--port', String(port)]
    const env = { ...process.env, TMPDIR: temporary }
    shell = spawn(process.execPath, args, { env, stdio: ['ignore', 'pipe', 'ignore'] })
    nodes = await nodesOf(shell)
    shell.kill('SIGKILL')
    await once(shell, 'exit')
    await allGone(nodes)
  })
})
