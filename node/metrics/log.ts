/** Metrics for the logs on this node's disks. */

import type { Histogram } from '../../base/metrics.ts'
import type { Partition } from '../../replication/partition.ts'
import { type Family, labelled, perTopic, type Source, single } from './source.ts'

const SIZES: readonly Family[] = [
  byTopic(
    'odradek_log_size_bytes',
    'Size of the logs on this node in bytes, by topic.',
    ({ log }) => log.sizeBytes(),
  ),
  byTopic('odradek_log_segments', 'Number of log segments on this node, by topic.', ({ log }) =>
    log.segmentCount(),
  ),
  single(
    'odradek_producer_states',
    'gauge',
    'Number of idempotent producer states, summed over the logs on this node.',
    ({ replicas }) => replicas.producerStates,
  ),
  single(
    'odradek_producer_states_forgotten_total',
    'counter',
    'Idle producer states that were forgotten early, because producers took too much memory.',
    ({ node }) => node.clientState.idleProducers.forgottenCount,
  ),
  single(
    'odradek_log_open_files',
    'gauge',
    'Number of open segment files.',
    ({ node }) => node.store.probe.openFiles,
  ),
]

const WORK: readonly Family[] = [
  perDirectory(
    'odradek_log_append_seconds',
    'Duration of a log write to the page cache.',
    (source) => source.node.store.probe.writeSeconds,
  ),
  perDirectory(
    'odradek_log_flush_seconds',
    'Time to make the appends of a log durable, in its segment or in the journal.',
    (source) => source.node.store.probe.syncSeconds,
  ),
  single(
    'odradek_journal_commits_total',
    'counter',
    'Fsyncs of the write-ahead journal. Each covers the small appends of any number of partitions.',
    ({ node }) => node.store.probe.journalCommits,
  ),
  single(
    'odradek_journal_written_bytes_total',
    'counter',
    'Bytes written to the write-ahead journal.',
    ({ node }) => node.store.probe.journalBytes,
  ),
  single(
    'odradek_journal_checkpoints_total',
    'counter',
    'Completed checkpoints of the write-ahead journal, after which its space is reused.',
    ({ node }) => node.store.probe.journalCheckpoints,
  ),
  single(
    'odradek_journal_errors_total',
    'counter',
    'Failed writes and checkpoints of the write-ahead journal. Logs then fsync their segments.',
    ({ node }) => node.store.probe.journalErrors,
  ),
  single(
    'odradek_journal_incomplete_total',
    'counter',
    'Write-ahead journals that were corrupt or missing at startup.',
    ({ node }) => node.store.probe.journalLosses,
  ),
  single(
    'odradek_log_rolled_segments_total',
    'counter',
    'Log segments rolled because of their size or age.',
    ({ node }) => node.store.probe.rolledSegments,
  ),
  labelled(
    'odradek_log_segments_deleted_total',
    'counter',
    'Log segments deleted, by reason: time or size (retention), start_offset (below the ' +
      'log start offset) or compaction.',
    'reason',
    ({ node }) => Object.entries(node.store.probe.deletedSegments),
  ),
]

const FAILURES: readonly Family[] = [
  {
    name: 'odradek_log_corruptions_total',
    type: 'counter',
    help:
      'Log corruptions detected, by action. refused: corrupt records were not served; ' +
      'truncated: an incomplete write was removed after an unclean shutdown; rebuilt: an ' +
      'index, snapshot or checkpoint was rebuilt; distrusted: an invalid index entry was ' +
      'ignored; lost: a checkpoint could not be rebuilt.',
    collect({ node: { store } }, emit) {
      const { probe } = store
      emit({ action: 'refused' }, probe.corruptReads + probe.corruptSegments)
      emit({ action: 'truncated' }, probe.truncatedTails)
      emit(
        { action: 'rebuilt' },
        probe.rebuiltIndexes + probe.rebuiltSnapshots + probe.rebuiltCheckpoints,
      )
      emit({ action: 'distrusted' }, probe.distrustedIndexEntries)
      emit({ action: 'lost' }, probe.corruptCheckpoints)
    },
  },
  single(
    'odradek_log_recovery_seconds',
    'gauge',
    'Time spent on log recovery at the last startup, summed over all logs that were not ' +
      'closed cleanly.',
    ({ node }) => node.store.probe.recoverySeconds.sum,
  ),
  single(
    'odradek_log_recovered_bytes',
    'gauge',
    'Bytes read and validated by log recovery at the last startup.',
    ({ node }) => node.store.probe.recoveredBytes,
  ),
  single(
    'odradek_log_failed',
    'gauge',
    'Number of logs that are offline because an open, write or fsync failed.',
    ({ replicas }) => replicas.failedLogs.length,
  ),
  single(
    'odradek_log_full_disk_refusals_total',
    'counter',
    'Appends rejected because the disk was full.',
    ({ node }) => node.store.probe.fullDiskRejections,
  ),
]

const COMPACTION: readonly Family[] = [
  {
    name: 'odradek_compaction_seconds',
    type: 'histogram',
    help: 'Duration of a compaction pass over one log.',
    collect: ({ node }, emit) => emit({}, node.store.probe.cleaningSeconds),
  },
  {
    name: 'odradek_compaction_passes_total',
    type: 'counter',
    help: 'Compaction passes, by result: done or abandoned.',
    collect({ node: { store } }, emit) {
      emit({ result: 'done' }, store.probe.cleanings)
      emit({ result: 'abandoned' }, store.probe.abandonedCleanings)
    },
  },
  single(
    'odradek_compaction_reclaimed_bytes_total',
    'counter',
    'Bytes reclaimed by compaction: bytes read minus bytes written.',
    ({ node: { store } }) =>
      Math.max(0, store.probe.cleanedReadBytes - store.probe.cleanedWrittenBytes),
  ),
  single(
    'odradek_compaction_removed_records_total',
    'counter',
    'Records removed by compaction.',
    ({ node }) => node.store.probe.cleanedRecords,
  ),
  single(
    'odradek_compaction_dirty_ratio',
    'gauge',
    'Highest dirty ratio (uncompacted bytes divided by total bytes) of any compacted log ' +
      'at the last check.',
    ({ node }) => node.store.probe.dirtiestRatio,
  ),
  single(
    'odradek_compaction_uncleanable_logs',
    'gauge',
    'Number of logs marked as uncleanable because a compaction pass failed.',
    ({ node }) => node.store.probe.uncleanableLogs,
  ),
]

export const LOG_FAMILIES: readonly Family[] = [...SIZES, ...WORK, ...COMPACTION, ...FAILURES]

function byTopic(name: string, help: string, read: (replica: Partition) => number): Family {
  const all = ({ level, node }: Source) => (level === 'none' ? [] : node.partitions.all())
  return perTopic(name, 'gauge', help, all, read)
}

/** All log directories share one histogram, so `dir` is 'all' if there are several. */
function perDirectory(name: string, help: string, read: (source: Source) => Histogram): Family {
  return labelled(name, 'histogram', help, 'dir', (source) => {
    const directories = source.node.settings.logDirectories
    return [[directories.length === 1 ? directories[0]! : 'all', read(source)]]
  })
}
