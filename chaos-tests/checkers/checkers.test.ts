/** Tests each checker with a history that violates it, and with a valid history. */
import assert from 'node:assert/strict'
import { CHECKERS, checkAll } from './all.ts'
import { doubleOwners, groupExpiry, staleCommits } from './groups.ts'
import { checkedGuarantees } from './guarantees.ts'
import {
  type Entry,
  type Poll,
  type Put,
  parse,
  type Row,
  type Send,
  serialize,
  type Table,
} from './history.ts'
import { FINAL_SESSION } from './log-index.ts'
import { metadataOrder } from './metadata.ts'
import { NO_WRITES } from './writes.ts'

let clockMs = 0
const tick = () => ++clockMs

function send(
  values: readonly string[],
  offset: number | undefined,
  more: Partial<Send> = {},
): Send {
  return {
    op: 'send',
    client: 'p',
    producer: 'p',
    topic: 't',
    partition: 0,
    acks: -1,
    isIdempotent: true,
    values,
    startMs: tick(),
    endMs: tick(),
    outcome: offset === undefined ? 'unknown' : 'ok',
    ...(offset === undefined ? {} : { offset }),
    ...more,
  }
}

function poll(
  fromOffset: number,
  records: readonly (readonly [number, string])[],
  more: Partial<Poll> = {},
): Poll {
  return {
    op: 'poll',
    client: 'c',
    session: 'c',
    topic: 't',
    partition: 0,
    fromOffset,
    toOffset: (records.at(-1)?.[0] ?? fromOffset - 1) + 1,
    records,
    startMs: tick(),
    endMs: tick(),
    ...more,
  }
}

function put(rows: readonly Row[], offset: number | undefined): Put {
  return {
    op: 'put',
    client: 'p',
    topic: 'k',
    partition: 0,
    rows,
    startMs: tick(),
    endMs: tick(),
    outcome: offset === undefined ? 'unknown' : 'ok',
    ...(offset === undefined ? {} : { offset }),
  }
}

function table(rows: Table['rows'], more: Partial<Table> = {}): Table {
  return {
    op: 'table',
    client: 'c',
    topic: 'k',
    partition: 0,
    isCalm: true,
    toOffset: (rows.at(-1)?.[0] ?? -1) + 1,
    deletionMs: 1000,
    rows,
    startMs: tick(),
    endMs: tick(),
    ...more,
  }
}

const final = (records: readonly (readonly [number, string])[], more: Partial<Poll> = {}) =>
  poll(0, records, { session: FINAL_SESSION, ...more })

const vote = (term: number, votedId: number): Entry => {
  return { op: 'vote', node: 1, life: 1, voter: '', term, votedId, atMs: tick() }
}

const latest = (offset: number): Entry => {
  return {
    op: 'latest',
    client: 'w',
    topic: 't',
    partition: 0,
    offset,
    startMs: tick(),
    endMs: tick(),
  }
}

const search = (offset: number, expected: number): Entry => {
  const place = { topic: 't', partition: 0, timestampMs: 5 }
  return { op: 'search', client: 'w', ...place, offset, expected, startMs: tick(), endMs: tick() }
}

const bookmark = (did: 'set' | 'delete' | 'look', offset: number): Entry => {
  const common = { group: 'g', did, offset, outcome: 'ok' } as const
  return { op: 'bookmark', client: 'b', ...common, startMs: tick(), endMs: tick() }
}

const assign = (member: string, generation: number, offset: number): Entry => ({
  op: 'assign',
  client: member,
  group: 'g',
  generation,
  member,
  owned: [{ topic: 't', partition: 0, offset }],
  startMs: tick(),
  endMs: tick(),
})

const commit = (member: string, generation: number, offset: number): Entry => ({
  op: 'commit',
  client: member,
  group: 'g',
  generation,
  member,
  offsets: [{ topic: 't', partition: 0, offset }],
  startMs: tick(),
  endMs: tick(),
  outcome: 'ok',
})

const trim = (offset: number, outcome: 'ok' | 'unknown' = 'ok'): Entry => ({
  op: 'trim',
  client: 'd',
  topic: 't',
  partition: 0,
  offset,
  startMs: tick(),
  endMs: tick(),
  outcome,
})

