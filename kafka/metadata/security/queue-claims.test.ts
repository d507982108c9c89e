import assert from 'node:assert/strict'
import { type ClientPermissions, DENY_ALL } from '../../client-permissions.ts'
import { replay } from '../image/apply.ts'
import { EMPTY_IMAGE, isBookkeepingTopic, type MetadataImage, RESOURCE } from '../image/image.ts'
import { isDenied, orderingGroupOf } from '../image/queues.ts'
import type { MetadataRecord } from '../image/records.ts'
import { decideClaims } from './queue-claims.ts'

const APPEND = 2
const CLAIMS = { 'share.topics': 't', 'share.ordering': 'key' }

function set(
  image: MetadataImage,
  type: 'group' | 'topic',
  resourceName: string,
  settings: Record<string, string | null>,
  right = '',
  configOperation = 0,
) {
  const allows = (to: string, on: string) => to === right && on === 'topic'
  const permissions: ClientPermissions = { ...DENY_ALL, allows, check: allows }
  const changes = Object.entries(settings)
  const records = changes.map(
    ([name, value]): MetadataRecord => ({
      type: 'ConfigRecord',
      resourceType: RESOURCE[type],
      resourceName,
      name,
      value,
    }),
  )
  const requested = changes.map(([name, value]) => ({ name, value, configOperation }))
  records.push(...decideClaims(image, { group: resourceName, changes, requested }, permissions))
  return replay(image, records, image.offset + records.length, 0).image
}

const effectsOf = (image: MetadataImage) => [
  !isDenied(image, 'g', 'retention t'),
  orderingGroupOf(image, 't') === 'g',
]

describe('kafka/metadata/security/queue-claims', () => {
  for (const right of ['describe', 'write', 'read', 'create', 'alterConfigs']) {
    it(`judges the claims of a user with ${right} on the topic`, () => {
      const isOwner = right === 'create' || right === 'alterConfigs'
      const claimed = set(EMPTY_IMAGE, 'group', 'g', CLAIMS, right)
      for (const later of ['describe', 'create']) {
        const paused = set(
          claimed,
          'group',
          'g',
          { 'share.topics': 't,t:share.paused=true' },
          later,
        )
        assert.deepEqual(effectsOf(paused), [isOwner, isOwner])
      }
      const isWorker = isOwner || right === 'read'
      assert.deepEqual(effectsOf(set(claimed, 'topic', 't', { 'queue.enable': 'true' })), [
        isWorker,
        isWorker,
      ])
      const removed = set(claimed, 'group', 'g', { 'share.topics': null })
      assert.deepEqual(effectsOf(set(removed, 'group', 'g', CLAIMS, 'create')), [true, true])
      const namesake = set(EMPTY_IMAGE, 'group', 't', { 'share.ordering': 'key' }, right)
      assert.equal(orderingGroupOf(namesake, 't'), isOwner ? 't' : undefined)
    })

    it(`judges a claim with ${right} as if no user without Read had made it before`, () => {
      for (const group of ['g', 't']) {
        const claim = (image: MetadataImage) =>
          orderingGroupOf(set(image, 'group', group, CLAIMS, right, APPEND), 't')
        const paused = set(EMPTY_IMAGE, 'group', group, CLAIMS, 'describe')
        assert.equal(claim(paused), claim(EMPTY_IMAGE))
      }
    })
  }

  it('keeps the partitions of a topic while a group limits its keys', () => {
    for (const name of ['share.key.concurrency', 'share.key.rate.limit.records']) {
      for (const [settings, group] of [
        [{ 'share.topics': 't', [name]: '2' }, 'g'],
        [{ 'share.topics': `t,t:${name}=2` }, 'g'],
        [{ 'share.topics': `t,t:${name}=0`, [name]: '2' }, undefined],
      ] as const) {
        assert.equal(
          orderingGroupOf(set(EMPTY_IMAGE, 'group', 'g', settings, 'create'), 't'),
          group,
        )
      }
    }
  })

  it("applies a reader's claim only to a queue, whatever the name of the group", () => {
    for (const group of ['g', 't']) {
      const claimed = set(EMPTY_IMAGE, 'group', group, CLAIMS, 'read', APPEND)
      for (const value of [null, 'false', 'true']) {
        const image = set(claimed, 'topic', 't', { 'queue.enable': value })
        assert.equal(isDenied(image, group, 'retention t'), value !== 'true')
      }
    }
  })

  it("honours a reader's claim on a topic with stored timers, unless the owner objects", () => {
    for (const claimant of ['describe', 'write', 'read']) {
      // A broker has stored the entry, with the permissions of an owner.
      for (const recorder of ['describe', 'read', 'create']) {
        const claim = (image: MetadataImage) => set(image, 'group', 'g', CLAIMS, claimant)
        const add = (image: MetadataImage) =>
          set(image, 'group', '__timers.t', { 'share.topics': 't' }, recorder)
        const isQueue = claimant === 'read' && recorder === 'create'
        for (const image of [claim(add(EMPTY_IMAGE)), add(claim(EMPTY_IMAGE))]) {
          assert.deepEqual(effectsOf(image), [isQueue, isQueue])
          const disabled = set(image, 'topic', 't', { 'queue.enable': 'false' })
          assert.deepEqual(effectsOf(disabled), [false, false])
        }
      }
    }
  })

  it("does not take a topic for an application's by its name alone", () => {
    const image = set(EMPTY_IMAGE, 'topic', 'app-sums-changelog', {
      'message.timestamp.type': 'CreateTime',
    })
    const names = ['app-sums-changelog', 'price-changelog', '__consumer_offsets']
    assert.deepEqual(
      names.map((name) => isBookkeepingTopic(image, name)),
      [true, false, true],
    )
  })
})
