/** Compares the API versions between nodes with those that `npm run release` has recorded. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { definitions } from '../../kafka/api/definitions.ts'
import { RECORDS_VERSION } from '../../kafka/metadata/image/features.ts'
import { PEER_VERSIONS, type PeerVersions, peerVersionOf } from '../../kafka/peer-versions.ts'
import { PREVIOUS_RELEASE } from '../../tools/rig/releases.ts'

const levelsUpTo = (highest: number): number[] => Array.from({ length: highest + 1 }, (_, at) => at)
const namesIn = (table: PeerVersions): string[] => Object.values(table).flatMap(Object.keys)

const read = (path: string): string =>
  readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')

describe('the API versions between nodes', () => {
  const recorded = read(`chaos-tests/upgrade/peer-versions/${PREVIOUS_RELEASE.name}.json`)
  const { highestLevel, table } = JSON.parse(recorded)

  it(`are those of ${PREVIOUS_RELEASE.name}, at each level that it supports`, () => {
    for (const name of [...namesIn(table), ...namesIn(PEER_VERSIONS)]) {
      for (const level of levelsUpTo(highestLevel)) {
        const advice = `${name} has changed at level ${level}; raise it at ${highestLevel + 1}`
        assert.equal(peerVersionOf(name, level), peerVersionOf(name, level, table), advice)
      }
    }
  })

  it('have no new level while the upgrade guide promises a rollback after finalizing', () => {
    const isPromised = /after you\s+have finalized the upgrade/.test(
      read('docs/operate/upgrade.md'),
    )
    assert.ok(!isPromised || RECORDS_VERSION === highestLevel, 'rewrite its section "Roll back"')
  })

  it('are served by this release, at each level that it supports', () => {
    for (const api of definitions) {
      for (const level of levelsUpTo(RECORDS_VERSION)) {
        assert.ok(api.serves(peerVersionOf(api.name, level)), `${api.name} at level ${level}`)
      }
    }
  })

  it('apply from their level until a later one replaces them', () => {
    const table = { 0: { A: 1, B: 4 }, 2: { A: 3 } }
    const versionsOf = (name: string) => levelsUpTo(3).map((at) => peerVersionOf(name, at, table))
    assert.deepEqual(['A', 'B', 'C'].map(versionsOf).map(String), ['1,1,3,3', '4,4,4,4', '0,0,0,0'])
  })
})
