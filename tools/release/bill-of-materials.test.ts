import assert from 'node:assert/strict'
import { ensureBuilt } from '../../base/testing/build.ts'
import { keepWhatRuns, problemWith } from './bill-of-materials.ts'

ensureBuilt()

const component = (name: string, version: string) => ({ name, version, type: 'library' })
const manifest = {
  name: 'odradek',
  version: '1.0.0',
  dependencies: { '@a/b': '2.0.0' },
}
const bill = (...components: ReturnType<typeof component>[]) => ({
  bomFormat: 'CycloneDX',
  metadata: { component: component('odradek', '1.0.0') },
  components,
})

describe('tools/release/bill-of-materials', () => {
  it('keeps bundled packages, and runtime dependencies that development also uses', () => {
    const at = (name: string) => ({
      ...component(name, '1.0.0'),
      'bom-ref': name,
      properties: [{ name: 'cdx:npm:package:development' }],
    })
    const all = {
      ...bill(at('a'), at('tool'), at('bundled')),
      metadata: { component: { ...component('odradek', '1.0.0'), 'bom-ref': 'us' } },
      dependencies: [
        { ref: 'us', dependsOn: ['a', 'tool'] },
        { ref: 'tool', dependsOn: ['a'] },
      ],
    }
    const packages = {
      'node_modules/a': { version: '1.0.0' },
      'node_modules/tool': { version: '1.0.0', dev: true },
    }
    keepWhatRuns(all, { packages }, ['bundled@1.0.0'])
    assert.deepEqual(
      all.components.map(({ name }) => name),
      ['a', 'bundled'],
    )
    assert.doesNotMatch(JSON.stringify(all), /development/)
    assert.deepEqual(all.dependencies, [{ ref: 'us', dependsOn: ['a'] }])
  })

  it('lists the runtime dependencies with the versions in package.json', () => {
    assert.equal(problemWith(bill(component('@a/b', '2.0.0')), manifest), undefined)
    const grouped = { ...component('b', '2.0.0'), group: '@a' }
    assert.equal(problemWith(bill(grouped), manifest), undefined)
    assert.match(problemWith(bill(component('@a/b', '2.0.1')), manifest) ?? '', /not 2\.0\.0/)
    assert.match(problemWith(bill(), manifest) ?? '', /@a\/b is undefined/)
  })
})
