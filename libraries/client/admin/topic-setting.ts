/** Reads the settings that define a topic's meaning, which on Odradek needs only Read or Write. */

import { UserError } from '../../../base/errors.ts'
import {
  TOPIC_AUTHORIZATION_FAILED,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import { MEANING_SETTINGS, type MeaningSetting } from '../../../base/wire/topic-meaning.ts'
import type { Cluster } from '../cluster.ts'
import { hasCode } from '../errors.ts'
import * as configs from './configs.ts'
import { type AdminRequests, remoteRequests } from './requests.ts'
import { patient } from './setup.ts'
import type { ConfigValue } from './types.ts'

const EXIT_DENIED = 6

/** Throws UserError if the user may not read the settings, and KafkaError or ClientError. */
export async function readMeaning(
  requests: AdminRequests,
  topic: string,
): Promise<Map<string, ConfigValue>> {
  try {
    return await configs.readConfigs(requests, { topic }, undefined, MEANING_SETTINGS)
  } catch (cause) {
    if (!hasCode(cause, [TOPIC_AUTHORIZATION_FAILED])) throw cause
    const text =
      `the settings of topic ${topic} cannot be read; grant DescribeConfigs on it. ` +
      'On an Odradek cluster of this release, Read or Write is enough'
    throw new UserError(text, EXIT_DENIED, { code: 'unauthorized', cause })
  }
}

/** Returns undefined if the topic does not exist, or the broker does not know the setting. */
export async function topicSetting(
  cluster: Cluster,
  name: string,
  setting: MeaningSetting,
): Promise<string | undefined> {
  try {
    const found = await readMeaning(patient(remoteRequests(cluster)), name)
    return found.get(setting)?.value ?? undefined
  } catch (error) {
    if (hasCode(error, [UNKNOWN_TOPIC_OR_PARTITION])) return undefined
    throw error
  }
}
