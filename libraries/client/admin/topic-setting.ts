/** Reads one setting of a topic, which the client may not be authorized to do. */

import {
  TOPIC_AUTHORIZATION_FAILED,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import type { Cluster } from '../cluster.ts'
import { hasCode } from '../errors.ts'
import * as configs from './configs.ts'
import { remoteRequests } from './requests.ts'
import { readConfigs } from './setup.ts'

/** Whether the DescribeConfigs ACL is missing. Does not wait for a topic that does not exist. */
export function hasHiddenSettings(cluster: Cluster, topic: string): Promise<boolean> {
  return configs.readConfigs(remoteRequests(cluster), { topic }).then(
    () => false,
    (error: unknown) => hasCode(error, [TOPIC_AUTHORIZATION_FAILED]),
  )
}

/** Returns undefined if the topic does not exist, and null if it may not be described. */
export async function topicSetting(
  cluster: Cluster,
  name: string,
  setting: string,
): Promise<string | null | undefined> {
  try {
    return (await readConfigs(cluster, { topic: name })).get(setting)?.value ?? null
  } catch (error) {
    if (hasCode(error, [TOPIC_AUTHORIZATION_FAILED])) return null
    if (hasCode(error, [UNKNOWN_TOPIC_OR_PARTITION])) return undefined
    throw error
  }
}
