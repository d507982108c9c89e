/** A Redis server on a free loopback port, which syncs each write to disk before it responds. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { freePort } from '../../base/testing/free-ports.ts'
import { until } from '../../base/testing/until.ts'
import { temporaryDirectory } from './processes.ts'
import { requireCommands, run } from './toolchains.ts'

export interface Redis extends AsyncDisposable {
  readonly address: { readonly host: string; readonly port: number }
}

export async function startRedis(): Promise<Redis> {
  requireCommands('redis-server', 'redis-cli')
  const address = { host: '127.0.0.1', port: await freePort() }
  const [host, port] = [address.host, `${address.port}`]
  const dir = temporaryDirectory('redis')
  const settings = { bind: host, port, dir, save: '', appendonly: 'yes', appendfsync: 'always' }
  const flags = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value])
  const server = spawn('redis-server', flags, { stdio: 'ignore' })
  const exited = once(server, 'exit')
  const kill = () => void server.kill('SIGKILL')
  process.on('exit', kill)
  const ping = () => run('redis-cli', ['-h', host, '-p', port, 'ping'])
  await until('Redis has started', async () => (await ping()).stdout.startsWith('PONG'))
  return {
    address,
    async [Symbol.asyncDispose]() {
      process.off('exit', kill)
      kill()
      await exited
      await rm(dir, { recursive: true, force: true })
    },
  }
}