const replica = (node: number, crcs: readonly number[], logStartOffset = 0): Entry => ({
  op: 'replica',
  topic: 't',
  partition: 0,
  node,
  logStartOffset,
  highWatermark: crcs.length,
  batches: crcs.map((crc, offset) => [offset, offset, crc] as const),
})

const leader = (node: number, epoch: number): Entry => {
  return { op: 'leader', scope: 'raft', node, epoch, atMs: tick() }
}

const watermark = (offset: number, boot = 1): Entry => {
  return { op: 'watermark', scope: 't-0', node: 1, boot, offset, atMs: tick() }
}

const behind = (endOffset: number): Entry => ({
  op: 'behind',
  scope: 't-0',
  node: 2,
  eligible: [1, 2],
  endOffset,
  highWatermark: 4,
  atMs: tick(),
})

const displaced = (found: readonly string[]): Entry => {
  return { op: 'displaced', scope: 't-0', node: 2, directory: 'old', found, atMs: tick() }
}

const fewer = (isr: readonly number[], exempt: readonly number[] = []): Entry => {
  return { op: 'fewer', scope: 't-0', gone: [1], replicas: [2, 3], isr, exempt, atMs: tick() }
}

const memory = (usedBytes: number): Entry => {
  return { op: 'memory', node: 1, what: 'answers', usedBytes, limitBytes: 1000, atMs: tick() }
}

const remade = (values: readonly string[], found: readonly string[]): Entry => {
  const times = { client: 'r', startMs: tick(), endMs: tick() }
  return { op: 'remade', topic: 'r', topicId: 'id', values, acknowledged: values, found, ...times }
}

const transacted = (more: Partial<Extract<Entry, { op: 'transacted' }>>): Entry => {
  const common = { id: 'x', value: 'a', isFenced: false, outcome: 'committed' as const }
  return { op: 'transacted', client: 'x', ...common, startMs: tick(), endMs: tick(), ...more }
}

const committedRead = (found: readonly string[][], isStuck = false): Entry => {
  const common = { id: 'x', found, isFinal: !isStuck, isStuck }
  return { op: 'committed-read', client: 'x', ...common, startMs: tick(), endMs: tick() }
}

const fault = (name: string, forMs = 0): Entry => {
  return { op: 'fault', name, target: 'all', atMs: tick(), forMs }
}

const admin = (more: Partial<Extract<Entry, { op: 'admin' }>>): Entry => ({
  op: 'admin',
  client: 'a',
  action: 'read',
  topic: 't',
  startMs: tick(),
  endMs: tick(),
  outcome: 'ok',
  ...more,
})

