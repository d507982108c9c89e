/** The rule for a client that this node keeps rejecting or throttling. */

import { counted, durationText, nameText } from '../../../base/units.ts'
import * as codes from '../../../base/wire/error-codes.ts'
import { topicNameFault } from '../../../base/wire/topic-names.ts'
import {
  type Episode,
  entryOf,
  MISSING_TOPIC,
  type Rejections,
} from '../../../kafka/server/rejections.ts'
import { ofKind } from '../findings/catalogue.ts'
import type { Finding } from '../findings/finding.ts'
import {
  DESCRIBE_CLUSTER,
  detailsOf,
  type Guarded,
  type Permission,
} from '../findings/visibility.ts'

const ACTIONS: readonly (readonly [causes: RegExp, action: string])[] = [
  [/AUTHORIZATION/, 'Grant the operation with `odradek acl allow`, or stop the client.'],
  [/SASL|AUTHENTICAT/, 'Give the client its current credentials and an enabled SASL mechanism.'],
  [/TOO_LARGE/, 'Send less at a time, or raise the limit, such as `max.message.bytes`.'],
  [
    /PRODUCER_FENCED|PRODUCER_EPOCH/,
    'Give each producer its own transactional ID, and end transactions within their timeout.',
  ],
  [/INSTANCE_ID/, 'Give each consumer its own `group.instance.id`.'],
  [
    /(UNKNOWN|MISSING)_TOPIC/,
    'Create the topic, or correct its name. If it was deleted on purpose, restart the client.',
  ],
  [/UNKNOWN_MEMBER/, 'Check that the consumer polls within its `max.poll.interval.ms`.'],
  [/_rate|_percentage/, 'Raise the quota that `odradek quota list` shows.'],
]

export function* rejectedRequests(
  node: number,
  rejections: Rejections,
  nowMs: number,
): Generator<Guarded<Finding>> {
  for (const episode of rejections.persistent(nowMs)) yield findingOf(node, episode, nowMs)
}

/** Metrics reveal neither transactional IDs nor which users exist, so those are only details. */
function findingOf(node: number, episode: Readonly<Episode>, nowMs: number): Guarded<Finding> {
  const { latest, isMixed, operations, count, sinceMs } = episode
  const { cause, api, claimedUser, clientId, host, resource, throttleMs } = latest
  const who = nameText(episode.client)
  const needs: Permission[] =
    resource === undefined ? [] : [['describe', resource.on, resource.name]]
  const named = !isMixed && (resource?.on === 'topic' || resource?.on === 'group') && resource
  const type = resource?.on.replace('Id', ' ID')
  const target = named
    ? `${type} ${nameText(named.name)}`
    : type && `${type === 'cluster' ? 'the' : 'a'} ${type}`
  const denied = [...operations].map((one) => one[0]!.toUpperCase() + one.slice(1)).join(' and ')
  const how = throttleMs === undefined ? 'rejected with' : 'throttled by'
  const what = `${denied ? `denied ${denied}` : `${how} ${cause}`}${target ? ` on ${target}` : ''}`
  const remedy =
    ACTIONS.find(([causes]) => causes.test(cause))?.[1] ?? 'Check the log of the client.'
  const entry = entryOf(episode.client, cause, named || undefined)
  const durationMs = Math.round(nowMs - sinceMs)
  return {
    ...ofKind('requests-rejected'),
    title: `${who} has been ${what} for ${durationText(durationMs)}`,
    ...(cause === MISSING_TOPIC && {
      title: `${who} has been asking for ${target ?? 'a topic'}, which does not exist`,
    }),
    resource: who,
    subject: { node, clientHost: host, ...(named && { [named.on]: named.name }) },
    conditions: [cause],
    evidence:
      `This has happened ${counted(count, 'time')} on node ${node}, most recently to a request ` +
      `${api ? `of type ${api} ` : ''}from ${host}.`,
    action:
      `${remedy} If this is intended, add ${entry} to the broker setting ` +
      '`expected.rejections`.',
    details: [
      ...detailsOf({ User: claimedUser, 'Client ID': clientId }),
      ...(resource && !named ? [{ label: `Latest ${type}`, value: resource.name, needs }] : []),
    ],
    durationMs,
    needs: [DESCRIBE_CLUSTER, ...(named ? needs : [])],
  }
}

/** The causes of rejections that are not the names of Kafka errors. */
const OTHER_CAUSES = [
  MISSING_TOPIC,
  'producer_byte_rate',
  'consumer_byte_rate',
  'request_percentage',
  'controller_mutation_rate',
  'connection_creation_rate',
  'max.connections',
  'ssl.principal.mapping.rules',
]

/** These rejections never name a topic. */
const WITHOUT_TOPIC = /^[a-z]|GROUP|CLUSTER|TRANSACTIONAL_ID|SASL|MEMBER|INSTANCE_ID/

/** Returns the entries of `expected.rejections` that can match no rejection. */
export function unmatchableRejections(list: string): string[] {
  // The name of a certificate's user contains commas, as in CN=backfill,O=shop.
  const entries = list.split(/(?<!=[^:]*),|,(?![^,:]*=)/).map((entry) => entry.trim())
  return entries.filter((entry) => {
    const parts = entry.split(':')
    const at = parts.findIndex(
      (part) => part !== 'NONE' && (Object.hasOwn(codes, part) || OTHER_CAUSES.includes(part)),
    )
    const client = parts.slice(0, at).join(':')
    if (at < 1 || /^(User:|["'[])|[*\s]$|:\w+[;\s]/.test(client)) return entry !== ''
    if (at === parts.length - 1) return false
    return (
      WITHOUT_TOPIC.test(parts[at]!) || topicNameFault(parts.slice(at + 1).join(':')) !== undefined
    )
  })
}
