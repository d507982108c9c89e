/** Creates the topics and users of a test cluster. It asks the controller, so no ACL applies. */
import { type Clock, delay } from '../base/clock.ts'
import { UserError } from '../base/errors.ts'
import { realRandom } from '../base/real/random.ts'
import { NONE, TOPIC_ALREADY_EXISTS } from '../base/wire/errors.ts'
import { createTopics } from '../kafka/api/19-create-topics.ts'
import { alterUserScramCredentials } from '../kafka/api/51-alter-user-scram-credentials.ts'
import { upsertionsOf } from '../libraries/client/admin/users.ts'
import type { Node } from '../node/node.ts'
import type { Declared } from './declared.ts'
import type { TestClusterOptions, TestTopic } from './options.ts'
import type { Pump } from './pump.ts'

const TIMEOUT_MS = 30_000
const POLL_MS = 5
const BROKER_DEFAULT = -1

/** Resolves when every node knows the topics and users. Throws UserError. */
export async function provision(
  nodes: readonly Node[],
  { topics = [], users = {} }: TestClusterOptions,
  { clock, pump }: { readonly clock: Clock; readonly pump: Pump },
  declared?: Declared,
): Promise<void> {
  const { member, settings, quorum } = nodes[0]!
  const untilAll = async (holds: (node: Node) => boolean) => {
    while (!nodes.every(holds)) await delay(clock, POLL_MS)
  }
  // The controller creates these users only while there are no others.
  if (settings.optionalText('sasl.first.users')) {
    await untilAll((node) => node.quorum.image.users.size > 0)
  }
  const createUser = async (name: string, password: string) => {
    const upsertions = await pump.waitFor(upsertionsOf(realRandom, name, password))
    const request = { deletions: [], upsertions }
    const { results } = await member.client.ask(alterUserScramCredentials, request)
    for (const { errorCode, errorMessage } of results) {
      if (errorCode !== NONE) throw new UserError(`cannot create user '${name}': ${errorMessage}`)
    }
  }
  for (const [name, password] of Object.entries(users)) await createUser(name, password)
  await declared?.apply(nodes[0]!, clock, async (name) => {
    if (!Object.hasOwn(users, name)) await createUser(name, name)
  })
  if (topics.length > 0) {
    const wanted = topics.map((one) => creatable(typeof one === 'string' ? { name: one } : one))
    const request = { topics: wanted, timeoutMs: TIMEOUT_MS, validateOnly: false }
    const response = await member.client.ask(createTopics, request)
    for (const { name, errorCode, errorMessage } of response.topics) {
      if (errorCode === NONE || errorCode === TOPIC_ALREADY_EXISTS) continue
      throw new UserError(`cannot create topic '${name}': ${errorMessage}`)
    }
  }
  const { offset } = quorum.image
  await untilAll((node) => node.quorum.image.offset >= offset)
  for (const node of nodes) await node.partitions.settled()
}

function creatable({ name, partitions, replicationFactor, configs = {} }: TestTopic) {
  return {
    name,
    numPartitions: partitions ?? BROKER_DEFAULT,
    replicationFactor: replicationFactor ?? BROKER_DEFAULT,
    assignments: [],
    configs: Object.entries(configs).map(([key, value]) => ({ name: key, value: String(value) })),
  }
}
