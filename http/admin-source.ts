/** Supplies the HTTP endpoints with data from a node. */

import { type Exposition, PrometheusMetrics } from '../base/real/exposition.ts'
import type { World } from '../base/world.ts'
import { brokerSetting } from '../config/settings.ts'
import type { GroupSnapshot } from '../coordinator/group/group-reads.ts'
import { isInternalTopic } from '../kafka/api/topic-names.ts'
import type { Node } from '../node/node.ts'
import { httpTokensOf } from '../node/security/oauth-verifier.ts'
import { VERSION } from '../node/version.ts'
import {
  HttpAccessControl,
  type HttpCaller,
  type HttpDenial,
  type HttpPermissions,
  UNRESTRICTED,
} from './access-control.ts'
import type { AdminSource, Readiness } from './admin.ts'
import { clusterApi } from './cluster-api.ts'
import type { FaultControl } from './dev-faults.ts'
import { FAMILIES, registerFamilies, sourceOf } from './metrics/all.ts'
import { KAFKA_FAMILIES } from './metrics/kafka.ts'
import type { Source } from './metrics/source.ts'
import { notReadyReasons } from './readiness.ts'
import type { ApiServer } from './server/api-server.ts'
import { visibleSeries } from './visible-series.ts'

const WARN_EVERY_MS = 3_600_000

export class NodeAdmin implements AdminSource {
  readonly requiresLogin: boolean
  readonly api: ApiServer
  readonly #node: Node
  readonly #world: World
  readonly #source: Source
  readonly #metrics: PrometheusMetrics
  readonly #kafkaMetrics: PrometheusMetrics
  /** Created on first use. A drain may need it even if reading does not. */
  #accessControl: HttpAccessControl | undefined
  #nextWarningMs = Number.NEGATIVE_INFINITY

