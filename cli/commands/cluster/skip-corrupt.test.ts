import assert from 'node:assert/strict'
import { mayBeCorrupt, offlineAdvice, partlyCoveredLoss } from './skip-corrupt.ts'

const TARGET = { resource: 'orders-0', range: { fromOffset: 20, toOffset: 30 } }

function reporting(resource: string, offsets: string, findingCount = 1) {
  const finding = { node: 1, kind: 'corrupt-records', durationMs: 0, evidence: '', action: '' }
  const findings = [{ ...finding, resource, offsets }]
  return { node: 1, status: 'checked', findingCount, findings } as const
}

describe('cli/commands/cluster/skip-corrupt', () => {
  it('waits while a replica reports offsets in the range', () => {
    const waitsFor = (offsets: string) => mayBeCorrupt(reporting('orders-0', offsets), TARGET)
    assert.deepEqual(['20', '29', '5,15-20', '0-99'].map(waitsFor), [true, true, true, true])
    assert.deepEqual(['19', '30', '0-19,30-39', '30,...'].filter(waitsFor), [])
    assert.equal(mayBeCorrupt(reporting('orders-1', '20'), TARGET), false)
  })

  it('names a loss on all replicas that the range covers only in part', () => {
    const loss = (...offsets: string[]) => {
      return partlyCoveredLoss(
        offsets.map((one) => reporting('orders-0', one)),
        TARGET,
      )
    }
    assert.equal(loss('5,15-20', '15-20'), '15-20')
    assert.equal(loss('0-99', '0-99'), '0-99')
    assert.equal(loss('20-29', '20-29'), undefined)
    assert.equal(loss('0-99', '25'), undefined)
    assert.equal(loss('...', '...'), undefined)
  })

  it('names every offline node, and says whether the skip waits for it', () => {
    const nodes = [1, 2, 3, 4].map((id) => ({ id, isFenced: id % 2 === 1 }))
    const [replicas, others] = offlineAdvice({ replicaNodes: [1, 2], offlineReplicas: [1] }, nodes)
    assert.match(replicas!, /until the offline replicas \(1\) are back/)
    assert.match(others!, /does not wait for .* \(3\)/)
    assert.deepEqual(offlineAdvice({ replicaNodes: [2], offlineReplicas: [] }, [nodes[1]!]), [])
  })

  it('waits if the range may be among those that a node does not list', () => {
    assert.equal(mayBeCorrupt(reporting('orders-0', '1,3,...'), TARGET), true)
    assert.equal(mayBeCorrupt(reporting('orders-1', '20', 21), TARGET), true)
  })
})
