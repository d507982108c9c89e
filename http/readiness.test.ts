import assert from 'node:assert/strict'
import type { BrokerImage, MetadataImage, PartitionImage } from '../kafka/metadata/image/image.ts'
import { notReadyReasons } from './readiness.ts'

const image = (partition: Partial<PartitionImage>, isFenced = false) => {
  const whole = { leader: 1, replicas: [1, 2, 3], isr: [1, 2, 3], addingReplicas: [], ...partition }
  return {
    brokers: new Map([[2, { isFenced } as BrokerImage]]),
    topics: new Map([['orders', { partitions: [whole] }]]),
  } as unknown as MetadataImage
}

describe('http/readiness', () => {
  it('is not ready while any of its replicas is out of sync', () => {
    assert.deepEqual(notReadyReasons(2, image({}), true), [])
    assert.deepEqual(notReadyReasons(2, image({ isr: [1, 3] }), true), [
      '1 replicas are not in sync yet',
    ])
  })

  it('ignores replicas that are being added or have no leader', () => {
    assert.deepEqual(notReadyReasons(2, image({ isr: [1, 3], addingReplicas: [2] }), true), [])
    assert.deepEqual(notReadyReasons(2, image({ isr: [3], leader: -1 }), true), [])
    assert.deepEqual(notReadyReasons(2, image({ replicas: [1, 3], isr: [1, 3] }), true), [])
  })

  it('is not ready while fenced or unregistered', () => {
    assert.deepEqual(notReadyReasons(2, image({}, true), true), ['fenced by the controller'])
    assert.deepEqual(notReadyReasons(9, image({}), false), [
      'not registered with the controller',
      'the metadata quorum has no leader',
    ])
  })
})
