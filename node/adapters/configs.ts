/** Serves DescribeConfigs and ListConfigResources from the settings and the metadata image. */

import {
  INVALID_REQUEST,
  INVALID_TOPIC_EXCEPTION,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import type {
  DescribeConfigsRequest,
  DescribeConfigsResponse,
} from '../../base/wire/messages/32-describe-configs.ts'
import type {
  ListConfigResourcesRequest,
  ListConfigResourcesResponse,
} from '../../base/wire/messages/74-list-config-resources.ts'
import { topicNameFault } from '../../base/wire/topic-names.ts'
import type { RequestContext } from '../../kafka/api/define.ts'
import {
  type DescribedSetting,
  describeBroker,
  describeClientMetrics,
  describeGroup,
  describeTopic,
} from '../../kafka/config/describe.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import type { ConfigsPort } from '../../kafka/control.ts'
import { overridesOf, parseConfigKey, RESOURCE } from '../../kafka/metadata/image/image.ts'
import {
  DEFAULT_REPLICAS,
  defaultReplicas,
  type Membership,
} from '../../kafka/metadata/topics/default-replicas.ts'
import type { Partitions } from '../replicas/partitions.ts'

interface ResourceError {
  readonly errorCode: number
  readonly errorMessage: string
}

export class NodeConfigs implements ConfigsPort {
  readonly #nodeId: number
  readonly #partitions: Partitions
  readonly #settings: () => Settings
  readonly #membership: () => Membership

  constructor(deps: {
    nodeId: number
    partitions: Partitions
    settings: () => Settings
    membership: () => Membership
  }) {
    this.#membership = deps.membership
    this.#nodeId = deps.nodeId
    this.#partitions = deps.partitions
    this.#settings = deps.settings
  }

  async describeConfigs(
    _context: RequestContext,
    request: DescribeConfigsRequest,
  ): Promise<DescribeConfigsResponse> {
    const defaults = new Map<number, DescribedSetting[]>()
    /** Describes the default settings of each resource type only once. */
    const describe = (type: number, name: string, keys: readonly string[] | null) => {
      const isDefault =
        type !== RESOURCE.broker &&
        (keys === null || keys.length === 0) &&
        overridesOf(this.#partitions.image, type, name).size === 0
      if (!isDefault) return this.#describe(type, name, keys)
      return defaults.getOrInsertComputed(type, () => this.#describe(type, name, null))
    }
    const results = request.resources.map(({ resourceType, resourceName, configurationKeys }) => {
      const error = this.#validate(resourceType, resourceName)
      const configs =
        error === undefined ? describe(resourceType, resourceName, configurationKeys) : []
      return {
        errorCode: error?.errorCode ?? 0,
        // On success, Kafka sends an empty error message here rather than null.
        errorMessage: error?.errorMessage ?? '',
        resourceType,
        resourceName,
        configs,
      }
    })
    return { results }
  }

  #describe(type: number, name: string, keys: readonly string[] | null) {
    const overrides = overridesOf(this.#partitions.image, type, name)
    if (type === RESOURCE.topic) return describeTopic(overrides, this.#settings(), keys)
    if (type === RESOURCE.group) return describeGroup(overrides, this.#settings(), keys)
    if (type === RESOURCE.broker) return this.#describeBroker(keys, name === '')
    return describeClientMetrics(overrides, this.#settings(), keys)
  }

  /** Some tools create topics with the default replication factor that they read here. */
  #describeBroker(keys: readonly string[] | null, isDefault: boolean): DescribedSetting[] {
    const settings = this.#settings()
    const value = String(defaultReplicas({ ...this.#membership(), settings }))
    return describeBroker(settings, keys, isDefault).map((row) =>
      row.name === DEFAULT_REPLICAS ? { ...row, value } : row,
    )
  }

  /** Returns the error if the resource cannot be described. */
  #validate(type: number, name: string): ResourceError | undefined {
    const invalid = (errorMessage: string) => ({ errorCode: INVALID_REQUEST, errorMessage })
    switch (type) {
      case RESOURCE.topic:
        if (this.#partitions.image.topics.has(name)) return undefined
        return missingTopic(name)
      case RESOURCE.broker:
        if (name === '' || name === String(this.#nodeId)) return undefined
        return invalid(
          `Unexpected broker id, expected ${this.#nodeId} or empty string, but received ${name}`,
        )
      case RESOURCE.group:
        return name === ''
          ? invalid('Default group resources are not allowed; specify a name.')
          : undefined
      case RESOURCE.clientMetrics:
        return name === ''
          ? invalid('Default client metrics resources are not allowed; specify a name.')
          : undefined
      case RESOURCE.brokerLogger:
        return invalid(`Broker logger resources (type ${type}) are not supported.`)
      default:
        return invalid(`Unsupported resource type: ${type}`)
    }
  }

  async listConfigResources(
    _context: RequestContext,
    request: ListConfigResourcesRequest,
  ): Promise<ListConfigResourcesResponse> {
    const { image } = this.#partitions
    const all = [
      ...[...image.topics.keys()].map((name) => ({ type: RESOURCE.topic, name })),
      ...[...image.brokers.keys()].flatMap((id) => [
        { type: RESOURCE.broker, name: String(id) },
        { type: RESOURCE.brokerLogger, name: String(id) },
      ]),
      ...[...image.configs.keys()]
        .map(parseConfigKey)
        .filter(({ type }) => type === RESOURCE.group || type === RESOURCE.clientMetrics),
    ]
    const wanted = new Set(request.resourceTypes)
    return {
      errorCode: 0,
      configResources: all
        .filter(({ type }) => wanted.size === 0 || wanted.has(type))
        .map(({ type, name }) => ({ resourceName: name, resourceType: type })),
    }
  }
}

function missingTopic(name: string): ResourceError {
  const fault = topicNameFault(name)
  return fault === undefined
    ? { errorCode: UNKNOWN_TOPIC_OR_PARTITION, errorMessage: `The topic '${name}' does not exist.` }
    : { errorCode: INVALID_TOPIC_EXCEPTION, errorMessage: fault }
}
