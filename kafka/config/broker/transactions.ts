/** Broker settings for producers and transactions. */
import { bool, CLUSTER, FIXED, int, type Setting, short } from '../definition.ts'
import { atLeast } from '../validators.ts'

export const TRANSACTIONS_SETTINGS: readonly Setting[] = [
  int('add.partitions.to.txn.retry.backoff.max.ms', 100, atLeast(0), FIXED).hasNoEffect(
    'the request waits for the previous transaction to finish, so it is not retried.',
  ),
  int('add.partitions.to.txn.retry.backoff.ms', 20, atLeast(1), FIXED).hasNoEffect(
    'the request waits for the previous transaction to finish, so it is not retried.',
  ),
  int('producer.id.expiration.check.interval.ms', 600_000, atLeast(1), FIXED).is(
    'How often the state of idle producers is checked against producer.id.expiration.ms.',
    { isInternal: true },
  ),
  int('producer.id.expiration.ms', 86_400_000, atLeast(1), CLUSTER).is(
    'How long the state of an inactive idempotent producer is kept.',
  ),
  int(
    'transaction.abort.timed.out.transaction.cleanup.interval.ms',
    10_000,
    atLeast(1),
    FIXED,
  ).hasNoEffect('each transaction is aborted as soon as it times out.'),
  int('transaction.max.timeout.ms', 900_000, atLeast(1), FIXED).is(
    'The maximum transaction timeout. A producer that requests a longer one is rejected.',
  ),
  bool('transaction.partition.verification.enable', true, null, CLUSTER).hasNoEffect(
    'transaction partitions are always verified.',
  ),
  int(
    'transaction.remove.expired.transaction.cleanup.interval.ms',
    3_600_000,
    atLeast(1),
    FIXED,
  ).is('How often the coordinator checks for expired transactional IDs.'),
  int('transaction.state.log.load.buffer.size', 5_242_880, atLeast(1), FIXED).hasNoEffect(
    'coordinators load their logs in 256 KiB chunks.',
  ),
  int('transaction.state.log.min.isr', 2, atLeast(1), FIXED).is(
    'The `min.insync.replicas` with which `__transaction_state` is created, if it has at ' +
      'least three replicas.',
  ),
  int('transaction.state.log.num.partitions', 50, atLeast(1), FIXED).is(
    'The partition count with which `__transaction_state` is created.',
  ),
  short('transaction.state.log.replication.factor', 3, atLeast(1), FIXED).is(
    'The replication factor with which `__transaction_state` is created, capped at the number ' +
      'of brokers.',
  ),
  int('transaction.state.log.segment.bytes', 104_857_600, atLeast(1), FIXED).is(
    'The segment size with which `__transaction_state` is created, raised to at least 1 MiB.',
  ),
  bool('transaction.two.phase.commit.enable', false, null, FIXED).hasNoEffect(
    'two-phase commit is not supported.',
  ),
  int('transactional.id.expiration.ms', 604_800_000, atLeast(1), FIXED).is(
    'How long an unused transactional ID is kept before it expires.',
  ),
]
