import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import { ALLOW_ALL, DENY_ALL } from '../../client-permissions.ts'
import { EMPTY_IMAGE, overridesOf, RESOURCE } from '../image/image.ts'
import { imageOf } from '../testing/records.ts'
import { DEAD_LETTER_OWNERS, deadLetterOwners, decideOwners } from './dead-letter-owners.ts'

const TOPIC = 'errors.deadletterqueue.topic.name'
const COPY = 'errors.deadletterqueue.copy.record.enable'
const LIST = 'share.topics'
const [SET, APPEND] = [0, 2]
const group = 'workers'

describe('kafka/metadata/security/dead-letter-owners', () => {
  let image = EMPTY_IMAGE
  beforeEach(() => {
    image = EMPTY_IMAGE
  })

  const settingOf = (name: string) => overridesOf(image, RESOURCE.group, group).get(name)

  function set(principal: string, name: string, value: string | null, configOperation = SET) {
    const author = { subject: { principal, host: '*' }, permissions: ALLOW_ALL }
    const changes = new Map([[name, value]])
    const requested = [{ name, value, configOperation }]
    const records = decideOwners(image, { group, changes, requested }, author)
    assert.ok(Array.isArray(records))
    const resource = { resourceType: RESOURCE.group, resourceName: group }
    image = imageOf([...records, { type: 'ConfigRecord', ...resource, name, value }], image)
  }

  const ownersOf = (topic: string, name?: string) =>
    deadLetterOwners(image, { groupId: group, topic, isCopied: true })
      .filter(({ setting }) => setting === (name ?? setting))
      .map(({ owner }) => owner.principal)

  it('does not lend the authority of a user who enables copies to the chosen topic', () => {
    set('eve', TOPIC, 'dlq.eve')
    set('admin', COPY, 'true')
    assert.deepEqual(ownersOf('secret'), ['eve', 'admin'])
    set('admin', TOPIC, 'dlq.eve')
    assert.deepEqual(ownersOf('secret'), ['admin', 'admin'])
  })

  it('keeps the owner of an entry until another user appends it', () => {
    const entry = `secret:${TOPIC}=dlq.eve`
    set('eve', LIST, entry)
    set('admin', LIST, `${entry},mail:${TOPIC}=dlq.mail`)
    assert.deepEqual([ownersOf('secret'), ownersOf('mail')], [['eve'], ['admin']])
    set('admin', LIST, entry, APPEND)
    assert.deepEqual(ownersOf('secret'), ['admin'])
  })

  it('rejects an author who may not write to the dead-letter topic', () => {
    set('admin', TOPIC, 'dlq.jobs')
    const eve = { subject: { principal: 'eve', host: '*' }, permissions: DENY_ALL }
    const change = { group, changes: new Map([[COPY, 'true']]), requested: [] }
    assert.deepEqual(decideOwners(image, change, eve), { deniedTopic: 'dlq.jobs' })
  })

  it('names whoever last changed a value that applies to a topic', () => {
    const random = new SimRandom(SEED)
    const pick = <T>(items: readonly T[]) => items[random.bytes(1)[0]! % items.length]!
    const pairs = ['a', 'b'].flatMap((topic) => [TOPIC, COPY].map((name) => [topic, name] as const))
    const entries = new Map<string, string>()
    const effective = () =>
      pairs.map(([topic, name]) => entries.get(`${topic}:${name}`) ?? settingOf(name))
    const authors: (string | undefined)[] = []
    for (let step = 0; step < 300; step++) {
      const [user, value, [topic, name]] = [`u${step}`, pick(['x', 'y', null]), pick(pairs)]
      const before = effective()
      if (pick([true, false])) {
        set(user, name, value)
        // A user who sets a group setting again takes it over.
        for (const [at, [one, other]] of pairs.entries()) {
          if (other === name && !entries.has(`${one}:${name}`)) authors[at] = user
        }
      } else {
        if (value === null) entries.delete(`${topic}:${name}`)
        else entries.set(`${topic}:${name}`, value)
        set(user, LIST, [...entries].map((entry) => entry.join('=')).join())
      }
      for (const [at, now] of effective().entries()) {
        if (now !== before[at]) authors[at] = user
        if (now === undefined) continue
        const owners = ownersOf(...pairs[at]!)
        // Removing an entry, or adding one, may repeat the value that applied before.
        const isRepeated = now === before[at] && owners.includes(user)
        if (isRepeated) authors[at] = user
        assert.ok(owners.includes(authors[at]!), `step ${step}`)
      }
    }
    for (const name of [LIST, TOPIC, COPY]) set('admin', name, null)
    assert.equal(overridesOf(image, DEAD_LETTER_OWNERS, group).size, 0)
  })
})
