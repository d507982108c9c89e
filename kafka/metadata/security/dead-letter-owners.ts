/**
 * Remembers who made each dead-letter setting of a share group. The broker writes dead letters on
 * behalf of those users and with their ACLs, so configuring a group gives nobody access to a topic.
 * Each setting has its own owner, because a user who changes one does not vouch for the others.
 *
 * The owners are a config resource of a type that no client can name. A release that does not know
 * the type keeps and ignores it.
 */

import type { Subject } from '../../../base/security/authorizer.ts'
import { SHARE_TOPICS, shareTopicsOf } from '../../../base/wire/queue/share-topics.ts'
import type { ClientPermissions } from '../../client-permissions.ts'
import { type MetadataImage, overridesOf, RESOURCE } from '../image/image.ts'
import type { MetadataRecord } from '../image/records.ts'

/** The config resource type. */
export const DEAD_LETTER_OWNERS = 101
const TOPIC = 'errors.deadletterqueue.topic.name'
const COPY = 'errors.deadletterqueue.copy.record.enable'
const OWNED = [TOPIC, COPY]
export const APPEND = 2

/** The user who changes the settings. There is none if authorization is disabled. */
export interface Author {
  readonly subject: Subject
  readonly permissions: ClientPermissions
}

export interface GroupChange {
  readonly group: string
  readonly changes: Iterable<readonly [string, string | null]>
  readonly requested: Iterable<Requested>
}

export interface Requested {
  readonly name: string
  readonly value: string | null
  readonly configOperation?: number
}

interface Owned {
  readonly name: string
  readonly value: string
  /** The source topic of an entry in `share.topics`. Empty for a setting of the whole group. */
  readonly source: string
}

const keyOf = (source: string, name: string) => (source === '' ? name : `${source}/${name}`)

function ownedIn(settings: ReadonlyMap<string, string | null>): Map<string, Owned> {
  const owned = new Map<string, Owned>()
  for (const name of OWNED) {
    const value = settings.get(name) ?? null
    if (value !== null) owned.set(name, { name, value: value.trim(), source: '' })
  }
  for (const { topic: source, name = '', value } of shareTopicsOf(settings.get(SHARE_TOPICS))) {
    if (OWNED.includes(name)) owned.set(keyOf(source, name), { name, value, source })
  }
  return owned
}

/** Returns the key of the setting that applies to a source topic. */
const keyFor = (owned: ReadonlyMap<string, Owned>, source: string, name: string): string =>
  owned.has(keyOf(source, name)) ? keyOf(source, name) : name

/**
 * Returns the owners of the settings under which a group writes the dead letters of a topic. A
 * setting that was made without authorization has none.
 */
export function deadLetterOwners(
  image: MetadataImage,
  { groupId, topic, isCopied }: { groupId: string; topic: string; isCopied: boolean },
): { readonly setting: string; readonly owner: Subject }[] {
  const owned = ownedIn(overridesOf(image, RESOURCE.group, groupId))
  const owners = overridesOf(image, DEAD_LETTER_OWNERS, groupId)
  return (isCopied ? OWNED : [TOPIC]).flatMap((setting) =>
    // Without an entry for the topic, its key names the user who removed that entry.
    [...new Set([keyOf(topic, setting), keyFor(owned, topic, setting)])]
      .flatMap((key) => owners.get(key) ?? [])
      .map((stored) => ({ setting, owner: JSON.parse(stored) as Subject })),
  )
}

/** Makes the author the owner of the settings that they make, unless they may not write there. */
export function decideOwners(
  image: MetadataImage,
  { group, changes, requested }: GroupChange,
  author: Author | undefined,
): MetadataRecord[] | { readonly deniedTopic: string } {
  const settings = overridesOf(image, RESOURCE.group, group)
  const [before, after] = [ownedIn(settings), ownedIn(new Map([...settings, ...changes]))]
  // Setting a value again takes it over. Writing back a whole list does not take over its entries.
  const stated = ownedIn(
    new Map(
      [...requested]
        .filter(({ name, configOperation }) => name !== SHARE_TOPICS || configOperation === APPEND)
        .map(({ name, value }) => [name, value]),
    ),
  )
  const isMade = (key: string) =>
    stated.has(key) || before.get(key)?.value !== after.get(key)?.value
  const old = overridesOf(image, DEAD_LETTER_OWNERS, group)
  const owners = new Map(
    [...old].filter(([key]) => {
      const name = key.slice(key.indexOf('/') + 1)
      return after.has(key) ? !isMade(key) : after.has(name) && !isMade(name)
    }),
  )
  for (const [key, { name, source }] of new Map([...before, ...after])) {
    // Removing an entry applies the group's setting to its topic, so that is a choice too.
    if (author === undefined || !isMade(key) || !after.has(keyFor(after, source, name))) continue
    const topic = after.get(keyFor(after, source, TOPIC))?.value ?? ''
    if (topic !== '' && !mayWrite(author, topic)) return { deniedTopic: topic }
    owners.set(key, JSON.stringify(author.subject))
  }
  const resource = { resourceType: DEAD_LETTER_OWNERS, resourceName: group }
  return [...new Set([...old.keys(), ...owners.keys()])]
    .filter((name) => old.get(name) !== owners.get(name))
    .map((name) => ({ type: 'ConfigRecord', ...resource, name, value: owners.get(name) ?? null }))
}

const mayWrite = ({ permissions }: Author, topic: string): boolean =>
  permissions.allows('alter', 'cluster') || permissions.check('write', 'topic', topic)
