import assert from 'node:assert/strict'
import { Settings } from '../../kafka/config/settings.ts'
import { RESOURCE } from '../../kafka/metadata/image/image.ts'
import { imageOf } from '../../kafka/metadata/testing/records.ts'
import { ImageClusterView } from '../coordination/cluster-view.ts'
import { cachedDeliverySettings } from './delivery-settings.ts'

type Values = Record<string, string>

function keepsRetrying({ group = {}, topic = {}, broker = {} }: Record<string, Values>): boolean {
  const records = (resourceType: number, values: Values) =>
    Object.entries(values).map(([name, value]) => {
      return { type: 'ConfigRecord' as const, resourceType, resourceName: 'jobs', name, value }
    })
  const image = {
    ...imageOf([...records(RESOURCE.group, group), ...records(RESOURCE.topic, topic)]),
    features: imageOf([{ type: 'FeatureLevelRecord', name: 'share.version', featureLevel: 2 }])
      .features,
  }
  const settings = () => new Settings(new Map(Object.entries(broker)))
  const cluster = new ImageClusterView(() => image, settings)
  return cachedDeliverySettings(cluster, () => image, settings)('jobs', 'jobs').keepsRetrying
}

describe('node/share/delivery-settings', () => {
  it('discards a failing record only if the user has said when, or where it goes', () => {
    assert.ok(keepsRetrying({}))
    assert.ok(keepsRetrying({ group: { 'share.retry.backoff.ms': '100' } }))
    assert.ok(keepsRetrying({ group: { 'share.topics': 'other:share.delivery.count.limit=5' } }))
    for (const declared of [
      { group: { 'share.delivery.count.limit': '5' } },
      { group: { 'share.topics': 'jobs:share.delivery.count.limit=5' } },
      { broker: { 'group.share.delivery.count.limit': '5' } },
      { group: { 'errors.deadletterqueue.topic.name': 'dlq.jobs' } },
      { group: { 'share.spare.delivery.count': '3' } },
      { topic: { 'queue.enable': 'true' } },
    ] as Record<string, Values>[]) {
      assert.ok(!keepsRetrying(declared), JSON.stringify(declared))
    }
  })
})
