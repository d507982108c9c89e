/**
 * Runs the chart with ci/secure-values.yaml as local processes: the nodes, the hook and the test.
 * Each gets the command, environment and volumes of its pod. Only paths, hosts and ports change.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { KubernetesObject } from './kubernetes-types.ts'
import type { ScrapeLogin } from './prometheus.ts'
import type { Report } from './report.ts'
import { checkSecured, makeSecrets, PROGRAM } from './secured.ts'
import { eventually, freePorts, isOk, must } from './tools.ts'

const FORM = 'secured chart'
const PODS = [0, 1, 2]
const WAIT_MS = 90_000
const PORTS = { kafka: 9092, cluster: 9093, external: 9094, http: 9644 }
const PROBES = ['startupProbe', 'livenessProbe', 'readinessProbe'] as const
/** The Secrets, and below them the certificate hosts, as described in deploy/README.md. */
const SECRETS: Readonly<Record<string, readonly string[]>> = {
  'odradek-tls': ['ca.pem', 'node-1.pem', 'node-2.pem', 'node-3.pem'],
  'odradek-login': ['admin-password', 'metrics-password', 'client.properties'],
}
const HOSTS = /(\$HOSTNAME\.odradek-nodes|odradek)\.odradek\.svc|kafka-\d\.example\.com/g
const VOTER = /odradek-(\d)\.odradek-nodes\.odradek\.svc:9093/g

interface Container extends Record<(typeof PROBES)[number], { httpGet: { path: string } }> {
  readonly command: readonly string[]
  readonly env?: readonly { name: string; value: string }[]
  readonly volumeMounts?: readonly { name: string; mountPath: string }[]
  readonly lifecycle: { preStop: { exec: { command: readonly string[] } } }
}

interface Volume {
  readonly name: string
  readonly configMap?: { name: string }
  readonly secret?: { secretName: string; items?: readonly { key: string; path: string }[] }
}

interface Template {
  readonly spec: { containers: readonly [Container]; volumes?: readonly Volume[] }
}

interface Endpoint {
  readonly basicAuth: Record<keyof ScrapeLogin, { name: string; key: string }>
}

/** The chart's objects and the Secrets that they refer to. */
class Release {
  readonly directory: string
  readonly secrets: string
  readonly #objects: readonly KubernetesObject[]
  readonly #ports: readonly number[]

  constructor(directory: string, objects: readonly KubernetesObject[], ports: readonly number[]) {
    this.directory = directory
    this.secrets = join(directory, 'secrets')
    this.#objects = objects
    this.#ports = ports
  }

  object(kind: string, name: string): KubernetesObject {
    const found = this.#objects.find((one) => one.kind === kind && one.metadata.name === name)
    assert.ok(found, `there is no ${kind} ${name}`)
    return found
  }

  secret(name: string, key: string): string {
    if (SECRETS[name]?.includes(key)) return readFileSync(join(this.secrets, key), 'utf8')
    const value = this.object('Secret', name).data?.[key]
    assert.ok(value, `the Secret ${name} has no ${key}`)
    return atob(value)
  }

  /** Returns the local port that stands in for a port of pod `k`. */
  port(k: number, ofPod: number): number {
    return this.#ports[Object.values(PORTS).indexOf(ofPod) * PODS.length + k]!
  }

  scrapeLogin(): ScrapeLogin {
    const { spec = {} } = this.object('PodMonitor', 'odradek')
    const { username, password } = (spec['podMetricsEndpoints'] as [Endpoint])[0].basicAuth
    return {
      username: this.secret(username.name, username.key),
      password: this.secret(password.name, password.key),
    }
  }
}

class Pod {
  readonly container: Container
  log = ''
  readonly #release: Release
  readonly #number: number
  readonly #root: string
  readonly #environment: NodeJS.ProcessEnv
  #child: ChildProcess | undefined

