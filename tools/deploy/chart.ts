/**
 * Checks the Helm chart. It lints and renders the chart with each values file in ci/, type-checks
 * the objects against the Kubernetes types, and validates each pod's node settings.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { PROGRAM } from '../../base/testing/program.ts'
import { newKeyFile } from '../../cli/deploy/init/secure-settings.ts'
import { BROKER_SETTINGS } from '../../kafka/config/broker-settings.ts'
import { loadSettings } from '../../kafka/config/load.ts'
import { settingName } from '../../kafka/config/mistakes.ts'
import { nodeSecurity } from '../../kafka/config/node-security.ts'
import { nodeCertificates } from '../../node/peers/ssl.ts'
import { chartSum } from './chart-sum.ts'
import { inTemporary } from './files.ts'
import { type KubernetesObject, typedSource } from './kubernetes-types.ts'
import { compiles, doesNotCompile, installPackages } from './published-types.ts'
import type { Report } from './report.ts'
import { find, must, ROOT, run } from './tools.ts'

export const CHART = join(ROOT, 'deploy/helm/odradek')
export const PLAIN = join(ROOT, 'deploy/kubernetes/odradek.yaml')
const PACKAGES = ['kubernetes-types@1.30.0', 'yaml@2.9.1']
/** The Kubernetes version. A Helm built with `go install` defaults to a very old one. */
const VERSION = ['--kube-version', '1.30.0']
const CLUSTER_ID = 'Zm9vYmFyYmF6cXV4cXV1eA'
export const PASSWORD_SETTINGS = BROKER_SETTINGS.flatMap(({ name, type }) =>
  type === 'PASSWORD' ? name : [],
)
/** Values that the schema or the templates must reject. */
const BAD_VALUES = [
  'nodes=0',
  'voters=2',
  'image.pullPolicy=Sometimes',
  'nodez=3',
  'external.enabled=true',
  'login.enable=true',
  'tls.enable=true',
  'resources.limit.memory=1Gi',
  'resources.limits.memroy=1Gi',
  'tolerations[0].efect=NoSchedule',
  'config.node\\.id=7',
  'config.log\\.dirs=/tmp/kafka-logs',
  'config.log\\.dir=/tmp/kafka-logs',
  'config.metadata\\.log\\.dir=/tmp/metadata',
  'config.http\\.address=:8080',
  'config.num\\.partitions=1\nlog.dirs=/tmp/kafka-logs',
  'login.enabled=false',
  'login.enabled=true,insecure=true',
  'config.sasl\\.first\\.users=x',
  'config.listener\\.security\\.protocol\\.map=SASL_SSL:PLAINTEXT',
]

type ParseYaml = (text: string) => KubernetesObject[]

export async function checkChart(report: Report): Promise<void> {
  const helm = process.env['HELM'] ?? find('helm')
  if (helm === undefined) {
    report.skip('chart', 'helm is not installed; run .ci/tools')
    return
  }
  const cases = readdirSync(join(CHART, 'ci')).sort()
  const rendered = new Map<string, string>()
  for (const values of cases) {
    await report.check(`chart: ${values}`, async () => {
      const file = ['-f', join(CHART, 'ci', values)]
      await must(helm, ['lint', '--strict', ...VERSION, CHART, ...file])
      rendered.set(values, await render(helm, file))
      return undefined
    })
  }
  await report.check('chart: invalid values are rejected', async () => {
    for (const value of BAD_VALUES) {
      const { code } = await run(helm, ['template', 'odradek', ...VERSION, CHART, '--set', value])
      if (code === 0) throw new Error(`${value} is taken`)
    }
    const rounded = ['--set-json', 'config={"log.flush.interval.ms":9223372036854775807}']
    const { stderr } = await run(helm, ['template', 'odradek', ...VERSION, CHART, ...rounded])
    if (!stderr.includes('in quotes')) throw new Error('a number that Helm rounds is accepted')
    return `${BAD_VALUES.length + 1} of them`
  })
  await report.check('chart: secrets come only from a Secret', () => checkSecrets(helm))
  await report.check('kubernetes: the plain manifests match the chart', async () => {
    if (readFileSync(PLAIN, 'utf8') !== plainManifests(await render(helm, []))) {
      throw new Error('out of date: run HELM=... node tools/deploy/write-manifests.ts')
    }
    return undefined
  })
  await inTemporary(async (directory) => {
    let parse: ParseYaml | undefined
    await report.check('chart: objects match the Kubernetes types', async () => {
      parse = await yamlParser(directory)
      return checkTypes(directory, parse, rendered)
    })
    if (parse === undefined) {
      report.skip('chart: node settings are valid', 'no YAML parser is available')
      return
    }
    const parseYaml: ParseYaml = parse
    await report.check('chart: bootstrap service and V8 flags', async () =>
      checkRouting(parseYaml(rendered.get('default-values.yaml') ?? '')),
    )
    for (const [values, text] of rendered) {
      await report.check(`chart: node settings are valid (${values})`, () =>
        checkStart(join(directory, values), parseYaml(text), isInsecure(values)),
      )
    }
  })
}