/** An invalid history for each violation code. */
const BROKEN: Readonly<Record<string, () => Entry[]>> = {
  'lost-write': () => [send(['a'], 0), send(['b'], 1), final([[1, 'b']])],
  unseen: () => [send(['a'], 0), send(['b'], 1), final([[0, 'a']])],
  'lost-start': () => [
    send(['a'], 0),
    send(['b'], 1),
    poll(1, [[1, 'b']], { session: FINAL_SESSION }),
  ],
  'early-deletion': () => {
    const sent = send(['a'], 0)
    return [sent, { ...trim(1, 'unknown'), startMs: 1, endMs: sent.startMs + 5, retentionMs: 6 }]
  },
  'old-topic-read': () => [remade(['a'], ['old', 'a'])],
  'torn-transaction': () => [transacted({ outcome: 'unknown' }), committedRead([['a'], []])],
  'aborted-read': () => [transacted({ outcome: 'aborted' }), committedRead([['a'], ['a']])],
  zombie: () => [transacted({ isFenced: true }), committedRead([['a'], ['a']])],
  'lost-job': () => [
    { op: 'job', client: 'q', value: 'a', startMs: tick(), endMs: tick(), outcome: 'ok', runs: 0 },
  ],
  'stuck-stable-offset': () => [committedRead([[], []], true)],
  'new-topic-lost': () => [remade(['a', 'b'], ['a'])],
  'deleted-read': () => [send(['a'], 0), trim(1), poll(0, [[0, 'a']])],
  'inconsistent-offsets': () => [send(['a'], 0), send(['b'], undefined), poll(0, [[0, 'b']])],
  duplicate: () => [
    send(['a'], 0),
    poll(0, [
      [0, 'a'],
      [1, 'a'],
    ]),
  ],
  'vanished-read': () => [send(['a'], undefined), poll(0, [[0, 'a']]), final([])],
  'unwritten-read': () => [poll(0, [[0, 'damaged: x']])],
  'damaged-read': () => [{ op: 'damaged', client: 'c', error: 'checksum', atMs: tick() }],
  'producer-order': () => {
    const [first, second] = [send(['a'], 1), send(['b'], 0)]
    return [{ ...first, endMs: second.endMs! }, second]
  },
  'realtime-inversion': () => [send(['a'], 1), send(['b'], 0, { producer: 'q' })],
  'int-nonmonotonic-poll': () => [
    send(['a', 'b'], 0),
    poll(
      0,
      [
        [1, 'b'],
        [0, 'a'],
      ],
      { toOffset: 2 },
    ),
  ],
  'nonmonotonic-poll': () => [send(['a'], 0), poll(0, [[0, 'a']]), poll(0, [[0, 'a']])],
  'poll-skip': () => [send(['a', 'b', 'c'], 0), poll(0, [[0, 'a']]), poll(2, [[2, 'c']])],
  'int-poll-skip': () => [
    send(['a', 'b', 'c'], 0),
    poll(0, [
      [0, 'a'],
      [2, 'c'],
    ]),
  ],
  'lost-key': () => [put([['x', 'a']], 0), put([['x', 'b']], 1), table([[0, 'x', 'a']])],
  'unwritten-row': () => [put([['x', 'a']], 0), table([[0, 'y', 'a']])],
  'row-order': () => [
    put(
      [
        ['x', 'a'],
        ['y', 'b'],
      ],
      0,
    ),
    table([
      [1, 'y', 'b'],
      [0, 'x', 'a'],
    ]),
  ],
  'wrong-bookmark': () => [bookmark('set', 5), bookmark('delete', -1), bookmark('look', 5)],
  'wrong-search': () => [search(3, 3), search(4, 3)],
  'stale-latest': () => [send(['a', 'b'], 0), latest(1)],
  'end-goes-back': () => [latest(5), latest(4)],
  'watermark-goes-back': () => [watermark(5), watermark(4)],
  'in-sync-behind': () => [watermark(4), behind(3)],
  'in-sync-without-disk': () => [displaced(['new'])],
  'replica-given-up': () => [fewer([2])],
  'double-owner': () => [assign('m', 1, -1), assign('n', 1, -1)],
  'offset-commit-regress': () => [commit('m', 1, 5), assign('n', 2, 4)],
  'stale-commit': () => [assign('m', 1, -1), assign('n', 2, -1), commit('m', 1, 5)],
  'unprocessed-commit': () => [
    send(['a', 'b'], 0),
    poll(0, [[0, 'a']], { processedBy: 'g' }),
    {
      op: 'committed',
      client: 'm',
      group: 'g',
      offsets: [{ topic: 't', partition: 0, offset: 2 }],
      startMs: tick(),
      endMs: tick(),
    },
  ],
  'two-leaders': () => [leader(1, 7), leader(2, 7)],
  'vote-goes-back': () => [vote(7, 2), vote(7, 3)],
  'vote-not-durable': () => [
    { op: 'elected', term: 7, node: 1, voters: 3, backers: [1], atMs: tick() },
  ],
  'replica-divergence': () => [replica(1, [11, 12]), replica(2, [11, 13])],
  'metadata-not-linear': () => [
    admin({ action: 'create', partitions: 3 }),
    admin({ action: 'read', partitions: 0 }),
  ],
  'memory-bound': () => [memory(1001)],
  'slow-writes': () => [
    fault('slow by', 1),
    fault('healed', 0),
    ...['a', 'b', 'c', 'd'].map((value, offset) => send([value], offset)),
    fault('load ends'),
    final(['a', 'b', 'c', 'd'].map((value, offset) => [offset, value])),
  ],
  unavailable: () => [
    fault('healed', 1),
    fault('later'),
    send(['a'], undefined),
    send(['b'], 0),
    fault('load ends'),
    final([[0, 'b']]),
  ],
}

