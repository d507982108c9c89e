/**
 * The timings that decide whether a node is fit (docs/internals/node-fitness.md). They depend on
 * each other, so their order is asserted below. Retry intervals stay with the code that uses them.
 */
import { assert } from './assert.ts'

/** The longest supported round trip between two nodes. */
export const ROUND_TRIP_MS_MAX = 80
/** The default of `broker.slow.threshold.ms`. */
export const SLOW_THRESHOLD_MS = 100

export const RAFT_HEARTBEAT_MS = 150
/** The shortest election timeout, which also limits the lease of the controller's own broker. */
export const ELECTION_MS = 1000
export const ELECTION_MS_MAX = 1.5 * ELECTION_MS
/** A quorum that has had no leader for this long has most likely lost its majority. */
export const WITHOUT_CONTROLLER_MS = 2 * ELECTION_MS_MAX
/** A leader serves for this long after its lease, which cannot be renewed during an election. */
export const LEASE_GRACE_MS = WITHOUT_CONTROLLER_MS

/** The defaults of `broker.heartbeat.interval.ms` and `broker.session.timeout.ms`. */
export const HEARTBEAT_MS = 200
export const SESSION_MS = 6 * HEARTBEAT_MS
/** A controller outside the connected majority hands over within this many session timeouts. */
export const HANDOVER_SESSIONS = 5
/** A session lasts for this many of the stalls that most nodes have, up to Kafka's default. */
export const STALLS_PER_SESSION = 6
export const STRETCHED_SESSION_MS_MAX = 9000
/** The interval at which the controller judges the nodes. */
export const CHECK_MS = HEARTBEAT_MS / 2
/** If a check is this late, the controller's own process was paused. */
export const PAUSE_MS = 5 * CHECK_MS

/** A link is pinged at this interval, and closed if a response takes as long. */
export const KEEP_ALIVE_MS = 400
/** A ping that waits behind large messages gets up to this much longer. */
export const QUEUED_PING_MS = 5 * KEEP_ALIVE_MS
/** A node that cannot be called counts as running for this long after each of its messages. */
export const SENDING_FOR_MS = 1000
export const LINK_REPORT_MS = SENDING_FOR_MS / 4
/** The time in which a node that cannot be called learns of the failure and sends its report. */
export const FIRST_MESSAGE_MS = 400
/** A link has failed once it has been down for this long. */
export const LASTING_MS = 6 * LINK_REPORT_MS
/** A node that has been without the controller for this long sends its clients elsewhere. */
export const CUT_OFF_AFTER_MS = 3500
/** A leader drops a disconnected follower itself if the controller has not acted by then. */
export const DISCONNECTED_MAX_MS = 5000

/** A measurement of a disk or a link that has taken this long counts immediately. */
export const HANG_MS = 2000
/** Older measurements say nothing about the present. */
export const REPORT_AGE_MS = 5000
/** Keeps a disk that responds now and then from disconnecting the clients again and again. */
export const STALE_FOR_MS = 5000
/** The first probation. It doubles whenever the node is demoted again within RELAPSE_MS. */
export const PROBATION_MS = 20_000
export const PROBATION_MS_MAX = 2 ** 5 * PROBATION_MS
export const RELAPSE_MS = 30 * PROBATION_MS
/** A demoted node that has been silent for this long is down, and no longer merely slow. */
export const SILENCE_MS = 900_000
/** A node that has just registered may not be in DNS yet, so its first probation is short. */
export const NEWCOMER_MS = 5000
export const NEWCOMER_PROBATION_MS = 1000

const RENEWAL_MS = HEARTBEAT_MS + RAFT_HEARTBEAT_MS + 2 * ROUND_TRIP_MS_MAX
const LINK_FAILED_MS = 2 * KEEP_ALIVE_MS + LASTING_MS

assert(ROUND_TRIP_MS_MAX < SLOW_THRESHOLD_MS, 'a distant node is not slow')
assert(RENEWAL_MS + HEARTBEAT_MS < ELECTION_MS, 'a lease survives a lost heartbeat')
assert(RENEWAL_MS + PAUSE_MS < SESSION_MS, 'a pause that goes unnoticed ends no session')
assert(2 * KEEP_ALIVE_MS < ELECTION_MS, "a new controller knows of its predecessor's silence")
assert(10 * ROUND_TRIP_MS_MAX < QUEUED_PING_MS, "a full window gets through TCP's slow start")
assert(SESSION_MS < HANG_MS, 'a frozen node is fenced instead of demoted')
assert(LINK_FAILED_MS + ELECTION_MS < CUT_OFF_AFTER_MS, 'the controller moves before clients do')
assert(LINK_FAILED_MS < DISCONNECTED_MAX_MS, 'the controller decides before a leader does')
assert(LINK_FAILED_MS < NEWCOMER_MS, "a newcomer's failed link is found while it is new")
assert(PROBATION_MS_MAX < SILENCE_MS, 'silence is no shortcut through a probation')