/** Checks that each rejection names the variable which a node reads, and who gets the variables. */
async function checkSecrets(helm: string): Promise<string> {
  const names = [...PASSWORD_SETTINGS, 'listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config']
  for (const name of names) {
    const values = ['--set-json', `config={"${name}":"hidden"}`]
    const args = ['template', 'odradek', ...VERSION, CHART, '--set', 'insecure=true', ...values]
    const { stderr } = await run(helm, args)
    if (settingName(/ ODRADEK_(\w+)/.exec(stderr)?.[1] ?? '') !== name)
      throw new Error(`${name} is not rejected with the name of its variable: ${stderr}`)
  }
  const objects = (await render(helm, ['--set', 'configSecretName=own'])).split(/^---\n/m)
  const users = objects.filter((text) => text.includes('secretRef: { name: "own" }'))
  const kinds = users.map((text) => /^kind: (\w+)/m.exec(text)![1]).sort()
  if (kinds.join() !== 'Job,StatefulSet') throw new Error(`the Secret goes to: ${kinds.join()}`)
  return `${names.length} settings`
}

const isInsecure = (values: string) =>
  /^insecure: true/m.test(readFileSync(join(CHART, 'ci', values), 'utf8'))

/** Checks that clients bootstrap from ready pods, which run with the V8 flags of the image. */
function checkRouting(objects: readonly KubernetesObject[]): undefined {
  const services = objects.filter(({ kind }) => kind === 'Service')
  const bootstrap = services.find(({ spec }) => spec?.['clusterIP'] !== 'None')!
  if (bootstrap.spec?.['publishNotReadyAddresses'] === true) {
    throw new Error('the bootstrap service routes to pods that are not ready')
  }
  const dockerfile = readFileSync(join(ROOT, 'deploy/docker/Dockerfile'), 'utf8')
  const flags = { name: 'NODE_OPTIONS', value: /NODE_OPTIONS=(\S+)/.exec(dockerfile)![1] }
  const pods = objects.find(({ kind }) => kind === 'StatefulSet')
  if (!JSON.stringify(pods).includes(JSON.stringify(flags))) {
    throw new Error(`the pods do not run with ${flags.value}`)
  }
}

/** Renders the chart as YAML, with the release name `odradek`. */
export function render(helm: string, more: readonly string[]): Promise<string> {
  const where = [...VERSION, '--namespace', 'odradek']
  return must(helm, ['template', 'odradek', CHART, ...where, ...more])
}

/** Removes the Helm-specific parts from rendered manifests. */
export function plainManifests(rendered: string): string {
  const objects = rendered
    .split(/^---\n/m)
    .filter((text) => text.trim() !== '' && !text.includes('helm.sh/hook'))
    .map((text) =>
      text.replaceAll(/^ *(helm\.sh\/chart|app\.kubernetes\.io\/managed-by): .*\n/gm, ''),
    )
  const made = '# Generated from the chart by tools/deploy/write-manifests.ts. Do not edit.'
  const head = `${made}\n# Chart ${chartSum(CHART)}\n`
  return `${head}---\n${objects.map((text) => text.trimEnd()).join('\n---\n')}\n`
}

