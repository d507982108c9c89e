/**
 * Builds the CycloneDX software bill of materials for this package and its runtime dependencies,
 * whether installed or bundled. `sbom.ts` prints it.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { must, ROOT } from '../deploy/tools.ts'
import { bundledPackages } from './program.ts'

const DEVELOPMENT = 'cdx:npm:package:development'

interface Component {
  'bom-ref'?: string
  name: string
  group?: string
  version: string
  type: string
  purl?: string
  properties?: { name: string }[]
}

interface Bill {
  bomFormat: string
  metadata: { component: Component }
  components: Component[]
  dependencies?: { ref: string; dependsOn: string[] }[]
}

interface Lock {
  packages: Record<string, { version?: string; dev?: boolean }>
}

interface Manifest {
  name: string
  version: string
  dependencies: Record<string, string>
  optionalDependencies?: Record<string, string>
}

/** Returns the bill as text. Throws if it disagrees with package.json. */
export async function billOfMaterials(): Promise<string> {
  // --omit=dev would also drop runtime packages that a development dependency shares.
  const flags = ['--sbom-format=cyclonedx', '--package-lock-only']
  const bill = JSON.parse(await must('npm', ['sbom', ...flags])) as Bill
  const lock = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8')) as Lock
  keepWhatRuns(bill, lock, bundledPackages(ROOT))
  const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as Manifest
  // npm names the component after the checkout's directory.
  bill.metadata.component.name = manifest.name
  bill.metadata.component.type = 'application'
  const problem = problemWith(bill, manifest)
  if (problem !== undefined) throw new Error(`invalid bill of materials: ${problem}`)
  return `${JSON.stringify(bill, null, 2)}\n`
}

export function keepWhatRuns(bill: Bill, lock: Lock, bundled: readonly string[]): void {
  const runs = new Set(bundled)
  for (const [path, { version, dev }] of Object.entries(lock.packages)) {
    if (dev !== true) runs.add(`${path.split('node_modules/').at(-1)}@${version}`)
  }
  bill.components = bill.components.filter(({ name, version }) => runs.has(`${name}@${version}`))
  // A scanner may skip development dependencies, as which npm marks the bundled packages.
  for (const component of bill.components) {
    component.properties &&= component.properties.filter(({ name }) => name !== DEVELOPMENT)
  }
  const kept = new Set(bill.components.map((component) => component['bom-ref']))
  const isOfUs = (ref: string) => ref === bill.metadata.component['bom-ref'] || kept.has(ref)
  bill.dependencies = (bill.dependencies ?? [])
    .filter(({ ref }) => isOfUs(ref))
    .map(({ ref, dependsOn }) => ({ ref, dependsOn: dependsOn.filter(isOfUs) }))
}

export function problemWith(bill: Bill, manifest: Manifest): string | undefined {
  if (bill.bomFormat !== 'CycloneDX') return `its format is ${bill.bomFormat}`
  const { version } = bill.metadata.component
  if (version !== manifest.version) return `its version is ${version}`
  const versions = new Map(
    bill.components.map(({ group, name, version }) => [
      group === undefined ? name : `${group}/${name}`,
      version,
    ]),
  )
  const { dependencies, optionalDependencies } = manifest
  for (const [name, wanted] of Object.entries({ ...dependencies, ...optionalDependencies })) {
    if (versions.get(name) !== wanted) return `${name} is ${versions.get(name)}, not ${wanted}`
  }
  return undefined
}
