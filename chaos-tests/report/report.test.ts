import assert from 'node:assert/strict'
import { checkAll } from '../checkers/all.ts'
import { guaranteeOf, statusOf } from '../checkers/guarantees.ts'
import type { Entry, History, Leader } from '../checkers/history.ts'
import { FINAL_SESSION } from '../checkers/log-index.ts'
import { faultAt, sendAt } from '../checkers/testing/entries.ts'
import { effectOf, faultsOf } from './faults.ts'
import { reportPage } from './page.ts'
import { combine, summarize, summaryText } from './summary.ts'
import { termsOf } from './timeline.ts'

const PLACE = { client: 'c', topic: 't', partition: 0, startMs: 9000, endMs: 9001 }

function finalRead(letters: string, fromOffset = 0): Entry {
  const records = [...letters].map((value, at) => [fromOffset + at, value] as const)
  const toOffset = fromOffset + records.length
  return { op: 'poll', ...PLACE, session: FINAL_SESSION, fromOffset, toOffset, records }
}

const SENDS = [
  sendAt(0, 5, { values: [...'abc'], offset: 0 }),
  sendAt(10, 15, { values: [...'de'], outcome: 'unknown' }),
  sendAt(20, 25, { values: ['f'], outcome: 'refused' }),
  sendAt(30, 2500, { values: ['g'], offset: 4, acks: 1, isIdempotent: false }),
]

const evidenceOf = (history: History) => ({ history, violations: checkAll(history), observed: {} })
const summaryOf = (...more: Entry[]) => summarize(evidenceOf([...SENDS, ...more]))
const pageOf = (history: History) =>
  reportPage({ ...evidenceOf(history), title: '<b>', command: '<b>', durationMs: 9500 })
const textOf = (page: string) => page.replaceAll(/(<[^>]*>|\s)+/g, ' ')

