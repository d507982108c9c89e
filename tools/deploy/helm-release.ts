/** A release of the chart, named `odradek`, in a namespace of the lab's Kubernetes. */
import assert from 'node:assert/strict'
import { messageOf } from '../../base/errors.ts'
import { until } from '../../base/testing/until.ts'
import { CHART } from './chart.ts'
import { must, run } from './tools.ts'

const WAIT_MS = 300_000
/** The lab's only machine may have few cores. */
const SMALL = 'resources.requests.cpu=10m'
const DIAGNOSTICS = [
  'get pods',
  'logs deployment/odradek-operator --tail=40',
  'logs -l app.kubernetes.io/name=odradek --prefix --tail=20',
]

const wordsOf = (line: string) => line.trim().split(/ +/)

export class HelmRelease {
  readonly namespace: string

  constructor(namespace: string) {
    this.namespace = namespace
  }

  /** Creates the namespace for `work`, and deletes it afterwards. */
  static async use(namespace: string, work: (release: HelmRelease) => Promise<void>) {
    const release = new HelmRelease(namespace)
    await release.kubectl(`create namespace ${namespace}`)
    try {
      const labels = ['enforce', 'warn'].map(
        (one) => `pod-security.kubernetes.io/${one}=restricted`,
      )
      await release.kubectl(`label namespace ${namespace} ${labels.join(' ')}`)
      await work(release)
    } finally {
      await release.kubectl(`delete namespace ${namespace} --wait=false`)
    }
  }

  kubectl(line: string, input = ''): Promise<string> {
    return must('kubectl', ['-n', this.namespace, ...wordsOf(line)], { input })
  }

  /** A timeout of Helm names no cause, so its error includes the state of the release. */
  helm(line: string): Promise<string> {
    return must('helm', ['-n', this.namespace, ...wordsOf(line)]).catch(async (error: Error) => {
      for (const query of DIAGNOSTICS) {
        error.message += `\n${query}:\n${await this.kubectl(query).catch(messageOf)}`
      }
      throw error
    })
  }

  odradek(line: string, pod = 0): Promise<string> {
    return this.kubectl(`exec odradek-${pod} -- odradek ${line}`)
  }

  install(values: string): Promise<string> {
    return this.helm(`install odradek ${CHART} --wait --set ${SMALL},${values}`)
  }

  upgrade(values: string, flags = '--wait'): Promise<string> {
    return this.helm(`upgrade odradek ${CHART} --reuse-values --set ${values} ${flags}`)
  }

  /** Expects an upgrade to fail with this explanation, and to leave all pods running. */
  async expectRejected(values: string, explanation: RegExp): Promise<void> {
    const before = await this.podIds()
    const line = `-n ${this.namespace} upgrade odradek ${CHART} --reuse-values --set ${values}`
    const { code, stdout, stderr } = await run('helm', wordsOf(line))
    assert.notEqual(code, 0, `${values} was accepted`)
    assert.match(stdout + stderr, explanation)
    assert.deepEqual(await this.podIds(), before)
  }

  async expectKept(): Promise<void> {
    assert.equal(await this.odradek('consume kept --from-beginning --exit'), 'hello\n')
  }

  hostOf(pod: number): string {
    return `odradek-${pod}.odradek-nodes.${this.namespace}.svc`
  }

  /** The IDs of the nodes' pods that are not terminating, in the order of their names. */
  async podIds(): Promise<string[]> {
    const { items } = JSON.parse(
      await this.kubectl('get pods -l app.kubernetes.io/name=odradek -o json'),
    )
    return (items as { metadata: { uid: string; deletionTimestamp?: string } }[])
      .filter(({ metadata }) => metadata.deletionTimestamp === undefined)
      .map(({ metadata }) => metadata.uid)
  }

  async allReplaced(before: readonly string[]): Promise<void> {
    await this.until('all pods are replaced', async () => {
      const ids = await this.podIds()
      return ids.length === before.length && !ids.some((id) => before.includes(id))
    })
    await this.kubectl(
      'wait --for=condition=Ready pods -l app.kubernetes.io/name=odradek --timeout=300s',
    )
  }

  /** Waits until the operator's log matches. */
  operatorLogs(pattern: RegExp): Promise<void> {
    return this.until(`the operator logs ${pattern}`, async () =>
      pattern.test(await this.kubectl('logs deployment/odradek-operator').catch(() => '')),
    )
  }

  async until(what: string, holds: () => Promise<boolean>): Promise<void> {
    await until(what, holds, { timeoutMs: WAIT_MS, intervalMs: 1000 })
  }
}
