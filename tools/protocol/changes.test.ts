import assert from 'node:assert/strict'
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { cp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { changesBetween, factsIn } from './changes.ts'

const TESTDATA = join(import.meta.dirname, '../../kafka/testdata/')

describe('tools/protocol/changes', () => {
  it('reports a new version and its field, but not the fields that continue in it', async () => {
    using scratch = mkdtempDisposableSync(join(tmpdir(), 'odradek-protocol-'))
    const copy = scratch.path
    await cp(TESTDATA, copy, { recursive: true })
    const file = join(copy, 'apis/17-SaslHandshake.json')
    const api = JSON.parse(readFileSync(file, 'utf8').replaceAll('"0-1"', '"0-2"'))
    api.request.push({ name: 'added', type: 'bool', versions: '2' })
    api.response.pop()
    writeFileSync(file, JSON.stringify(api))
    assert.deepEqual(changesBetween(factsIn(TESTDATA), factsIn(copy)), [
      '~ API SaslHandshake stable=0-2 (was stable=0-1)',
      '+ field SaslHandshakeRequest.added type=bool versions=2+',
      '- field SaslHandshakeResponse.mechanisms',
    ])
  })
})