describe('chaos-tests/report', () => {
  it('counts records by outcome', () => {
    assert.deepEqual(summaryOf(finalRead('abcd')).writes, {
      attempted: 7,
      acknowledged: 4,
      rejected: 1,
      indeterminate: 2,
      recovered: 1,
      verified: 3,
      unread: 0,
      deleted: 0,
      unreplicated: 1,
      unplaced: 0,
      lost: 0,
      duplicated: 0,
    })
  })

  it('counts records that are truncated or overwritten as lost, but not deleted ones', () => {
    const reads = [finalRead('a'), finalRead('adc'), finalRead('c', 2)]
    assert.deepEqual(
      reads.map((read) => summaryOf(read).writes.lost),
      [2, 1, 2],
    )
    for (const read of reads) assert.equal(statusOf(summaryOf(read).guarantees[0]!), 'violated')
    const { writes } = summaryOf({ op: 'trim', ...PLACE, offset: 2, outcome: 'ok' }, reads[2]!)
    assert.deepEqual([writes.lost, writes.verified], [0, 1])
  })

  it('accounts for every acknowledged record beside those that were checked for loss', () => {
    const trim: Entry = { op: 'trim', ...PLACE, offset: 2, outcome: 'ok' }
    const history = [...SENDS, sendAt(40, 45, { values: ['h'] }), trim, finalRead('c', 2)]
    const parts = ['2 deleted on purpose', '1 sent with acks=0 or 1', '1 without a known offset']
    const expected = `in 9.5 s .*Acknowledged 5 .*Lost 0 of 1 checked ${parts.join(' ')}`
    assert.match(textOf(pageOf(history)), new RegExp(expected))
    assert.match(summaryText(summarize(evidenceOf(history))), new RegExp(parts.join('.*'), 's'))
  })

  it('lists only what the runner can check, and whatever was violated', () => {
    const { guarantees } = summarize({
      history: [],
      violations: [{ checker: 'zombie', message: '' }],
      observed: {},
      checkable: ['lost-job'],
    })
    assert.deepEqual(
      guarantees.map(({ text }) => text),
      ['zombie', 'lost-job'].map(guaranteeOf),
    )
  })

  it('counts only the duplicates of idempotent producers', () => {
    assert.equal(summaryOf(finalRead('abccgg')).writes.duplicated, 1)
  })

  it('claims nothing for a check that saw no operation', () => {
    const statuses = summarize(evidenceOf([])).guarantees.map(statusOf)
    assert.deepEqual(new Set(statuses), new Set(['not exercised']))
    assert.match(
      summaryText(summaryOf()),
      new RegExp(`not exercised +${guaranteeOf('lost-write')}`),
    )
    assert.match(textOf(pageOf(SENDS)), /Lost unknown of 0 checked 3 not read back/)
  })

  it('adds up runs, also with faults and violations of kinds that it does not know', () => {
    const one = summaryOf(finalRead('abc'), faultAt('meteor', 0, 10))
    const other = summarize({
      history: [],
      violations: [{ checker: 'new', message: '' }],
      observed: { leak: 4 },
    })
    const text = summaryText([one, other, one].reduce(combine))
    assert.match(text, /2 meteor/)
    assert.match(text, /0 lost of 6 checked/)
    assert.match(text, /VIOLATED .*'new'/)
    assert.match(text, new RegExp(`held +${guaranteeOf('lost-write')} +6 records`))
    assert.match(text, new RegExp(`held +${guaranteeOf('leak')} +4 `))
  })

  it('lists only the faults that took place, for as long as they lasted', () => {
    const { faults, actions } = faultsOf([
      faultAt('wipe', 0, 10, 'n1 (spared)'),
      faultAt('move', 5),
      faultAt('move failed', 6),
      faultAt('cut', 10, 500),
      faultAt('faults end', 100),
      faultAt('down for good', 200),
      faultAt('healed', 200, 50),
      faultAt('load ends', 900),
    ])
    assert.deepEqual(
      faults.map(({ name, toMs }) => `${name} ${toMs}`),
      ['cut 100', 'down for good 900'],
    )
    assert.deepEqual(
      actions.map(({ name }) => name),
      ['move'],
    )
  })

  it('measures recovery until the longest gap of each partition has ended', () => {
    const gap = (fromMs: number, toMs: number, isOpen = false) => ({ fromMs, toMs, isOpen })
    const fault = { fromMs: 1000, toMs: 3000 }
    const gaps = [
      [gap(500, 2000), gap(2900, 3800)],
      [gap(2900, 3300), gap(4000, 9000)],
    ]
    assert.deepEqual(effectOf(fault, gaps, 100), { gapMs: 1000, recovery: 2300 })
    assert.equal(effectOf(fault, [[gap(1000, 1010)]], 100).recovery, 'not interrupted')
    assert.equal(effectOf(fault, [[gap(1000, 9000, true)]], 100).recovery, 'never')
    assert.equal(effectOf(fault, [[]], 100).recovery, 'no writes')
  })

  it('ignores a leader of an older epoch that is observed late', () => {
    const claims = [0, 2, 1].map(
      (epoch, at): Leader => ({ op: 'leader', scope: 't-0/id', epoch, node: at + 1, atMs: at }),
    )
    assert.deepEqual(termsOf(claims, 't-0', 9), [
      { node: 1, fromMs: 0, toMs: 1 },
      { node: 2, fromMs: 1, toMs: 9 },
    ])
  })

  it('renders a page that escapes its input and loads nothing else', () => {
    const history = [...SENDS, faultAt('<b>', 500, 1000, '<b>'), sendAt(0, 1, { topic: '<b>' })]
    const [passed, failed] = ['abc', 'a'].map((log) => pageOf([...history, finalRead(log)]))
    assert.match(textOf(passed!), /PASSED .*Attempted 8 .*Lost 0 .*Longest gap 2.5 s/)
    assert.match(textOf(failed!), /FAILED .*Lost 2 .*unseen .*"offset":0/)
    for (const page of [passed!, failed!, pageOf([])]) {
      assert.doesNotMatch(page, /<b>|https?:|src=|url\(|NaN|Infinity|undefined/)
    }
  })
})
