/**
 * Measures ACL checks in isolation, with 100,000 ACLs for 10,000 users: for topics that the client
 * has used before, for new topics, and after an ACL change.
 */

import { SILENT } from '../../../base/logger.ts'
import { realClock } from '../../../base/real/clock.ts'
import { realRandom } from '../../../base/real/random.ts'
import { OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from '../../../base/security/acls.ts'
import { Audit } from '../../../kafka/audit.ts'
import { CheckedAcls } from '../../../kafka/client-permissions.ts'
import { newUuid } from '../../../kafka/metadata/identity/meta-properties.ts'
import { replay } from '../../../kafka/metadata/image/apply.ts'
import { EMPTY_IMAGE } from '../../../kafka/metadata/image/image.ts'
import { decideCreateAcls } from '../../../kafka/metadata/testing/acls.ts'
import { ImageAuthorizer } from '../../../node/adapters/image-authorizer.ts'
import type { Results } from '../harness/benchmark.ts'

const ACLS = 100_000
const USERS = 10_000
const PER_REQUEST = 10_000
const TOPICS = 10
const WARM_CHECKS = 20_000_000
const COLD_CHECKS = 100_000
const CHANGES = 200

const aclOf = (number: number) => ({
  resourceType: RESOURCES.topic,
  resourceName: `topic-${number}`,
  resourcePatternType: number % 10 === 0 ? PATTERNS.prefixed : PATTERNS.literal,
  principal: `User:user-${number % USERS}`,
  host: '*',
  operation: OPERATIONS.write,
  permissionType: PERMISSIONS.allow,
})

const heapBytes = () => {
  globalThis.gc?.()
  return process.memoryUsage().heapUsed
}

export async function authorizationBenchmark(): Promise<Results> {
  const quorum = { image: EMPTY_IMAGE }
  const create = (from: number, count: number) => {
    const creations = Array.from({ length: count }, (_, i) => aclOf(from + i))
    const { records } = decideCreateAcls(quorum, { creations }, realRandom)
    quorum.image = replay(quorum.image, records, quorum.image.offset + records.length, 1).image
  }
  const before = heapBytes()
  for (let from = 0; from < ACLS; from += PER_REQUEST) create(from, PER_REQUEST)
  const port = new ImageAuthorizer(quorum, { superUsers: new Set(), allowsWithoutAcl: false })
  const firstMs = timeMs(() => port.epoch())
  const heapMb = (heapBytes() - before) / 1e6
  const audit = new Audit(realClock, SILENT)
  const clientOf = (user: number) =>
    new CheckedAcls(port, audit, { principal: `User:user-${user}`, host: '10.0.0.1' })

  const names = Array.from({ length: TOPICS }, (_, i) => `topic-${7 + i * USERS}`)
  // Only permissions for existing topics are cached.
  const topics = names.map(
    (name) => ({ type: 'TopicRecord', name, topicId: newUuid(realRandom) }) as const,
  )
  quorum.image = replay(quorum.image, topics, quorum.image.offset + topics.length, 1).image
  const client = clientOf(7)
  let allowed = 0
  const warmMs = timeMs(() => {
    for (let i = 0; i < WARM_CHECKS; i++) {
      if (client.check('write', 'topic', names[i % TOPICS]!)) allowed++
    }
  })
  if (allowed !== WARM_CHECKS) throw new Error('an ACL check that should pass was denied')
  const coldMs = timeMs(() => {
    for (let i = 0; i < COLD_CHECKS; i++) clientOf(i % USERS).allows('write', 'topic', `topic-${i}`)
  })
  let changeMs = 0
  for (let i = 0; i < CHANGES; i++) {
    create(ACLS + i, 1)
    changeMs += timeMs(() => client.check('write', 'topic', names[0]!))
  }
  return {
    'warm ns': (warmMs * 1e6) / WARM_CHECKS,
    'cold us': (coldMs * 1e3) / COLD_CHECKS,
    'after a change us': (changeMs * 1e3) / CHANGES,
    'first ms': firstMs,
    'heap MB': heapMb,
  }
}

function timeMs(run: () => void): number {
  const startedMs = performance.now()
  run()
  return performance.now() - startedMs
}
