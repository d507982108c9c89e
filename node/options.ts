/** Converts settings into options for the Kafka server and the coordinators. */
import { overrideName } from '../kafka/config/listener-overrides.ts'
import type { Settings } from '../kafka/config/settings.ts'
import { countsByAddress } from '../kafka/config/validators.ts'
import { ASSIGNORS } from '../kafka/coordinator/group/consumer/assignors.ts'
import {
  type ConsumerGroupOptions,
  DEFAULT_GROUP_OPTIONS,
  type GroupOptions,
} from '../kafka/coordinator/group/options.ts'
import {
  DEFAULT_TRANSACTION_OPTIONS,
  type TransactionOptions,
} from '../kafka/coordinator/transaction/options.ts'
import type { ConnectionLimits } from '../kafka/server/connection-limits.ts'
import type { ServerOptions } from '../kafka/server/options.ts'

const MINUTE_MS = 60_000

export function serverOptions(settings: Settings): Partial<ServerOptions> {
  const memoryBytes = settings.number('queued.max.request.bytes')
  const windowMs = settings.number('quota.window.size.seconds') * 1000
  return {
    ...(memoryBytes > 0 && { memoryBytes }),
    requestBytesMax: settings.number('socket.request.max.bytes'),
    idleMs: settings.number('connections.max.idle.ms'),
    failedLoginDelayMs: settings.number('connection.failed.authentication.delay.ms'),
    sessionMsMax: settings.number('connections.max.reauth.ms'),
    ...connectionLimits(settings),
    quotas: {
      burstMs: (settings.number('quota.window.num') - 1) * windowMs || windowMs,
      waitMsMax: windowMs,
    },
    fetchSessionsMax: settings.number('max.incremental.fetch.session.cache.slots'),
    fetchBytesMax: settings.number('fetch.max.bytes'),
  }
}

/** The broker's limits on client connections, or a listener's. They can be changed at runtime. */
export function connectionLimits(settings: Settings, listener?: string): ConnectionLimits {
  const name = (setting: string) =>
    listener === undefined ? setting : overrideName(listener, setting)
  const overrides = settings.text(name('max.connections.per.ip.overrides'))
  return {
    connectionsMax: settings.number(name('max.connections')),
    connectionsPerAddressMax: settings.number(name('max.connections.per.ip')),
    connectionsOfAddressMax: countsByAddress(overrides),
    connectionsPerSecondMax: settings.number(name('max.connection.creation.rate')),
  }
}

export function listenerLimits(settings: Settings): Map<string, ConnectionLimits> {
  return new Map(
    settings.clientListeners.map(({ name }) => [name, connectionLimits(settings, name)]),
  )
}

export function groupOptions(settings: Settings): GroupOptions {
  return {
    ...DEFAULT_GROUP_OPTIONS,
    minSessionTimeoutMs: settings.number('group.min.session.timeout.ms'),
    maxSessionTimeoutMs: settings.number('group.max.session.timeout.ms'),
    sizeMax: settings.number('group.max.size'),
    shareSizeMax: settings.number('group.share.max.size'),
    initialRebalanceDelayMs: settings.number('group.initial.rebalance.delay.ms'),
    offsetMetadataMax: settings.number('offset.metadata.max.bytes'),
    offsetsRetentionMs:
      settings.optionalText('offsets.retention.minutes') === null
        ? undefined
        : settings.number('offsets.retention.minutes') * MINUTE_MS,
    offsetsRetentionCheckMs: settings.number('offsets.retention.check.interval.ms'),
    commitTimeoutMs: settings.number('offsets.commit.timeout.ms'),
    consumer: consumerGroupOptions(settings),
  }
}

function consumerGroupOptions(settings: Settings): ConsumerGroupOptions {
  // Kafka also accepts the class names of its own assignors.
  const assignors = settings
    .list('group.consumer.assignors')
    .map((name) => name.replace(/^org\.apache\.kafka\..*\.(\w+)Assignor$/, '$1').toLowerCase())
    .filter((name) => ASSIGNORS.has(name))
  const policy = settings.text('group.consumer.migration.policy').toLowerCase()
  return {
    isEnabled: settings.list('group.coordinator.rebalance.protocols').includes('consumer'),
    assignors: assignors.length > 0 ? assignors : DEFAULT_GROUP_OPTIONS.consumer.assignors,
    sizeMax: settings.number('group.consumer.max.size'),
    canUpgrade: policy === 'upgrade' || policy === 'bidirectional',
    canDowngrade: policy === 'downgrade' || policy === 'bidirectional',
    regexRefreshMs: settings.number('group.consumer.regex.refresh.interval.ms'),
  }
}

export function transactionOptions(settings: Settings): TransactionOptions {
  return {
    ...DEFAULT_TRANSACTION_OPTIONS,
    timeoutMaxMs: settings.number('transaction.max.timeout.ms'),
    idExpirationMs: settings.number('transactional.id.expiration.ms'),
    idExpirationCheckMs: settings.number(
      'transaction.remove.expired.transaction.cleanup.interval.ms',
    ),
  }
}