  /**
   * `metrics` is the registry shared with other components. The node's families are added to it.
   * `faults` exists only under `odradek dev`.
   */
  constructor(node: Node, world: World, metrics: PrometheusMetrics, faults?: FaultControl) {
    this.#node = node
    this.#metrics = metrics
    this.#kafkaMetrics = new PrometheusMetrics(world.clock, { hasProcess: false })
    this.#world = world
    this.requiresLogin = node.settings.boolean('http.login')
    const source = sourceOf(node, world)
    this.#source = source
    registerFamilies(metrics, FAMILIES, source)
    registerFamilies(this.#kafkaMetrics, KAFKA_FAMILIES, source)
    this.api = clusterApi(node, world, () => this.#access(), faults)
  }

  authenticate(caller: HttpCaller): Promise<HttpPermissions | HttpDenial> {
    return this.#access().authenticate(caller)
  }

  #access(): HttpAccessControl {
    this.#accessControl ??= accessControlOf(this.#node, this.#world)
    return this.#accessControl
  }

  readiness(): Readiness {
    const { state, settings, partitions, member } = this.#node
    const reasons =
      state === 'running'
        ? notReadyReasons(settings.nodeId, partitions.image, member.hasController())
        : [state]
    return { isReady: reasons.length === 0, state, reasons }
  }

  metrics(exposition: Exposition, permissions = UNRESTRICTED): Promise<readonly Buffer[]> {
    return this.#render(this.#metrics, exposition, permissions)
  }

  kafkaMetrics(exposition: Exposition, permissions = UNRESTRICTED): Promise<readonly Buffer[]> {
    return this.#render(this.#kafkaMetrics, exposition, permissions)
  }

  async #render(metrics: PrometheusMetrics, exposition: Exposition, permissions: HttpPermissions) {
    if (this.#source.level !== 'none') await this.#source.lags.refresh()
    const rendered = await metrics.render(exposition)
    if (permissions === UNRESTRICTED) return rendered
    const { clock, logger } = this.#world
    const { pieces, hidden } = await visibleSeries(rendered, permissions, clock)
    // Alerts on missing series never fire, so tell the operator about them.
    if (hidden > 0 && clock.monotonicMs() >= this.#nextWarningMs) {
      this.#nextWarningMs = clock.monotonicMs() + WARN_EVERY_MS
      logger.warn('Omitted the metrics of topics and groups that the user may not describe', {
        event: 'http.metrics_omitted',
        principal: permissions.principal,
        series: hidden,
      })
    }
    return pieces
  }

  findings() {
    const report = this.#node.health.report()
    return {
      isHealthy: report.findings.length === 0,
      ...report,
      warnings: this.#node.health.warnings(),
    }
  }

  cluster() {
    const { image } = this.#node.partitions
    return {
      clusterId: this.#node.identity.clusterId,
      version: VERSION,
      controller: this.#node.quorum.leaderId,
      metadataOffset: image.offset,
      nodes: [...image.brokers.values()].map((broker) => ({
        id: broker.id,
        epoch: broker.epoch,
        isFenced: broker.isFenced,
        rack: broker.rack,
        endpoints: broker.endpoints.map(({ name, host, port }) => ({ name, host, port })),
      })),
    }
  }

  quorum() {
    const { quorum, partitions } = this.#node
    return {
      leader: quorum.leaderId,
      epoch: quorum.leaderEpoch,
      highWatermark: quorum.highWatermark,
      appliedOffset: partitions.image.offset,
      // Only the leader knows the offsets of the other voters.
      voters: quorum.voters.map(({ nodeId, directoryId, logEndOffset }) => ({
        nodeId,
        directoryId,
        logEndOffset: logEndOffset < 0 ? null : logEndOffset,
        lag: logEndOffset < 0 ? null : Math.max(0, quorum.highWatermark - logEndOffset),
      })),
    }
  }

  topics(permissions = UNRESTRICTED) {
    const { image } = this.#node.partitions
    return [...image.topics.values()]
      .filter(({ name }) => permissions.allows('describe', 'topic', name))
      .map((topic) => ({
        name: topic.name,
        id: topic.id,
        isInternal: isInternalTopic(topic.name),
        partitions: topic.partitions.length,
      }))
      .sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  topic(name: string) {
    const topic = this.#node.partitions.image.topics.get(name)
    if (topic === undefined) return undefined
    return {
      name,
      id: topic.id,
      isInternal: isInternalTopic(name),
      partitions: topic.partitions.map(({ index, leader, leaderEpoch, replicas, isr }) => {
        const hosted = this.#node.partitions.find(name, index)
        return {
          index,
          leader,
          leaderEpoch,
          replicas,
          isr,
          logStartOffset: hosted?.logStartOffset ?? null,
          highWatermark: hosted?.highWatermark ?? null,
          logEndOffset: hosted?.logEndOffset ?? null,
          sizeBytes: hosted?.log.sizeBytes() ?? null,
        }
      }),
    }
  }

  groups(permissions = UNRESTRICTED) {
    return [...this.#node.groups.snapshot()]
      .filter(({ groupId }) => permissions.allows('describe', 'group', groupId))
      .map((group) => withVisibleOffsets(group, permissions))
  }

  /** Includes the lag of each committed offset, which is null if no replica responds. */
  async group(name: string, permissions = UNRESTRICTED) {
    const whole = this.#node.groups.groupSnapshot(name)
    if (whole === undefined) return undefined
    const group = withVisibleOffsets(whole, permissions)
    const lags = await this.#node.lags.measure(group.offsets)
    const offsets = group.offsets.map((one, at) => {
      return { ...one, lag: lags[at]?.isKnown ? lags[at].records : null }
    })
    return { ...group, offsets }
  }

  async throughput(permissions = UNRESTRICTED) {
    const { completeSeconds: _, ...all } = await this.#node.throughput.read()
    const partitions = all.partitions.filter(({ topic }) =>
      permissions.allows('describe', 'topic', topic),
    )
    return { ...all, partitions }
  }

  async drain(timeoutMs: number) {
    const node = this.#node
    const isDrained = await node.drain(timeoutMs)
    const stranded = [...node.quorum.image.topics.values()]
      .flatMap(({ partitions }) => [...partitions.values()])
      .filter(({ replicas, isr }) => {
        const { nodeId } = node.settings
        return replicas.includes(nodeId) && isr.every((id) => id === nodeId)
      })
    return { isDrained, hasSuccessor: node.hasSuccessor(), strandedPartitions: stranded.length }
  }

  config() {
    return Object.fromEntries(
      [...this.#node.settings.statics].map(([name, value]) => [
        name,
        isSecret(name) ? '(hidden)' : value,
      ]),
    )
  }
}

/** As in OffsetFetch, a committed offset also needs Describe on its topic. */
function withVisibleOffsets(group: GroupSnapshot, permissions: HttpPermissions): GroupSnapshot {
  const offsets = group.offsets.filter(({ topic }) =>
    permissions.allows('describe', 'topic', topic),
  )
  return { ...group, offsets }
}

const SECRET = /password|secret|\.key$|jaas|credential/i
const isSecret = (name: string) => SECRET.test(name) || brokerSetting(name)?.type === 'PASSWORD'

function accessControlOf({ settings, member }: Node, world: World): HttpAccessControl {
  const { clock, logger, random } = world
  return new HttpAccessControl({
    clock,
    logger,
    users: member.users,
    authorizer: member.authorizer,
    tokens: httpTokensOf(settings, world),
    failedLoginDelayMs: settings.number('connection.failed.authentication.delay.ms'),
    randomBytes: (count) => random.bytes(count),
  })
}