  /** `number` is the pod's ordinal. A Job uses 0, so its requests go to the first node. */
  constructor(release: Release, owner: KubernetesObject, number = 0) {
    const { containers, volumes = [] } = (owner.spec!['template'] as Template).spec
    const name = `${owner.metadata.name}-${number}`
    this.container = containers[0]
    this.#release = release
    this.#number = number
    this.#root = join(release.directory, name)
    this.#environment = { HOSTNAME: name, PATH: `${release.directory}:${process.env['PATH']}` }
    for (const { name, value } of this.container.env ?? []) {
      this.#environment[name] = this.#local(value)
    }
    for (const { name, mountPath } of this.container.volumeMounts ?? []) {
      const folder = join(this.#root, mountPath)
      mkdirSync(folder, { recursive: true })
      const volume = volumes.find((one) => one.name === name) ?? { name }
      for (const [path, text] of this.#filesOf(volume)) writeFileSync(join(folder, path), text)
    }
  }

  /** Runs the command to completion. Throws if it fails. */
  run(command = this.container.command): Promise<string> {
    const [program, ...args] = command.map((word) => this.#local(word))
    return must(program!, args, { env: this.#environment, limitMs: WAIT_MS })
  }

  /** Starts the pod and waits until its probes pass. */
  async start(): Promise<void> {
    const [program, ...args] = this.container.command.map((word) => this.#local(word))
    const child = spawn(program!, args, { env: this.#environment })
    this.#child = child
    for (const output of [child.stdout, child.stderr]) {
      output.on('data', (chunk: Buffer) => {
        this.log += chunk
      })
    }
    const port = this.#release.port(this.#number, PORTS.http)
    for (const probe of PROBES) {
      await eventually(probe, WAIT_MS, () => {
        if (!this.#isRunning) throw new Error(`a node exited: ${this.log.slice(-500)}`)
        return isOk(`http://127.0.0.1:${port}${this.container[probe].httpGet.path}`)
      })
    }
  }

  async kill(): Promise<void> {
    if (this.#isRunning && this.#child?.kill('SIGKILL')) await once(this.#child, 'exit')
  }

  get #isRunning(): boolean {
    return this.#child?.exitCode === null && this.#child.signalCode === null
  }

  #filesOf({ configMap, secret }: Volume): [string, string][] {
    if (configMap !== undefined) {
      const { data = {} } = this.#release.object('ConfigMap', configMap.name)
      return Object.entries(data).map(([path, text]) => [path, this.#local(text)])
    }
    if (secret === undefined) return []
    const items = secret.items ?? SECRETS[secret.secretName]?.map((key) => ({ key, path: key }))
    assert.ok(items, `there is no Secret ${secret.secretName}`)
    return items.map(({ key, path }) => [path, this.#release.secret(secret.secretName, key)])
  }

  /** Replaces paths, hosts and ports with local ones. */
  #local(text: string): string {
    const release = this.#release
    return text
      .replaceAll(VOTER, (_all, k) => `127.0.0.1:${release.port(Number(k), PORTS.cluster)}`)
      .replaceAll(HOSTS, '127.0.0.1')
      .replaceAll('://:', '://127.0.0.1:')
      .replaceAll(
        /(?<=:)(909[234]|9644)\b/g,
        (port) => `${release.port(this.#number, Number(port))}`,
      )
      .replaceAll(/\/(etc|var\/lib)\/odradek/g, (path) => join(this.#root, path))
  }
}

/** `clusterId` is the ID in the values file. All processes are stopped before this returns. */
export async function checkSecuredChart(
  report: Report,
  objects: readonly KubernetesObject[],
  { directory, clusterId }: { directory: string; clusterId: string },
): Promise<void> {
  const ports = await freePorts(PODS.length * Object.keys(PORTS).length)
  const release = new Release(directory, objects, ports)
  const { secrets } = release
  const pods: Pod[] = []
  const runJob = async (name: string): Promise<undefined> => {
    await new Pod(release, release.object('Job', name)).run()
  }
  try {
    const isUp = await report.check(`${FORM}: three pods pass their probes`, async () => {
      mkdirSync(secrets, { recursive: true, mode: 0o700 })
      writeFileSync(join(secrets, 'cluster-id'), clusterId)
      await makeSecrets(secrets, Array(PODS.length).fill('127.0.0.1'))
      const program = `#!/bin/sh\nexec "${process.execPath}" "${PROGRAM}" "$@"\n`
      writeFileSync(join(directory, 'odradek'), program, { mode: 0o755 })
      pods.push(...PODS.map((k) => new Pod(release, release.object('StatefulSet', 'odradek'), k)))
      await Promise.all(pods.map((pod) => pod.start()))
      return undefined
    })
    const [first] = pods
    if (!isUp || first === undefined) return
    await report.check(`${FORM}: the hook creates the metrics user`, () =>
      runJob('odradek-metrics-user'),
    )
    await report.check(`${FORM}: the hook runs again on upgrade`, () =>
      runJob('odradek-metrics-user'),
    )
    await report.check(`${FORM}: the Job of helm test`, () => runJob('odradek-test'))
    await report.check(`${FORM}: commands in a pod are authenticated`, async () => {
      const health = 'odradek cluster health --exit-when-healthy -b odradek.odradek.svc:9092'
      await first.run(health.split(' '))
      return undefined
    })
    await checkSecured(report, FORM, {
      secrets,
      bootstraps: [PORTS.kafka, PORTS.external].map((port) => `127.0.0.1:${release.port(0, port)}`),
      httpPorts: PODS.map((k) => release.port(k, PORTS.http)),
      clusterPort: release.port(0, PORTS.cluster),
      scrapeLogin: () => release.scrapeLogin(),
      runNode: (args) => must(process.execPath, args),
      drain: () => first.run(first.container.lifecycle.preStop.exec.command),
      publicText: async () => pods.map(({ log }) => log).join(''),
    })
  } finally {
    await Promise.all(pods.map((pod) => pod.kill()))
  }
}
