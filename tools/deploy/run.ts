/**
 * Tests the deployments in deploy/. Checks whose tools are missing are skipped with the reason, but
 * the run fails if it, or a part that was named, checked nothing.
 *
 *   node tools/deploy/run.ts image compose          runs only these parts
 *   node tools/deploy/run.ts --except kubernetes    runs all other parts
 */

import { ensureBuilt } from '../../base/testing/build.ts'
import { VERSION } from '../../node/version.ts'
import { checkChart } from './chart.ts'
import { checkCompose, checkSecuredCompose } from './compose.ts'
import { hasEngine, tryDocker } from './engine.ts'
import { checkFiles } from './files.ts'
import { checkDashboards } from './grafana.ts'
import { buildImage, checkContainer } from './image.ts'
import { checkKubernetes, fetchMonitoringTypes } from './kubernetes.ts'
import { LAB_NAME, LAB_SCRIPT, lab, openLab, withHosts } from './lab.ts'
import { checkNodes } from './nodes.ts'
import { checkPackage } from './package.ts'
import { Report } from './report.ts'
import { checkUnit, UNIT_HOSTS } from './unit.ts'

ensureBuilt()

type Check = (report: Report) => Promise<void>

const SELF = import.meta.filename
const NAME = `odradek-check-${process.pid}`
/** The name that the chart uses by default. */
const IMAGE = `odradek:${VERSION}`
const CONTAINER_HOST = 8
const KUBERNETES_HOST = 9

const CONTAINER_CHECKS = {
  image: checkContainer,
  compose: checkCompose,
  'secured-compose': checkSecuredCompose,
}

/** The checks that `--inside PART` runs, in a process that is connected to the lab. */
const INSIDE: Readonly<Record<string, Check>> = {
  unit: checkUnit,
  kubernetes: checkKubernetes,
  image: (report) => checkContainer(report, IMAGE, NAME),
  compose: (report) => checkCompose(report, IMAGE, NAME),
  'secured-compose': (report) => checkSecuredCompose(report, IMAGE, NAME),
}

const PARTS: Readonly<Record<string, Check>> = {
  package: checkPackage,
  files: checkFiles,
  grafana: checkDashboards,
  watch: checkNodes,
  chart: checkChart,
  async unit(report) {
    await openLab()
    const network = `--net=/run/netns/${LAB_NAME}-${UNIT_HOSTS[0]}`
    await withHosts(UNIT_HOSTS, () =>
      report.include('nsenter', [network, process.execPath, SELF, '--inside', 'unit']),
    )
  },
  async kubernetes(report) {
    await openLab('kubelet', 'kube-apiserver', 'etcd', 'coredns', 'helm', 'kubectl')
    await fetchMonitoringTypes()
    await onHost(report, 'kubernetes', KUBERNETES_HOST, 'kubernetes')
  },
  image: (report) => withContainers(report, 'image'),
  compose: (report) => withContainers(report, 'compose'),
  'secured-compose': (report) => withContainers(report, 'secured-compose'),
}

let labImage: Promise<string> | undefined
let dockerImage: Promise<boolean> | undefined

async function onHost(report: Report, part: string, host: number, setup: string): Promise<void> {
  labImage ??= lab('image', IMAGE)
  await labImage
  await withHosts([host], async () => {
    await lab(setup, host)
    await report.include(LAB_SCRIPT, ['run', String(host), 'node', SELF, '--inside', part])
  })
}

/** Uses the machine's Docker engine if one is running, and podman in the lab otherwise. */
async function withContainers(report: Report, part: keyof typeof CONTAINER_CHECKS): Promise<void> {
  if (await hasEngine()) {
    dockerImage ??= report.check('image: builds', () => buildImage(NAME))
    if (await dockerImage) await CONTAINER_CHECKS[part](report, NAME, NAME)
    return
  }
  await openLab(...(part === 'image' ? [] : ['docker-compose']))
  await onHost(report, part, CONTAINER_HOST, 'podman')
}

const report = new Report()
const args = process.argv.slice(2)
if (args[0] === '--inside') await report.part(args[1]!, false, () => INSIDE[args[1]!]!(report))
else {
  const names = Object.keys(PARTS)
  const isExcept = args[0] === '--except'
  const named = args.slice(isExcept ? 1 : 0)
  const unknown = named.find((arg) => !names.includes(arg))
  if (unknown !== undefined) {
    process.stderr.write(`Unknown part '${unknown}'; choose from ${names.join(', ')}\n`)
    process.exit(2)
  }
  const isChosen = !isExcept && named.length > 0
  for (const name of isChosen ? named : names.filter((one) => !named.includes(one))) {
    await report.part(name, isChosen, () => PARTS[name]!(report))
  }
  if (dockerImage !== undefined) await tryDocker(['rmi', '-f', NAME])
  process.exitCode = report.end()
}
