/**
 * Runs the Compose deployment and tests internal and external clients, a killed node and a rolling
 * restart.
 */
import { join } from 'node:path'
import { freePorts } from '../../base/testing/free-ports.ts'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { docker, tryDocker } from './engine.ts'
import { inTemporary } from './files.ts'
import { type Report, Skip } from './report.ts'
import { rollingRestart } from './rolling.ts'
import { checkSecured, makeSecrets } from './secured.ts'
import { find, isOk, must, ROOT } from './tools.ts'
import { checkWatched } from './watch.ts'

const FILE = 'deploy/compose/compose.yaml'
const SECURE_FILE = 'deploy/compose/secure.yaml'
const NODES = ['node1', 'node2', 'node3'] as const
const READY_MS = 90_000
const HEALTHY_MS = 120_000

class Compose {
  readonly #command: readonly string[]
  readonly #environment: NodeJS.ProcessEnv
  readonly kafkaPorts: readonly number[]
  readonly httpPorts: readonly number[]

  private constructor(command: readonly string[], variables: NodeJS.ProcessEnv, ports: number[]) {
    this.#command = command
    this.kafkaPorts = ports.slice(0, 3)
    this.httpPorts = ports.slice(3)
    const environment: NodeJS.ProcessEnv = { ...variables }
    for (const k of [0, 1, 2]) {
      environment[`KAFKA_PORT_${k + 1}`] = String(this.kafkaPorts[k])
      environment[`HTTP_PORT_${k + 1}`] = String(this.httpPorts[k])
    }
    this.#environment = environment
  }

  /** Passing `secrets` selects the secure variant. Throws Skip if Compose is not installed. */
  static async open(image: string, project: string, secrets?: string): Promise<Compose> {
    const hasPlugin = (await tryDocker(['compose', 'version'])).code === 0
    if (!hasPlugin && find('docker-compose') === undefined) {
      throw new Skip('neither docker compose nor docker-compose is installed')
    }
    const command = hasPlugin ? ['docker', 'compose'] : ['docker-compose']
    const all = [...command, '-p', project, '-f', join(ROOT, FILE)]
    if (secrets !== undefined) all.push('-f', join(ROOT, SECURE_FILE))
    return new Compose(all, { ODRADEK_IMAGE: image, SECRETS: secrets }, await freePorts(6))
  }

