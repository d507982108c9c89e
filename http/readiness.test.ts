import assert from 'node:assert/strict'
import type { BrokerImage, MetadataImage, PartitionImage } from '../metadata/image/image.ts'
import { lacksOf } from './readiness.ts'

const image = (partition: Partial<PartitionImage>, isFenced = false) => {
  const whole = { leader: 1, replicas: [1, 2, 3], isr: [1, 2, 3], addingReplicas: [], ...partition }
  return {
    brokers: new Map([[2, { isFenced } as BrokerImage]]),
    topics: new Map([['orders', { partitions: [whole] }]]),
  } as unknown as MetadataImage
}

describe('http/readiness', () => {
  it('a node is not ready while a replica of it is out of sync, however long that is', () => {
    assert.deepEqual(lacksOf(2, image({}), true), [])
    assert.deepEqual(lacksOf(2, image({ isr: [1, 3] }), true), ['1 replicas are not in sync yet'])
  })

  it('nobody waits for copies that a partition is moved to, or that have no leader', () => {
    assert.deepEqual(lacksOf(2, image({ isr: [1, 3], addingReplicas: [2] }), true), [])
    assert.deepEqual(lacksOf(2, image({ isr: [3], leader: -1 }), true), [])
    assert.deepEqual(lacksOf(2, image({ replicas: [1, 3], isr: [1, 3] }), true), [])
  })

  it('a node that the controller does not let serve is not ready', () => {
    assert.deepEqual(lacksOf(2, image({}, true), true), ['fenced by the controller'])
    assert.deepEqual(lacksOf(9, image({}), false), [
      'not registered with the controller',
      'the metadata quorum has no leader',
    ])
  })
})
