/** Runs SeaweedFS as a real S3 server on loopback, and a proxy that adds faults and TLS to it. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import { delimiter, join } from 'node:path'
import { ObjectStoreError } from '../../base/object-store.ts'
import { S3Store } from '../../base/real/s3-store.ts'
import { freePorts } from '../../base/testing/free-ports.ts'
import { until } from '../../base/testing/until.ts'
import { sleep, temporaryDirectory } from './processes.ts'

export const ACCESS_KEY_ID = 'ODRADEKTESTKEY'
export const SECRET_ACCESS_KEY = 'odradek-test-secret'
export const NO_WEED = 'SeaweedFS is not installed; run .ci/tools, or set WEED to its program'
const BUCKET = 'logs'
/** Where .ci/tools installs it. */
const INSTALLED = '/var/tmp/odradek-weed/bin'
const PORT_FLAGS = ['master', 'volume', 'filer', 's3'].flatMap((part) => [
  `-${part}.port`,
  `-${part}.port.grpc`,
])

export function findWeed(): string | undefined {
  const directories = [...(process.env['PATH'] ?? '').split(delimiter), INSTALLED]
  return process.env['WEED'] ?? directories.map((one) => join(one, 'weed')).find(existsSync)
}

/** The settings of a node that uses the bucket at `endpoint`, without credentials. */
export const storeSettings = (endpoint: string): Record<string, string> => ({
  'remote.log.storage.system.enable': 'true',
  'rsm.config.storage.s3.bucket.name': BUCKET,
  'rsm.config.storage.s3.endpoint.url': endpoint,
  'log.retention.check.interval.ms': '1000',
})

export const CREDENTIAL_VARIABLES = {
  AWS_ACCESS_KEY_ID: ACCESS_KEY_ID,
  AWS_SECRET_ACCESS_KEY: SECRET_ACCESS_KEY,
}

export class S3Server {
  readonly port: number
  readonly endpoint: string
  /** A client of the bucket. */
  readonly store: S3Store
  readonly #directory: string
  readonly #ports: readonly number[]
  #child: ChildProcess | undefined
  readonly #killAtExit = () => this.#child?.kill('SIGKILL')

