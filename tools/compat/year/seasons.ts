/**
 * The year, as a list of seasons that all applications live through together. After each season,
 * the runner checks every application's records. The restarts come last, because a client's stale
 * metadata would cause errors in any season after them.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { until } from '../../../base/testing/until.ts'
import { type Application, SEGMENT_MS } from './application.ts'
import type { Site } from './site.ts'

/** Steady traffic waits while this many records are in flight. */
const UNSETTLED_MAX = 36

export interface Year {
  readonly site: Site
  /** Runs a step in all applications concurrently. An application whose step throws drops out. */
  each(step: (application: Application) => unknown): Promise<void>
}

export interface Season {
  readonly name: string
  /** Leaders move, so a producer has a reason to retry. */
  readonly hasRestarts?: boolean
  live(year: Year): Promise<void>
}

/** Sends calls that overlap. Every other call has records for two topics. */
async function overlap(application: Application, calls: number, pauseMs: number): Promise<void> {
  for (let call = 0; call < calls; call++) {
    application.send(call % 2 === 0 ? ['audit', 'orders'] : ['orders'])
    await sleep(pauseMs)
  }
}

/** Keeps `orders` busy until the work is done. */
async function withTraffic({ each }: Year, work: Promise<void>): Promise<void> {
  let isDone = false
  const traffic = each(async (application) => {
    while (!isDone) {
      if (application.ledger.unsettledCount < UNSETTLED_MAX) application.send(['orders'])
      await sleep(250)
    }
  })
  await work.finally(() => {
    isDone = true
  })
  await traffic
}

export const SEASONS: readonly Season[] = [
  {
    name: 'first start',
    async live({ each }) {
      await each((application) => application.setUp())
      await each(async (application) => {
        application.start('produce')
        application.start('consume')
        await application.checkRead({ isNew: true })
        application.send(['orders', 'audit', 'events'])
      })
    },
  },
  {
    name: 'overlapping sends',
    live: ({ each }) => each((application) => overlap(application, 20, 5)),
  },
  {
    name: 'idle topic',
    async live(year) {
      await withTraffic(year, year.site.passDay())
      await year.each((application) => application.untilSettled())
      await year.each(async (application) => {
        application.send(['audit', 'orders'])
        // The pauses grow, so that a later call meets a retry of the first on any machine.
        for (let pauseMs = 20; pauseMs < 400; pauseMs += 20) {
          await sleep(pauseMs)
          const isSettled = application.ledger.unsettledCount === 0
          application.send(['orders'])
          if (isSettled) break
        }
      })
    },
  },
  {
    name: 'idle producer',
    async live({ site, each }) {
      await site.passDay()
      await each(async (application) => {
        application.send(['orders'])
        await application.untilSettled()
        await overlap(application, 6, 20)
      })
    },
  },
  {
    name: 'expired records',
    live: ({ site, each }) => each((application) => pauseUntilExpired(site, application)),
  },
  {
    name: 'added partitions',
    live: ({ site, each }) =>
      each(async (application) => {
        await site.operator.admin.createPartitions(application.topic('orders'), 5)
        await application.writeAsOperator('orders', 4)
        await overlap(application, 4, 5)
        await application.untilSettled()
        // Most clients look for partitions every five minutes. A deployment comes sooner.
        await Promise.all([application.stop('produce'), application.stop('consume')])
        application.start('produce')
        application.start('consume')
        await overlap(application, 10, 5)
      }),
  },
  {
    name: 'restart while idle',
    hasRestarts: true,
    async live({ site, each }) {
      await site.passDay({ closesConnections: false })
      await site.restartInTurn()
      // The first batch is lost with its connection, while later ones are already in flight.
      await each((application) => overlap(application, 40, 1))
    },
  },
  {
    name: 'rolling restart',
    hasRestarts: true,
    live: (year) => withTraffic(year, year.site.restartInTurn()),
  },
]

/** Stops the group, lets retention delete a record that it has not read, and starts it again. */
async function pauseUntilExpired(site: Site, application: Application): Promise<void> {
  const { admin } = site.operator
  const topic = application.topic('events').name
  const range = async () => (await admin.listOffsets(topic))[0]!
  await application.stop('consume')
  await overlap(application, 4, 5)
  application.send(['events'], 1)
  await application.checkStored()
  const firstKept = (await range()).latest
  await sleep(2 * SEGMENT_MS)
  application.send(['events'], 100)
  await application.checkStored()
  // The last 100 records are larger than this, and begin a new segment.
  await admin.alterConfigs({ topic }, { 'retention.bytes': '500' })
  await until('the old segments are deleted', async () => (await range()).earliest >= firstKept)
  await admin.alterConfigs({ topic }, { 'retention.bytes': null })
  application.start('consume')
  if (application.client.stopsAtGap !== true) return
  await until('the consumer stops at the gap', () => !application.isRunning('consume'))
  await admin.resetOffsets(application.client.name, { to: { shift: 0 } })
  application.start('consume')
}
