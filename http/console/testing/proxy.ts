/** Runs nginx or HAProxy in front of a node, with as few settings as each of them needs. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePort } from '../../../base/testing/free-ports.ts'
import { until } from '../../../base/testing/until.ts'

export type ProxyKind = 'nginx' | 'haproxy'

export interface RunningProxy {
  /** nginx serves the node under a sub-path. */
  readonly url: string
  stop(): Promise<void>
}

export const programOf = (kind: ProxyKind): string | undefined =>
  ['/usr/sbin', '/usr/local/sbin', '/opt/homebrew/bin']
    .map((folder) => join(folder, kind))
    .find((path) => existsSync(path))

const nginxConfig = (port: number, target: string) => `
  daemon off; master_process off; pid nginx.pid; events {}
  http {
    access_log off;
    client_body_temp_path body; proxy_temp_path proxy;
    fastcgi_temp_path other; uwsgi_temp_path other; scgi_temp_path other;
    server {
      listen 127.0.0.1:${port};
      large_client_header_buffers 4 64k;
      location /kafka/ { proxy_pass http://${target}/; }
    }
  }
`

const haproxyConfig = (port: number, target: string) => `
  global
    tune.bufsize 65536
  listen odradek
    mode http
    bind 127.0.0.1:${port}
    server node ${target}
`

export async function startProxy(kind: ProxyKind, nodeUrl: string): Promise<RunningProxy> {
  const port = await freePort()
  const folder = mkdtempSync(join(tmpdir(), 'odradek-proxy-'))
  const file = join(folder, 'proxy.conf')
  const isNginx = kind === 'nginx'
  writeFileSync(file, (isNginx ? nginxConfig : haproxyConfig)(port, new URL(nodeUrl).host))
  const args = isNginx ? ['-p', folder, '-e', 'error.log', '-c', file] : ['-f', file]
  const child = spawn(programOf(kind)!, args, { stdio: 'ignore' })
  const closed = once(child, 'close')
  const url = `http://127.0.0.1:${port}/${isNginx ? 'kafka/' : ''}`
  const responds = () =>
    fetch(`${url}livez`).then(
      ({ ok }) => ok,
      () => false,
    )
  await until(`${kind} responds`, responds)
  return {
    url,
    async stop() {
      child.kill('SIGKILL')
      await closed
      rmSync(folder, { recursive: true, force: true })
    },
  }
}

/** Forwards TCP connections, for a test that only needs to break them. */
export async function startRelay(nodeUrl: string): Promise<RunningProxy> {
  const sockets: Socket[] = []
  const server = createServer((client) => {
    const node = connect(Number(new URL(nodeUrl).port), '127.0.0.1')
    sockets.push(...[client, node].map((socket) => socket.on('error', () => {})))
    client.pipe(node).pipe(client)
  })
  await once(server.listen(await freePort(), '127.0.0.1'), 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
    async stop() {
      for (const socket of sockets) socket.destroy()
      await once(server.close(), 'close')
    },
  }
}
