import assert from 'node:assert/strict'
import { replay } from '../../kafka/metadata/image/apply.ts'
import { EMPTY_IMAGE, RESOURCE } from '../../kafka/metadata/image/image.ts'
import type { MetadataRecord } from '../../kafka/metadata/image/records.ts'
import { idOf, partitionRecord, topicRecord } from '../../kafka/metadata/testing/records.ts'
import { FollowerThrottles } from './follower-throttles.ts'

const config = (
  resourceType: number,
  resourceName: string,
  name: string,
  value: string | null,
): MetadataRecord => ({ type: 'ConfigRecord', resourceType, resourceName, name, value })

const ofTopic = (name: string, value: string | null) =>
  config(RESOURCE.topic, name, 'follower.replication.throttled.replicas', value)
const ofBroker = (id: string, value: string | null) =>
  config(RESOURCE.broker, id, 'follower.replication.throttled.rate', value)

describe('node/replicas/follower-throttles', () => {
  /** Node 3 is out of sync in topic u and in both partitions of t, which have different leaders. */
  let image = EMPTY_IMAGE
  const apply = (...records: MetadataRecord[]) => {
    image = replay(image, records, image.offset + records.length, 1).image
  }
  const throttles = new FollowerThrottles(() => image)

  before(() => {
    const [t, u] = [idOf(1), idOf(2)]
    const behind = { replicas: [1, 2, 3], isr: [1, 2], leader: 1 }
    apply(
      topicRecord('t', t),
      partitionRecord(t, 0, behind),
      partitionRecord(t, 1, { ...behind, leader: 2 }),
      topicRecord('u', u),
      partitionRecord(u, 0, behind),
    )
  })

  it('throttles no follower by default', () => {
    assert.equal(throttles.isThrottled('t', 0, 3), false)
    assert.equal(throttles.rateOf(3), Number.MAX_SAFE_INTEGER)
  })

  it('shares the rate of the broker among the leaders that it catches up from', () => {
    apply(ofTopic('t', '0:3,1:3'), ofBroker('', '1000'))
    assert.deepEqual(
      [throttles.isThrottled('t', 0, 3), throttles.isThrottled('t', 0, 2)],
      [true, false],
    )
    assert.equal(throttles.isThrottled('u', 0, 3), false)
    assert.equal(throttles.rateOf(3), 500)
    apply(ofBroker('3', '300'), ofTopic('t', '1:3'))
    assert.equal(throttles.rateOf(3), 300)
    assert.equal(throttles.rateOf(2), 1000)
    apply(ofTopic('t', '*'))
    assert.equal(throttles.isThrottled('t', 0, 2), true)
    apply(ofTopic('t', null), ofBroker('3', null), ofBroker('', null))
    assert.equal(throttles.isThrottled('t', 0, 2), false)
  })
})