/** Returns a history of operations that may look wrong but are allowed. */
function validHistory(): Entry[] {
  return [
    send(['a', 'b'], 0),
    // With acks=1, a record may be lost and its offset reused.
    send(['x'], 2, { acks: 1, isIdempotent: false, producer: 'q' }),
    send(['c'], 2),
    send(['d'], undefined),
    // A producer without idempotence may write a duplicate when it retries.
    send(['e'], 4, { isIdempotent: false, producer: 'r', acks: -1 }),
    poll(0, [
      [0, 'a'],
      [1, 'b'],
    ]),
    poll(2, [
      [2, 'c'],
      [3, 'e'],
      [4, 'e'],
    ]),
    latest(5),
    latest(5),
    watermark(5),
    watermark(3, 2),
    behind(5),
    displaced(['new', 'old']),
    fewer([3, 2]),
    memory(1000),
    assign('m', 1, -1),
    commit('m', 1, 2),
    assign('n', 2, 2),
    commit('n', 2, 5),
    leader(1, 7),
    leader(2, 8),
    replica(1, [11, 12]),
    replica(2, [11, 12, 13]),
    replica(3, [10, 12], 1),
    admin({ action: 'create', partitions: 3 }),
    admin({ action: 'grow', partitions: 4, outcome: 'unknown' }),
    admin({ action: 'read', partitions: 3 }),
    admin({ action: 'read', partitions: 4 }),
    admin({ action: 'describe', config: 0 }),
    admin({ action: 'configure', config: 7 }),
    admin({ action: 'describe', config: 7 }),
    admin({ action: 'read', partitions: 4 }),
    admin({ action: 'delete', outcome: 'unknown' }),
    admin({ action: 'read', partitions: 0 }),
    transacted({}),
    transacted({ value: 'b', outcome: 'aborted' }),
    transacted({ value: 'c', outcome: 'unknown' }),
    transacted({ value: 'd', outcome: 'unknown', isFenced: true }),
    committedRead([
      ['a', 'c'],
      ['a', 'c'],
    ]),
    final([
      [0, 'a'],
      [1, 'b'],
      [2, 'c'],
      [3, 'e'],
      [4, 'e'],
    ]),
  ]
}

