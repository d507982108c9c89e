import assert from 'node:assert/strict'
import { type Rejection, Rejections } from './rejections.ts'

const DENIED: Rejection = {
  cause: 'DENIED',
  principal: 'User:checkout',
  host: 'h',
  operation: 'write',
  resource: { on: 'topic', name: 'orders' },
}

/** Returns the seconds of two hours in which an episode is reported. */
function reportedSeconds(rejectionAt: (second: number) => Rejection | false): number[] {
  const rejections = new Rejections()
  return Array.from({ length: 7200 }, (_, second) => second).filter((second) => {
    const rejection = rejectionAt(second)
    if (rejection) rejections.add(rejection, 1000 * second)
    return [...rejections.persistent(1000 * second)].length > 0
  })
}

describe('kafka/server/rejections', () => {
  it('reports a rejection without interruption, at any rate and from any process', () => {
    for (const period of [1, 20, 60, 300, 900]) {
      const seconds = reportedSeconds(
        (at) =>
          at % period === 0 && {
            ...DENIED,
            clientId: `p-${at}`,
            resource: { on: 'group', name: `g-${at}` },
          },
      )
      assert.deepEqual(
        [seconds[0], seconds[0]! + seconds.length],
        [Math.max(120, 3 * period), 7200],
      )
    }
  })

  it('names the anonymous client that keeps failing, and then keeps that name', () => {
    const rejections = new Rejections()
    const names = ['once', 'job', 'job', 'job', 'job-restarted'].flatMap((clientId, minute) => {
      rejections.add({ ...DENIED, principal: undefined, clientId }, 60_000 * minute)
      return [...rejections.persistent(60_000 * minute)].map(({ client }) => client)
    })
    assert.deepEqual(names, ['job', 'job'])
  })

  it('ignores bursts, and clears a minute after the last rejection', () => {
    assert.deepEqual(
      reportedSeconds((at) => at % 1800 < 100 && DENIED),
      [],
    )
    assert.equal(reportedSeconds((at) => at <= 600 && DENIED).at(-1), 660)
  })

  it('reports one long throttle time, but not a quota that smooths bursts', () => {
    const quota = { cause: 'producer_byte_rate', host: 'h', gapMs: 15_000 }
    assert.equal(reportedSeconds((at) => at === 0 && { ...quota, throttleMs: 600_000 })[0], 120)
    assert.deepEqual(
      reportedSeconds((at) => at % 60 < 20 && { ...quota, throttleMs: 1000 }),
      [],
    )
  })

  it('stays bounded, and still reports a client, during a flood of other names', () => {
    for (const hasManyUsers of [false, true]) {
      const rejections = new Rejections()
      for (let minute = 0; minute < 4; minute++) {
        for (let at = 0; at < 2000; at++) {
          const resource = { on: 'topic', name: `t${at}` } as const
          rejections.add(
            { cause: 'OTHER', principal: hasManyUsers ? `u${at}` : 'u', host: 'h', resource },
            60_000 * minute,
          )
        }
        rejections.add(DENIED, 60_000 * minute)
      }
      const all = [...rejections.persistent(180_000)]
      assert.deepEqual([all.length, all.at(-1)!.latest], [hasManyUsers ? 1002 : 502, DENIED])
    }
  })

  it('reports an hourly or nightly job from its fourth run, but not as many deployments', () => {
    for (const period of [17, 60, 360, 1440]) {
      const reportedMinutes = (cause: string) => {
        const rejections = new Rejections()
        return Array.from({ length: 12 * period }, (_, minute) => minute).filter((minute) => {
          if (minute % period === 0 && minute <= 6 * period)
            rejections.add({ ...DENIED, cause }, 60_000 * minute)
          return [...rejections.persistent(60_000 * minute)].length > 0
        })
      }
      const minutes = reportedMinutes('TOPIC_AUTHORIZATION_FAILED')
      assert.deepEqual(
        [minutes[0], minutes.length - 1],
        [3 * period, 3 * period + Math.min(2 * period, 26 * 60)],
      )
      assert.deepEqual(reportedMinutes('PRODUCER_FENCED'), [])
    }
  })

  it('does not let an earlier mistake prolong the report of an incident', () => {
    const mistake = { cause: 'SASL_AUTHENTICATION_FAILED', host: 'h' }
    const seconds = reportedSeconds((at) => (at === 0 || (at >= 3000 && at <= 3600)) && mistake)
    assert.deepEqual([seconds[0], seconds.at(-1)], [3120, 3660])
  })
})
