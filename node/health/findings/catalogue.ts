/**
 * Every kind of finding, with its severity and its alert. The runbook has the alert's name. The
 * names are an interface: they appear in JSON, in metric labels and in alert rules.
 *
 * The order is that of harm, and is the order in which findings are shown. A problem of one
 * application is never critical. A third value is the severity of an alert that pages nobody,
 * although its finding needs a repair and fails `odradek doctor`.
 */

export type Severity = 'critical' | 'warning' | 'info'

export const CATALOGUE = {
  // Causes, which explain other findings.
  'link-down': ['warning', 'LinkDown'],
  'node-down': ['critical', 'NodeDown'],
  'node-unreachable': ['warning', 'NodeDown'],
  'disk-full': ['critical', 'DiskFull'],
  'certificate-expired': ['critical', 'CertificateExpired'],
  'file-descriptors-exhausted': ['critical', 'FileDescriptorsExhausted'],
  'slow-node': ['warning', 'SlowNode'],
  'node-crashing': ['warning', 'NodeCrashing'],
  // The cluster fails some of its clients.
  'metadata-log-stalled': ['critical', 'MetadataLogStalled'],
  'offline-partitions': ['critical', 'OfflinePartitions'],
  'partition-not-writable': ['critical', 'PartitionNotWritable'],
  'coordinator-unavailable': ['critical', 'CoordinatorUnavailable'],
  'corrupt-records': ['critical', 'CorruptRecords'],
  'last-stable-offset-stuck': ['critical', 'LastStableOffsetStuck'],
  'object-store-unavailable': ['critical', 'ObjectStoreUnavailable'],
  'tier-damaged': ['critical', 'TierDamaged'],
  'leader-without-clients': ['warning', 'LeaderWithoutClients'],
  'tls-handshakes-failing': ['warning', 'TlsHandshakesFailing'],
  'share-state-writes-failing': ['warning', 'ShareStateWritesFailing'],
  'records-missing': ['warning', 'RecordsMissing'],
  'restore-stalled': ['critical', 'RestoreStalled', 'warning'],
  // The cluster tolerates fewer failures.
  'replica-offline': ['critical', 'ReplicaOffline', 'warning'],
  'under-replicated-partitions': ['warning', 'UnderReplicated'],
  'isr-flapping': ['warning', 'IsrFlapping'],
  'leader-lacks-records': ['warning', 'LeaderLacksRecords'],
  // An application does not work.
  'queue-full': ['warning', 'QueueFull'],
  'requests-rejected': ['warning', 'RequestsRejected'],
  'unread-records-deleted': ['warning', 'UnreadRecordsDeleted'],
  'transaction-open-for-long': ['warning', 'TransactionOpenForLong'],
  'dead-letters-blocked': ['warning', 'DeadLettersBlocked'],
  'jobs-failing': ['warning', 'JobsFailing'],
  'stuck-consumer': ['warning', 'StuckConsumer'],
  'rebalance-storm': ['warning', 'RebalanceStorm'],
  'mirror-stalled': ['critical', 'MirrorStalled', 'warning'],
  // No client has failed yet.
  'disk-filling': ['critical', 'DiskFullIn4h'],
  'connections-near-limit': ['warning', 'FdNearLimit'],
  'client-state-near-limit': ['warning', 'ClientStateNearLimit'],
  'certificate-expiring': ['warning', 'CertificateEnds'],
  'retention-hold-filling': ['warning', 'QueueRetentionHoldFilling'],
  'consumer-stale': ['warning', 'ConsumerStale'],
  'clock-off': ['warning', 'ClockOff'],
  'settings-differ': ['warning', 'SettingsDiffer'],
  'object-store-contested': ['critical', 'ObjectStoreContested', 'warning'],
  'backup-damaged': ['critical', 'BackupDamaged', 'warning'],
  'backup-failed': ['warning', 'BackupFailed'],
  'backup-overdue': ['warning', 'BackupOverdue'],
  'single-point-of-failure': ['warning', 'SinglePointOfFailure'],
  'hot-partition': ['warning', 'HotPartition'],
  'too-few-replicas': ['info', null],
  'uneven-placement': ['info', null],
  'mirror-lag': ['info', null],
  'queue-turns-limited': ['info', null],
  'node-leaving': ['info', null],
} as const satisfies Record<string, readonly [Severity, alert: string | null, ofAlert?: Severity]>

export type Kind = keyof typeof CATALOGUE

const KINDS: readonly string[] = Object.keys(CATALOGUE)

/** The HTTP API's name for `last-stable-offset-stuck`, if no coordinator knows the transaction. */
export const HANGING_TRANSACTION = 'hanging-transaction'

/** Returns the fields that all findings of a kind share. */
export function ofKind<K extends Kind>(kind: K): { kind: K; severity: Severity; runbook: string } {
  const [severity, alert] = CATALOGUE[kind]
  const runbook = `operate/runbooks.md#${alert?.toLowerCase() ?? 'health-warnings'}`
  return { kind, severity, runbook }
}

/** A warning of a later release is assumed to matter. */
export const severityOf = (kind: string): Severity => CATALOGUE[kind as Kind]?.[0] ?? 'warning'

/** A lower rank means more harm. A kind of a later release comes first, and mere notes last. */
export function rankOf({ kind, severity }: { kind: string; severity: Severity }): number {
  const rank = KINDS.indexOf(kind === HANGING_TRANSACTION ? 'last-stable-offset-stuck' : kind)
  return severity === 'info' ? KINDS.length + rank : rank
}