describe('chaos-tests/checkers', () => {
  for (const [name, history] of Object.entries(BROKEN)) {
    it(`finds ${name}`, () => {
      const found = checkAll(history())
      assert.ok(
        found.some(({ checker }) => checker === name),
        `found ${found.map(({ checker }) => checker).join(', ') || 'nothing'}`,
      )
      const evidence = { history: [], violations: [{ checker: name, message: '' }], observed: {} }
      const row = checkedGuarantees(evidence, NO_WRITES).find(({ violations }) => violations > 0)
      assert.ok(row?.unit, `${name} belongs to no guarantee in guarantees.ts`)
    })
  }

  it('has a broken history for each checker', () => {
    const histories = Object.values(BROKEN).map((history) => history())
    for (const checker of CHECKERS) {
      assert.ok(
        histories.some((history) => checker(history).length > 0),
        `${checker.name} finds something`,
      )
    }
  })

  it('finds no violation in a valid history', () => assert.deepEqual(checkAll(validHistory()), []))

  it('ignores members that were removed from the group before their assignment arrived', () => {
    const lost = [assign('m', -1, -1), assign('n', -1, -1), commit('n', 1, 3)]
    assert.deepEqual([...doubleOwners(lost), ...staleCommits(lost)], [])
  })

  it('lets generations restart after an empty group without commits has expired', () => {
    const at = (entry: Entry, startMs: number): Entry => {
      return { ...entry, startMs, endMs: startMs + 1 } as Entry
    }
    const day = 86_400_000
    const history = [
      ...[at(assign('m', 1, -1), 1), at(assign('n', 2, -1), 5)],
      ...[at(assign('o', 1, -1), day), at(commit('o', 1, 3), day + 5)],
    ]
    assert.deepEqual([...doubleOwners(history), ...staleCommits(history)], [])
    // A generation whose assignment is lost appears in no history, so any can be the first.
    for (const generation of [1, 2, 3]) {
      const [m, n] = [assign('m', generation, -1), assign('n', generation, -1)]
      assert.deepEqual(doubleOwners([at(m, 1), at(n, day)]), [])
      assert.equal(doubleOwners([at(m, day), at(n, day)]).length, 1)
      const countWith = (member: string, atMs: number) =>
        doubleOwners([at(m, 1), at(n, day), at(commit(member, generation, 2), atMs)]).length
      assert.equal(countWith('m', 3), 1)
      assert.equal(countWith('m', day + 5), 1, 'm is still a member, so the group was never empty')
      assert.equal(countWith('n', day + 5), 0)
      const rejoined = [at(m, 1), at(n, day), at(assign('m', generation + 1, -1), day + 5)]
      assert.deepEqual(doubleOwners([...rejoined, at(commit('m', generation + 1, 2), day + 9)]), [])
    }
    const early = [at(assign('m', 1, -1), 1), at(assign('n', 1, -1), 1000)]
    assert.equal(doubleOwners(early).length, 1)
    assert.deepEqual(doubleOwners([groupExpiry(500), ...early]), [])
    const meanwhile = { ...assign('o', 1, -1), startMs: 599_000, endMs: 601_000 } as Entry
    assert.deepEqual(doubleOwners([...history.slice(0, 2), meanwhile]), [])
    const kept = [...history, at(commit('m', 1, 2), 3)]
    assert.equal(doubleOwners(kept).length, 1)
    assert.equal(staleCommits(kept).length, 1)
  })

  it('finds a config change that is later reverted', () => {
    const history = [
      admin({ action: 'create', partitions: 3 }),
      admin({ action: 'configure', config: 7 }),
      admin({ action: 'describe', config: 0 }),
    ]
    assert.match(metadataOrder(history)[0]!.message, /not linearizable/)
  })

  it('decides a history with many concurrent operations and unknown outcomes', () => {
    const at = { startMs: 1, endMs: 100 }
    const created = admin({ action: 'create', partitions: 3, startMs: 0, endMs: 1 })
    const reads = Array.from({ length: 40 }, () => admin({ partitions: 3, ...at }))
    const lost = Array.from({ length: 20 }, (_, i) => {
      return admin({ action: 'grow', partitions: i % 4, outcome: 'unknown', ...at })
    })
    assert.deepEqual(metadataOrder([created, ...lost, ...reads]), [])
    const deleted = admin({ action: 'delete', ...at })
    const later = admin({ partitions: 3, startMs: 101, endMs: 102 })
    const [found] = metadataOrder([created, ...lost, ...reads, deleted, later])
    assert.match(found!.message, /not linearizable/)
  })

  it('accepts records removed by DeleteRecords', () => {
    const history = [
      send(['a', 'b', 'c'], 0),
      trim(1, 'unknown'),
      // The consumer skips ahead because its position was deleted.
      poll(0, [
        [1, 'b'],
        [2, 'c'],
      ]),
      trim(2),
      poll(2, [[2, 'c']], { session: FINAL_SESSION }),
    ]
    assert.deepEqual(checkAll(history), [])
  })

  it('accepts the effects of compaction', () => {
    const newest = put([['x', 'c']], undefined)
    const history = [
      put([['x', 'a']], 0),
      put([['x', 'b']], 1),
      put([['y', 'd']], 2),
      put([['y', null]], 3),
      table([
        [1, 'x', 'b'],
        [3, 'y', null],
      ]),
      // The tombstone has expired.
      table([[1, 'x', 'b']], { deletionMs: 1 }),
      // The key is overwritten during the read, past the end offset that the consumer reads to.
      newest,
      table([[3, 'y', null]], { isCalm: false }),
      // The follower's high watermark does not cover this record yet.
      put([['x', 'e']], 5),
      table(
        [
          [3, 'y', null],
          [4, 'x', 'c'],
        ],
        { node: 2 },
      ),
    ]
    assert.deepEqual(checkAll(history), [])
  })

  it('finds a tombstone that is removed early, even if the older value remains', () => {
    const writes = [put([['x', 'a']], 0), put([['x', null]], 1), put([['y', 'b']], 2)]
    for (const rows of [
      [[2, 'y', 'b'] as const],
      [[0, 'x', 'a'] as const, [2, 'y', 'b'] as const],
    ]) {
      const [found] = checkAll([...writes, table(rows)])
      assert.match(found!.message, /key x was written at 1/)
    }
  })

  it('accepts a removal only if each remaining replica is in sync or exempt', () => {
    assert.deepEqual(checkAll([fewer([2], [3])]), [])
    assert.equal(checkAll([fewer([2], [2])])[0]?.checker, 'replica-given-up')
  })

  it('parses a serialized history', () =>
    assert.deepEqual(parse(serialize(validHistory())).length, validHistory().length))
})