  do(...args: string[]): Promise<string> {
    const [command, ...rest] = this.#command
    return must(command!, [...rest, ...args], { env: this.#environment })
  }

  async inside(node: string, args: readonly string[], input = ''): Promise<string> {
    const id = (await this.do('ps', '-q', node)).trim()
    return docker(['exec', '-i', id, 'odradek', ...args], { input })
  }

  /** Waits until `docker inspect` with this format prints `wanted` for the service's container. */
  async reaches(service: string, { format, wanted }: { format: string; wanted: string }) {
    const id = (await this.do('ps', '-a', '-q', service)).trim()
    const isWanted = async () => {
      const state = await docker(['inspect', '--format', format, id])
      return state.trim() === wanted
    }
    await until(`${service} is ${wanted}`, isWanted, { timeoutMs: READY_MS })
  }

  async ready(k: number): Promise<void> {
    const url = `http://127.0.0.1:${this.httpPorts[k]}/readyz`
    await until(`node ${k + 1} ready`, () => isOk(url), { timeoutMs: READY_MS })
  }

  /** Waits with the CLI, as an operator would, until the cluster is healthy. */
  async healthy(askedOf = 'node1'): Promise<void> {
    const bootstrap = NODES.map((node) => `${node}:29092`).join(',')
    const args = ['cluster', 'health', '--exit-when-healthy', '-b', bootstrap]
    const id = (await this.do('ps', '-q', askedOf)).trim()
    await docker(['exec', id, 'odradek', ...args], { limitMs: HEALTHY_MS })
  }

  get bootstrap(): string {
    return this.kafkaPorts.map((port) => `127.0.0.1:${port}`).join(',')
  }
}

/** Runs the checks under the Compose project `name`, and then removes the project. */
export async function checkCompose(report: Report, image: string, name: string): Promise<void> {
  let compose: Compose | undefined
  const title = 'compose: three nodes are ready'
  try {
    const isUp = await report.check(title, async () => {
      compose = await Compose.open(image, name)
      const startedMs = performance.now()
      // Prometheus and Grafana need images of their own.
      await compose.do('up', '-d', '--no-build', ...NODES)
      await Promise.all([0, 1, 2].map((k) => compose!.ready(k)))
      return `${((performance.now() - startedMs) / 1000).toFixed(1)} s from up to ready`
    })
    if (!isUp || compose === undefined) return
    const cluster: Compose = compose
    await report.check('compose: internal and external listeners', () => bothListeners(cluster))
    await report.check('compose: kcat on the host', () => kcat(cluster))
    await report.check('compose: the demo', () => demo(cluster))
    await report.check('compose: continuous verification', () => verify(cluster))
    await checkWatched(report, 'compose', {
      bootstrap: cluster.bootstrap,
      httpPorts: cluster.httpPorts,
      async kill() {
        await cluster.do('kill', '-s', 'SIGKILL', 'node3')
      },
      async restart() {
        await cluster.do('up', '-d', '--no-build', 'node3')
      },
    })
    await report.check('compose: a killed container restarts', () => killOne(cluster))
    await report.check('compose: rolling restart under load', async () => {
      const summary = await rollingRestart(cluster.bootstrap, async (k) => {
        const node = NODES[k]!
        await cluster.do('stop', '-t', '90', node)
        await cluster.do('up', '-d', '--no-build', node)
        await cluster.ready(k)
      })
      await cluster.healthy()
      return summary
    })
  } finally {
    const last = compose as Compose | undefined
    if (last !== undefined) {
      await report.check('compose: teardown', async () => {
        await last.do('down', '-v', '--remove-orphans', '-t', '60')
        const filter = `label=com.docker.compose.project=${name}`
        const left = await docker(['ps', '-aq', '--filter', filter])
        if (left.trim() !== '') throw new Error('some containers were not removed')
        return undefined
      })
    }
  }
}

/** Checks the secure variant, which adds secure.yaml. */
export function checkSecuredCompose(report: Report, image: string, name: string): Promise<void> {
  const form = 'secured compose'
  return inTemporary(async (secrets) => {
    let compose: Compose | undefined
    const isUp = await report.check(`${form}: three nodes are healthy`, async () => {
      await makeSecrets(
        secrets,
        NODES.map((node) => `${node},localhost`),
      )
      compose = await Compose.open(image, `${name}-secured`, secrets)
      await compose.do('up', '-d', '--no-build', ...NODES)
      for (const node of NODES) {
        await compose.reaches(node, { format: '{{.State.Health.Status}}', wanted: 'healthy' })
      }
      return undefined
    })
    if (compose === undefined) return
    const cluster: Compose = compose
    if (isUp) {
      await report.check(`${form}: the demo, on the internal listener`, () => demo(cluster))
      await report.check(`${form}: continuous verification`, () => verify(cluster))
      await checkSecured(report, form, {
        secrets,
        bootstraps: [`localhost:${cluster.kafkaPorts[0]}`],
        httpPorts: cluster.httpPorts,
        clusterPort: 9093,
        httpHosts: NODES,
        runNode: (args) => cluster.do('exec', '-T', 'node1', 'node', ...args),
        drain: () => cluster.inside('node1', ['node', 'drain']),
        publicText: () => cluster.do('logs'),
      })
    }
    await report.check(`${form}: taken down`, async () => {
      await cluster.do('down', '-v', '--remove-orphans', '-t', '60')
      return undefined
    })
  })
}

async function bothListeners(compose: Compose): Promise<undefined> {
  const cli = PROGRAM
  const outside = (args: string[], input = '') =>
    must(process.execPath, [cli, ...args, '-b', `localhost:${compose.kafkaPorts[0]}`], { input })
  const inside = (args: string[], input = '') =>
    compose.inside('node2', [...args, '-b', 'node3:29092'], input)
  const read = ['consume', 'check-listeners', '--from-beginning', '--exit']
  await outside(['produce', 'check-listeners'], 'from outside\n')
  await inside(['produce', 'check-listeners'], 'from inside\n')
  for (const [where, text] of [
    ['outside', await outside(read)],
    ['inside', await inside(read)],
  ] as const) {
    const lines = text.trim().split('\n').sort().join(', ')
    if (lines !== 'from inside, from outside') throw new Error(`${where}, ${lines} was read`)
  }
}

async function kcat(compose: Compose): Promise<string> {
  const command = find('kcat') ?? find('kafkacat')
  if (command === undefined) throw new Skip('kcat is not installed')
  const shared = ['-b', compose.bootstrap, '-t', 'check-kcat', '-q']
  await must(command, ['-P', ...shared, '-X', 'enable.idempotence=true'], { input: 'by kcat\n' })
  const text = await must(command, ['-C', ...shared, '-o', 'beginning', '-e'])
  if (text !== 'by kcat\n') {
    throw new Error(`expected kcat to consume "by kcat", but got ${JSON.stringify(text)}`)
  }
  return 'idempotent produce, consume'
}

/** Runs the demo profile until its consumer has read a record from its producer. */
async function demo(compose: Compose): Promise<undefined> {
  const names = ['demo-producer', 'demo-consumer']
  await compose.do('--profile', 'demo', 'up', '-d', '--no-build', ...names)
  try {
    const hasRead = async () => {
      const text = await compose.do('--profile', 'demo', 'logs', 'demo-consumer')
      return /order \d+/.test(text)
    }
    await until('the consumer has read an order', hasRead, { timeoutMs: READY_MS })
  } finally {
    await compose.do('--profile', 'demo', 'rm', '-s', '-f', ...names)
  }
}

async function killOne(compose: Compose): Promise<string> {
  await compose.do('kill', '-s', 'SIGKILL', 'node3')
  await compose.inside('node1', ['produce', 'check-listeners', 'one away', '-b', 'node1:29092'])
  const startedMs = performance.now()
  await compose.do('up', '-d', '--no-build', 'node3')
  await compose.ready(2)
  await compose.healthy()
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1)
  return `healthy ${seconds} s after its start; acks=all worked without it`
}

/** Scrapes the service from another container, as Prometheus does. */
async function verify(compose: Compose): Promise<undefined> {
  const scrape =
    "fetch('http://verify:9645/metrics').then((r) => r.text(), String).then(console.log)"
  await compose.do('--profile', 'verify', 'up', '-d', '--no-build', 'verify')
  try {
    const areVerified = async () => {
      const text = await compose.do('exec', '-T', 'node1', 'node', '-e', scrape)
      return text.match(/^odradek_verify_success.* 1$/gm)?.length === 5 * NODES.length
    }
    await until('all five steps succeed on every node', areVerified, { timeoutMs: READY_MS })
  } finally {
    await compose.do('--profile', 'verify', 'rm', '-s', '-f', 'verify')
  }
}
