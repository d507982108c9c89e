/**
 * Runs the chart with real pods, in namespaces that admit only restricted pods. This process runs
 * on the host of the lab's Kubernetes, and resolves the cluster's names.
 */
import assert from 'node:assert/strict'
import { copyFileSync, existsSync, mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { CHART, PLAIN } from './chart.ts'
import { inTemporary } from './files.ts'
import { HelmRelease } from './helm-release.ts'
import { checkSecondDay } from './kubernetes-changes.ts'
import type { Report } from './report.ts'
import { checkSecured, makeSecrets } from './secured.ts'
import { LAB, must, run, withForwardedPorts } from './tools.ts'

const OPERATOR = 'github.com/prometheus-operator/prometheus-operator@v0.84.0'
/** Where the lab's hosts find the files of `fetchMonitoringTypes`. */
const MONITORING_TYPES = '/opt/images/monitoring'
const UNWATCHED = '--set monitoring.podMonitor=false,monitoring.prometheusRule=false'

/** Downloads the Prometheus operator's resource definitions for the lab, if Go is installed. */
export async function fetchMonitoringTypes(): Promise<void> {
  const { code, stdout } = await run('go', ['mod', 'download', '-json', OPERATOR], { cwd: '/' })
  if (code !== 0) return
  const from = join(JSON.parse(stdout).Dir, 'example/prometheus-operator-crd')
  mkdirSync(join(LAB, 'images/monitoring'), { recursive: true })
  for (const kind of ['podmonitors', 'prometheusrules']) {
    const name = `monitoring.coreos.com_${kind}.yaml`
    copyFileSync(join(from, name), join(LAB, 'images/monitoring', name))
  }
}

export async function checkKubernetes(report: Report): Promise<void> {
  await HelmRelease.use('odradek', async (release) => {
    await checkValues(report, release)
    await report.check('kubernetes: the plain manifests run and restart', () => plain(release))
  })
  await checkSecondDay(report)
  await inTemporary((secrets) =>
    HelmRelease.use('secure', (release) => checkSecure(report, release, secrets)),
  )
}

async function checkValues(report: Report, release: HelmRelease): Promise<void> {
  const hasTypes = existsSync(MONITORING_TYPES)
  if (hasTypes) {
    await release.kubectl(`apply --server-side -f ${MONITORING_TYPES}`)
    await release.kubectl('wait --for=condition=Established crd --all')
  } else report.skip("kubernetes: the Prometheus operator's objects", 'Go is not installed')
  const apply = (text: string) =>
    release.kubectl('apply --dry-run=server --validate=strict --warnings-as-errors -f -', text)
  for (const values of readdirSync(join(CHART, 'ci')).sort()) {
    await report.check(`kubernetes: the server accepts ${values}`, async () => {
      const flags = `-f ${join(CHART, 'ci', values)} ${hasTypes ? '' : UNWATCHED}`
      const text = await release.helm(`template odradek ${CHART} ${flags}`)
      await apply(text)
      await assert.rejects(apply(text.replace('replicas:', 'replica:')))
      await assert.rejects(apply(text.replace('runAsNonRoot: true', 'runAsNonRoot: false')))
      return undefined
    })
  }
}

async function createSecret(release: HelmRelease, secrets: string): Promise<void> {
  const service = `odradek.${release.namespace}.svc`
  await makeSecrets(
    secrets,
    [0, 1, 2].map((k) => `${release.hostOf(k)},${service}`),
  )
  await release.kubectl(`create secret generic odradek-secrets --from-file=${secrets}/kubernetes`)
}

/** Checks with the API server that the operator can touch no other pod or claim. */
async function limitsOperator(release: HelmRelease): Promise<undefined> {
  const user = `--as=system:serviceaccount:${release.namespace}:odradek-operator`
  const can = (action: string) =>
    release.kubectl(`auth can-i ${action} ${user}`).then(
      () => true,
      () => false,
    )
  for (const action of ['delete pod/odradek-0', 'patch pvc/data-odradek-2'])
    assert.ok(await can(action), action)
  for (const action of [
    'list pods',
    'delete pod/other-0',
    'create pod/other-0 --subresource=eviction',
    'list pvc',
    'patch pvc/data-other-0',
  ]) {
    assert.ok(!(await can(action)), action)
  }
}

async function plain(release: HelmRelease): Promise<undefined> {
  await inTemporary((secrets) => createSecret(release, secrets))
  await release.kubectl(`apply -f ${PLAIN}`)
  await release.kubectl('rollout status deployment/odradek-operator --timeout=300s')
  await release.odradek('produce kept hello')
  const before = await release.podIds()
  await release.kubectl('rollout restart statefulset/odradek')
  await release.allReplaced(before)
  await release.expectKept()
}

async function verify(release: HelmRelease): Promise<undefined> {
  await release.kubectl('exec odradek-0 -- odradek cluster verify')
  await release.upgrade('monitoring.verify=true')
  const address = await release.kubectl(
    'get pods -l app.kubernetes.io/name=odradek-verify -o jsonpath={.items[0].status.podIP}',
  )
  await release.until('all five steps succeed on three nodes', async () => {
    const { stdout } = await run('curl', ['-s', `http://${address}:9645/metrics`])
    return stdout.match(/^odradek_verify_success.* 1$/gm)?.length === 5 * 3
  })
}

async function checkSecure(report: Report, release: HelmRelease, secrets: string): Promise<void> {
  const form = 'secured chart'
  const service = `odradek.${release.namespace}.svc`
  const hosts = [0, 1, 2].map((k) => release.hostOf(k))
  const isUp = await report.check(`${form}: installed, tested and upgraded`, async () => {
    const values = 'rackLabel=topology.kubernetes.io/zone'
    await assert.rejects(release.install(values), /odradek-secrets does not exist/)
    await createSecret(release, secrets)
    await release.install(values)
    await release.helm('test odradek')
    await release.upgrade('podAnnotations.change=first')
    assert.match(await release.odradek('cluster info'), /zone-a/)
    await release.odradek('doctor /etc/odradek/server.properties')
    return undefined
  })
  if (!isUp) return
  await report.check(`${form}: the operator is limited to its own pods`, () =>
    limitsOperator(release),
  )
  await report.check(`${form}: verified once and continuously`, () => verify(release))
  await withForwardedPorts(hosts, 9644, (httpPorts) =>
    checkSecured(report, form, {
      secrets,
      bootstraps: [`${service}:9092`],
      httpPorts,
      clusterPort: 9093,
      httpHosts: hosts,
      runNode: (args) =>
        must('kubectl', ['-n', release.namespace, 'exec', 'odradek-0', '--', 'node', ...args]),
      drain: () => release.odradek('node drain'),
      publicText: async () =>
        (await release.kubectl('logs --tail=-1 -l app.kubernetes.io/instance=odradek')) +
        (await release.kubectl('get pods,configmaps -o yaml')),
    }),
  )
}
