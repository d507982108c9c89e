/**
 * `npm run release -- VERSION` checks the preconditions of a release and writes its artifacts to
 * dist/release: the package, its bill of materials and their checksums. It also creates the data
 * directory that later releases use to test upgrades. It publishes nothing.
 *
 *   npm run release -- VERSION --draft    allows an unfinished changelog and uncommitted changes
 */

import { createHash } from 'node:crypto'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ensureBuilt } from '../../base/testing/build.ts'
import { RECORDS_VERSION } from '../../kafka/metadata/image/features.ts'
import { PEER_VERSIONS } from '../../kafka/peer-versions.ts'
import { VERSION } from '../../node/version.ts'
import { Outcomes, verdictOf } from '../ci/outcomes.ts'
import { PARTS } from '../ci/parts.ts'
import { must, ROOT, run } from '../deploy/tools.ts'
import { billOfMaterials } from './bill-of-materials.ts'
import { problemsWith } from './changelog.ts'

ensureBuilt()

const TARGET = join(ROOT, 'dist/release')
const FIXTURES = 'chaos-tests/upgrade/fixtures'
const say = (line: string) => process.stdout.write(`${line}\n`)

async function problems(version: string): Promise<string[]> {
  const found: string[] = []
  if (version !== VERSION) {
    found.push(`node/version.ts and package.json have version ${VERSION}: change it to ${version}`)
  }
  found.push(...problemsWith(readFileSync(join(ROOT, 'CHANGELOG.md'), 'utf8'), version))
  if ((await must('git', ['status', '--porcelain', '--untracked-files=no'])) !== '') {
    found.push('there are changes that are not committed: commit them first')
  }
  if ((await run('git', ['rev-parse', '--verify', '--quiet', `v${version}`])).code === 0) {
    found.push(`the tag v${version} exists: choose the next version`)
  }
  return found
}

/** This does not stop a release, because the parts may have passed on another machine. */
function reportParts(): void {
  const outcomes = new Outcomes(ROOT)
  for (const [verdict, parts] of Map.groupBy(PARTS, ({ name }) => verdictOf(outcomes.get(name)))) {
    const names = parts.map(({ name }) => name).join(' ')
    if (verdict !== 'passed') say(`warning: parts of .ci/long on this commit, ${verdict}: ${names}`)
  }
}

async function make(version: string): Promise<void> {
  rmSync(TARGET, { recursive: true, force: true })
  mkdirSync(TARGET, { recursive: true })
  const packed = await must('npm', [
    'pack',
    '--ignore-scripts',
    '--json',
    `--pack-destination=${TARGET}`,
  ])
  const [{ filename }] = JSON.parse(packed) as [{ filename: string }]
  const bill = `odradek-${version}.cdx.json`
  writeFileSync(join(TARGET, bill), await billOfMaterials())
  const fixture = `${FIXTURES}/${version}.json.gz`
  await must(process.execPath, ['chaos-tests/upgrade/make.ts', fixture])
  const streams = `chaos-tests/upgrade/streams/fixtures/${version}.json.br`
  await must(process.execPath, ['chaos-tests/upgrade/streams/make.ts', streams])
  const peers = `chaos-tests/upgrade/peer-versions/${version}.json`
  const recorded = { highestLevel: RECORDS_VERSION, table: PEER_VERSIONS }
  writeFileSync(peers, `${JSON.stringify(recorded, null, 2)}\n`)
  const sums = [filename, bill].map((name) => {
    const sum = createHash('sha256')
      .update(readFileSync(join(TARGET, name)))
      .digest('hex')
    return `${sum}  ${name}\n`
  })
  writeFileSync(join(TARGET, 'SHA256SUMS'), sums.join(''))
  say(`dist/release: ${filename}, ${bill}, SHA256SUMS; ${fixture}, ${streams} and ${peers} are new`)
  say(
    `next: git add ${fixture} ${streams} ${peers} && git commit, git tag v${version}, ` +
      `npm publish dist/release/${filename}`,
  )
}

const [version, flag] = process.argv.slice(2)
if (version === undefined || (flag !== undefined && flag !== '--draft')) {
  process.stderr.write('usage: npm run release -- VERSION [--draft]\n')
  process.exit(2)
}
reportParts()
const found = await problems(version)
for (const one of found) say(`- ${one}`)
if (found.length > 0 && flag !== '--draft') {
  say('no release was created')
  process.exitCode = 1
} else await make(version)