async function yamlParser(directory: string): Promise<ParseYaml> {
  await installPackages(directory, PACKAGES)
  const { parseAllDocuments } = createRequire(join(directory, 'package.json'))('yaml')
  return (text) =>
    parseAllDocuments(text)
      .map((document: { toJS(): KubernetesObject | null }) => document.toJS())
      .filter((object: KubernetesObject | null) => object !== null)
}

async function checkTypes(
  directory: string,
  parse: ParseYaml,
  rendered: ReadonlyMap<string, string>,
): Promise<string> {
  const objects = [...rendered.values()].flatMap((text) => parse(text))
  const { source, count, untyped } = typedSource(objects)
  writeFileSync(join(directory, 'objects.ts'), source)
  await compiles(directory, 'objects.ts')
  // Negative control: a misspelled field must fail to compile.
  writeFileSync(join(directory, 'bad.ts'), source.replace('"replicas":', '"replica":'))
  await doesNotCompile(directory, 'bad.ts')
  return `${count} objects; without types: ${untyped.join(', ')}`
}

/** Runs the init container's script for each pod, and loads its output as a node would. */
async function checkStart(
  directory: string,
  objects: readonly KubernetesObject[],
  isOpen: boolean,
): Promise<string> {
  const pods = objects.find(({ kind }) => kind === 'StatefulSet')?.spec?.['replicas'] as number
  const { data } = objects.find((one) => one.data?.['configure.sh'] !== undefined)!
  mkdirSync(directory)
  const files = {
    ...data,
    'rack.mjs': 'console.log("zone-a")',
    'admin-password': 'secret',
    'metrics-password': 'other',
    'cluster-id': CLUSTER_ID,
    'secrets.key': newKeyFile(),
  }
  for (const [name, text] of Object.entries(files)) {
    const local = text.replaceAll(/\/etc\/odradek(-chart|-tls|\/login|\/tls)/g, directory)
    writeFileSync(join(directory, name), local)
  }
  const hasTls = data!['shared.properties']!.includes('CONTROLLER:SSL')
  if (hasTls) {
    const ids = Array.from({ length: pods }, (_, k) => String(k + 1))
    await must(process.execPath, [
      PROGRAM,
      'certs',
      'node',
      '--dir',
      directory,
      '--cluster-id',
      CLUSTER_ID,
      ...ids,
    ])
  }
  let voters = 0
  for (let k = 0; k < pods; k++) {
    // The Secret of an upgraded release may have no key.
    if (k === 2) rmSync(join(directory, 'secrets.key'))
    const env = { HOSTNAME: `odradek-${k}` }
    const text = await must('sh', [join(directory, 'configure.sh')], { env })
    const settings = loadSettings({ file: { path: 'server.properties', text } })
    if (settings.nodeId !== k + 1) throw new Error(`pod ${k} is node ${settings.nodeId}`)
    if (settings.isController) voters++
    if ((settings.optionalText('secrets.key.file') !== null) !== (hasTls && k < 2))
      throw new Error(`the secrets.key.file of pod ${k} does not match the Secret`)
    const { violations, requiresLogin } = nodeSecurity(settings)
    if (violations.length > 0) throw new Error(violations.join('; '))
    const isPlain = ({ name }: { name: string }) => !settings.securityOf(name).isEncrypted
    if (requiresLogin === isOpen || settings.clientListeners.some(isPlain) !== isOpen) {
      throw new Error('the listeners do not match the value insecure')
    }
    const read = (path: string) => readFileSync(path)
    const certificates = nodeCertificates({ settings, read, nowMs: Date.now() })
    if (hasTls !== (certificates !== undefined))
      throw new Error('the TLS settings do not match the values')
  }
  return `${pods} nodes, ${voters} vote${hasTls ? ', with certificates' : ''}`
}