  private constructor(ports: readonly number[], directory: string) {
    this.#directory = directory
    this.#ports = ports
    this.port = ports[PORT_FLAGS.indexOf('-s3.port')]!
    this.endpoint = `http://127.0.0.1:${this.port}`
    const place = { bucket: BUCKET, region: undefined, endpoint: this.endpoint, isPathStyle: true }
    const keys = { accessKeyId: undefined, secretAccessKey: undefined, credentialsFile: undefined }
    this.store = new S3Store({ kind: 's3', ...place, ...keys }, CREDENTIAL_VARIABLES)
    process.on('exit', this.#killAtExit)
  }

  /** The server keeps its data in `directory`, which `remove` deletes. */
  static async start(directory = temporaryDirectory('weed')): Promise<S3Server> {
    const server = new S3Server(await freePorts(PORT_FLAGS.length), directory)
    await server.launch()
    return server
  }

  /** Resolves when the server accepts writes. SeaweedFS creates the bucket at the first one. */
  async launch(): Promise<void> {
    const flags = [
      'server',
      `-dir=${this.#directory}`,
      '-ip=127.0.0.1',
      '-master.telemetry=false',
      '-s3',
      '-s3.port.iceberg=0',
      '-master.volumeSizeLimitMB=512',
      '-volume.max=40',
      ...PORT_FLAGS.map((flag, at) => `${flag}=${this.#ports[at]}`),
    ]
    const env = { ...process.env, ...CREDENTIAL_VARIABLES }
    this.#child = spawn(findWeed()!, flags, { stdio: 'ignore', env, cwd: this.#directory })
    await until('SeaweedFS accepts writes', () =>
      this.store.put('ready', Buffer.alloc(64 * 1024)).then(
        () => true,
        (error: unknown) => (error instanceof ObjectStoreError ? false : Promise.reject(error)),
      ),
    )
  }

  async kill(): Promise<void> {
    const child = this.#child
    this.#child = undefined
    if (child?.kill('SIGKILL')) await once(child, 'exit')
  }

  async keys(): Promise<string[]> {
    const keys: string[] = []
    for (let token: string | undefined; ;) {
      const page = await this.store.list('', token)
      keys.push(...page.keys)
      token = page.next
      if (token === undefined) return keys
    }
  }

  async remove(): Promise<void> {
    process.off('exit', this.#killAtExit)
    this.store.close()
    await this.kill()
    rmSync(this.#directory, { recursive: true, force: true })
  }
}

export class S3Proxy {
  readonly endpoint: string
  /** The file with the proxy's self-signed certificate, if it uses TLS. */
  readonly certificateFile: string
  delayMs = 0
  /** A request that arrives while this is set never gets a response. */
  isHung = false
  /**
   * Every Nth request gets status 503 or loses its connection. 0 means none. Concurrent requests
   * could make all retries of one request fail by chance, so none fails three times in a row.
   */
  failEvery = 0
  /** A request gets status 503 if this returns true for its path. */
  throttles: ((path: string) => boolean) | undefined
  #count = 0
  /** The number of consecutive failures of each request. */
  readonly #failures = new Map<string, number>()
  readonly #directory = temporaryDirectory('s3-proxy')
  readonly #server: http.Server
  readonly #agent = new http.Agent({ keepAlive: true })
  readonly #target: S3Server

  private constructor(target: S3Server, port: number, scheme: 'http' | 'https') {
    this.#target = target
    this.endpoint = `${scheme}://127.0.0.1:${port}`
    this.certificateFile = join(this.#directory, 'cert.pem')
    const handle: http.RequestListener = (...exchange) => void this.#forward(...exchange)
    this.#server =
      scheme === 'http' ? http.createServer(handle) : https.createServer(this.#identity(), handle)
  }

  static async start(target: S3Server, scheme: 'http' | 'https' = 'http'): Promise<S3Proxy> {
    const [port] = await freePorts(1)
    const proxy = new S3Proxy(target, port!, scheme)
    await once(proxy.#server.listen(port, '127.0.0.1'), 'listening')
    return proxy
  }

  async close(): Promise<void> {
    this.#agent.destroy()
    this.#server.closeAllConnections()
    await once(this.#server.close(), 'close')
    rmSync(this.#directory, { recursive: true })
  }

  #identity(): { key: Buffer; cert: Buffer } {
    const command =
      'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=store ' +
      '-addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem'
    execFileSync('openssl', command.split(' '), { cwd: this.#directory, stdio: 'ignore' })
    const key = readFileSync(join(this.#directory, 'key.pem'))
    return { key, cert: readFileSync(this.certificateFile) }
  }

  #failureOf({ method, url, headers }: http.IncomingMessage): 'busy' | 'lost' | undefined {
    if (this.throttles?.(url!)) return 'busy'
    if (this.failEvery === 0) return undefined
    const key = `${method} ${url} ${headers.range}`
    const failures = this.#failures.get(key) ?? 0
    if (++this.#count % this.failEvery !== 0 || failures === 2) {
      this.#failures.delete(key)
      return undefined
    }
    this.#failures.set(key, failures + 1)
    return this.#count % (2 * this.failEvery) === 0 ? 'busy' : 'lost'
  }

  async #forward(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    if (this.isHung) return
    const failure = this.#failureOf(request)
    if (this.delayMs > 0) await sleep(this.delayMs)
    if (failure === 'busy')
      return void response.writeHead(503).end('<Error><Code>SlowDown</Code></Error>')
    const { method, url: path, headers } = request
    const target = { host: '127.0.0.1', port: this.#target.port, agent: this.#agent }
    const forwarded = http.request({ ...target, method, path, headers }, (reply) => {
      reply.on('error', () => response.destroy())
      // The request has taken effect, and only its response is lost.
      if (failure === 'lost') reply.resume().on('end', () => response.destroy())
      else reply.pipe(response.writeHead(reply.statusCode!, reply.headers))
    })
    request.on('error', () => forwarded.destroy())
    request.pipe(forwarded.on('error', () => response.destroy()))
  }
}
