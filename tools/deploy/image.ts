/** Builds the image from the committed sources, and runs one container. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePorts } from '../../base/testing/free-ports.ts'
import { until } from '../../base/testing/until.ts'
import { docker, tryDocker } from './engine.ts'
import type { Report } from './report.ts'
import { isOk, must, ROOT, run } from './tools.ts'

const READY_MS = 60_000
const USER_ID = '10001'

/** Exports the committed sources, without uncommitted changes. */
async function sourceTree(): Promise<{ path: string; revision: string }> {
  const path = mkdtempSync(join(tmpdir(), 'odradek-source-'))
  const archive = `${path}.tar`
  const { code, stdout } = await run('git', ['rev-parse', 'HEAD'])
  if (code === 0) await must('git', ['archive', '--output', archive, 'HEAD'])
  else {
    const without = ['node_modules', 'dist', '.odradek'].map((name) => `--exclude=./${name}`)
    await must('tar', [...without, '-cf', archive, '.'], { cwd: ROOT })
  }
  mkdirSync(path, { recursive: true })
  await must('tar', ['-C', path, '-xf', archive])
  rmSync(archive)
  return { path, revision: code === 0 ? stdout.trim() : 'unknown' }
}

export async function buildImage(image: string): Promise<string> {
  const base = process.env['BASE'] ?? 'node:26-bookworm-slim'
  const runtime = process.env['RUNTIME'] ?? base
  const { path, revision } = await sourceTree()
  try {
    const values = { BASE: base, RUNTIME: runtime, REVISION: revision }
    const flags = Object.entries(values).flatMap(([name, value]) => [
      '--build-arg',
      `${name}=${value}`,
    ])
    const file = ['-f', 'deploy/docker/Dockerfile', '-t', image]
    await docker(['build', '--network', 'host', ...file, ...flags, '.'], { cwd: path })
  } finally {
    rmSync(path, { recursive: true, force: true })
  }
  const format = ['--format', '{{.Size}}']
  const sizeMb = Math.round(Number(await docker(['inspect', ...format, image])) / 1e6)
  return `${sizeMb} MB`
}

/** Runs all single-container checks, and then removes the container. */
export async function checkContainer(report: Report, image: string, name: string): Promise<void> {
  const inside = (...command: string[]) => docker(['exec', name, ...command])
  const state = (field: string) =>
    docker(['inspect', '--format', `{{.State.${field}}}`, name]).then((text) => text.trim())
  try {
    await docker(['network', 'create', name])
    const isUp = await report.check('container: ready with a read-only root', async () => {
      const [port] = await freePorts(1)
      const hardened = ['--read-only', '--tmpfs', '/tmp', '--cap-drop', 'ALL']
      const more = ['--security-opt', 'no-new-privileges', '-p', `127.0.0.1:${port}:9644`]
      const startedMs = performance.now()
      await docker(['run', '-d', '--name', name, '--network', name, ...hardened, ...more, image])
      const url = `http://127.0.0.1:${port}/readyz`
      await until('ready', () => isOk(url), { timeoutMs: READY_MS })
      return `${((performance.now() - startedMs) / 1000).toFixed(1)} s from docker run to ready`
    })
    if (!isUp) return
    await report.check('container: non-root user; only data and /tmp are writable', async () => {
      const user = (await inside('id', '-u')).trim()
      if (user !== USER_ID) throw new Error(`the container runs as user ${user}`)
      const { code } = await tryDocker(['exec', name, 'sh', '-c', 'touch /opt/odradek/x'])
      if (code === 0) throw new Error('the program files are writable')
      return undefined
    })
    await report.check('container: the health check turns healthy', async () => {
      const isHealthy = async () => (await state('Health.Status')) === 'healthy'
      await until('healthy', isHealthy, { timeoutMs: READY_MS })
      return undefined
    })
    await report.check('container: a record survives SIGTERM and a restart', async () => {
      await inside('odradek', 'produce', 'checked', 'hello')
      await docker(['stop', '-t', '60', name])
      const code = await state('ExitCode')
      if (code !== '0') throw new Error(`exit code ${code} after SIGTERM`)
      await docker(['start', name])
      const read = ['odradek', 'consume', 'checked', '--from-beginning', '--exit']
      let text = ''
      const isRead = async () => {
        text = (await tryDocker(['exec', name, ...read])).stdout
        return text !== ''
      }
      await until('the record', isRead, { timeoutMs: READY_MS })
      if (text !== 'hello\n') throw new Error(`read ${JSON.stringify(text)}`)
      return 'exit code 0'
    })
  } finally {
    await tryDocker(['rm', '-f', '-v', name])
    await tryDocker(['network', 'rm', name])
  }
}
