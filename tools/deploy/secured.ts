/**
 * Checks shared by all secure deployments: the client, inter-node and HTTP ports accept valid
 * credentials and reject connections without them.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { checkServerIdentity } from 'node:tls'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { EXIT } from '../../cli/client/session.ts'
import { httpRequest } from '../../libraries/schemas/http-transport.ts'
import { Prometheus, type ScrapeLogin } from './prometheus.ts'
import type { Report } from './report.ts'
import { must, run } from './tools.ts'

const WAIT_MS = 60_000
/** Prints how a local port responds to a TLS connection without a client certificate. */
const WITHOUT_CERTIFICATE = `
const say = (text) => { console.log(text); process.exit() }
const port = Number(process.argv[1])
require('node:tls')
  .connect({ host: '127.0.0.1', port, rejectUnauthorized: false, ALPNProtocols: ['h2'] })
  .on('error', (error) => say(error.code))
  .on('data', () => say('it answers'))
  .setTimeout(10000, () => say('it stays open'))`

export interface SecuredCluster {
  /** The directory that `makeSecrets` wrote. */
  readonly secrets: string
  /** One address for each listener that is reachable from this machine. */
  readonly bootstraps: readonly string[]
  readonly httpPorts: readonly number[]
  /** The inter-node port of the first node. */
  readonly clusterPort: number
  /** A host that the certificates of the nodes name, in the order of `httpPorts`. */
  readonly httpHosts: readonly string[]
  /** Runs Node.js in the first node's environment, and returns its output. */
  runNode(args: readonly string[]): Promise<string>
  /** Runs `odradek node drain` for the first node. */
  drain(): Promise<string>
  /** Returns the node logs and any other text that must not contain a password. */
  publicText(): Promise<string>
}

/** Runs `cluster init`. `hosts[k]` has the comma-separated host names of node k + 1. */
export async function makeSecrets(directory: string, hosts: readonly string[]): Promise<void> {
  const nodes = hosts.map((names, k) => `${k + 1}=${names}`)
  await must(process.execPath, [PROGRAM, 'cluster', 'init', '--dir', directory, ...nodes])
}

/** Runs the checks. The first node is left drained. */
export async function checkSecured(
  report: Report,
  form: string,
  cluster: SecuredCluster,
): Promise<void> {
  const checks = {
    'an authenticated client produces and consumes': writesAndReads,
    'clients without TLS, valid credentials or ACLs are rejected': rejectsClients,
    'the inter-node port requires a certificate': asksForCertificate,
    'HTTP requires authentication, except for health probes': guardsPages,
    'Prometheus scrapes each node': isScraped,
    'a node is drained': drains,
    'no password appears in logs or readable settings': hidesPasswords,
  }
  for (const [title, check] of Object.entries(checks)) {
    await report.check(`${form}: ${title}`, () => check(cluster))
  }
}

const secretOf = ({ secrets }: SecuredCluster, name: string) =>
  readFileSync(join(secrets, name), 'utf8')

async function writesAndReads({ secrets, bootstraps }: SecuredCluster): Promise<undefined> {
  for (const [k, bootstrap] of bootstraps.entries()) {
    const access = ['-b', bootstrap, '--command-config', join(secrets, 'client.properties')]
    const odradek = (...args: string[]) => must(process.execPath, [PROGRAM, ...args, ...access])
    await odradek('produce', `secured-${k}`, 'hello')
    assert.equal(await odradek('consume', `secured-${k}`, '--from-beginning', '--exit'), 'hello\n')
  }
}

async function rejectsClients(cluster: SecuredCluster): Promise<undefined> {
  const admin = secretOf(cluster, 'client.properties')
  const loginOf = (user: string, password: string) =>
    admin.replace(/username=.*/, `username="${user}" password="${password}";`)
  const clients = [
    ['TLS', '', EXIT.unreachable, /requires TLS/],
    ['a login', admin.replace('=SASL_SSL', '=SSL'), EXIT.unreachable, /requires .*SASL/],
    ['the password', loginOf('admin', 'wrong'), EXIT.denied, /invalid credentials/],
    [
      'a right',
      loginOf('metrics', secretOf(cluster, 'metrics-password')),
      EXIT.denied,
      /AUTHORIZATION_FAILED/,
    ],
  ] as const
  const file = join(cluster.secrets, 'refused.properties')
  for (const [k, bootstrap] of cluster.bootstraps.entries()) {
    for (const [lack, settings, exitCode, reason] of clients) {
      writeFileSync(file, settings)
      const access = ['-b', bootstrap, '--command-config', file]
      // A client that is disconnected retries until its timeout.
      if (exitCode === EXIT.unreachable) access.push('--timeout', '5000')
      const args = [PROGRAM, 'produce', `secured-${k}`, 'refused', ...access]
      const { code, stderr } = await run(process.execPath, args)
      if (code !== exitCode || !reason.test(stderr)) {
        throw new Error(`a client without ${lack} exited with ${code}: ${stderr}`)
      }
    }
  }
}

async function asksForCertificate(cluster: SecuredCluster): Promise<undefined> {
  const answer = await cluster.runNode(['-e', WITHOUT_CERTIFICATE, String(cluster.clusterPort)])
  assert.match(answer, /CERTIFICATE_REQUIRED/)
}

const scrapeLogin = (cluster: SecuredCluster): ScrapeLogin => ({
  username: 'metrics',
  password: secretOf(cluster, 'metrics-password'),
  caFile: join(cluster.secrets, 'ca.pem'),
  hosts: cluster.httpHosts,
})

async function guardsPages(cluster: SecuredCluster): Promise<undefined> {
  const { username, password } = scrapeLogin(cluster)
  const ca = secretOf(cluster, 'ca.pem')
  for (const [k, port] of cluster.httpPorts.entries()) {
    const statusOf = async (path: string, auth?: string) => {
      const response = await httpRequest(new URL(`https://127.0.0.1:${port}${path}`), {
        ca,
        auth,
        checkServerIdentity: (_, certificate) =>
          checkServerIdentity(cluster.httpHosts[k]!, certificate),
        agent: false,
        signal: AbortSignal.timeout(WAIT_MS),
      })
      return response.resume().statusCode
    }
    const statuses = {
      health: await statusOf('/livez'),
      noLogin: await statusOf('/metrics'),
      wrongLogin: await statusOf('/metrics', `${username}:wrong`),
      login: await statusOf('/metrics', `${username}:${password}`),
    }
    assert.deepEqual(statuses, { health: 200, noLogin: 401, wrongLogin: 401, login: 200 })
  }
}

async function isScraped(cluster: SecuredCluster): Promise<undefined> {
  const prometheus = await Prometheus.start(cluster.httpPorts, scrapeLogin(cluster))
  try {
    // Scrapes time out after one second, so on a busy machine they may not all succeed at once.
    const scraped = 'sum(max_over_time(up[5m]))'
    const areScraped = async () => (await prometheus.number(scraped)) === cluster.httpPorts.length
    await until('each node was scraped', areScraped, { timeoutMs: WAIT_MS })
  } finally {
    await prometheus.close()
  }
}

/** The drain command succeeds only if the node no longer leads any partition. */
async function drains(cluster: SecuredCluster): Promise<undefined> {
  await cluster.drain()
}

async function hidesPasswords(cluster: SecuredCluster): Promise<undefined> {
  const text = await cluster.publicText()
  assert.ok(
    text.includes('audit.access_denied'),
    'the searched text does not include the audit log',
  )
  for (const name of ['admin-password', 'metrics-password']) {
    assert.ok(!text.includes(secretOf(cluster, name)), `${name} is exposed`)
  }
}
