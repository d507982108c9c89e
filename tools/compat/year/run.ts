/**
 * Lets every supported client live through an ordinary year on three brokers. The year fails if a
 * record is lost, repeated, reordered or skipped, or if Odradek returns an error that Kafka does
 * not return in the same season. docs/internals/client-tests.md describes it.
 */
import { appendFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { checkedArgs, exitWithUsage, oneOf } from '../../../base/testing/flags.ts'
import { type Peer, temporaryDirectory } from '../../rig/processes.ts'
import { Unavailable } from '../../rig/toolchains.ts'
import { Report } from '../report.ts'
import { Application } from './application.ts'
import { CLIENTS, type Command, type YearClient } from './clients.ts'
import {
  documentedErrors,
  includes,
  RESTART,
  reasonFor,
  record,
  recordedErrors,
} from './expected.ts'
import { SEASONS, type Year } from './seasons.ts'
import { Site } from './site.ts'

const EXAMPLES = 3

interface Verdict {
  readonly peer: Peer
  readonly check: string
  /** The season whose rules apply. A node that stalls on a busy machine counts as a restart. */
  readonly situation: string
  readonly ms: number
}

const { values: flags } = checkedArgs(
  { peer: oneOf(['odradek', 'kafka', 'both']) },
  {
    options: {
      peer: { type: 'string', default: 'odradek' },
      only: { type: 'string' },
      seasons: { type: 'string', default: '' },
      program: { type: 'string' },
      record: { type: 'boolean' },
    },
  },
)
const logDirectory = temporaryDirectory('year')
const report = new Report(logDirectory)
const kafkaErrors = recordedErrors()
const documented = documentedErrors()

/** Returns the installed clients. A name selects the client's idempotent variant too. */
async function prepareClients(names: string[] | undefined): Promise<Map<YearClient, Command>> {
  const unknown = names?.find((name) => !CLIENTS.some((client) => client.name === name))
  if (unknown !== undefined) {
    exitWithUsage(`Unknown client ${unknown}. Choose from ${CLIENTS.map(({ name }) => name)}.`)
  }
  const commands = new Map<YearClient, Command>()
  for (const client of CLIENTS) {
    if (names?.some((name) => client.name.startsWith(name)) === false) continue
    try {
      commands.set(client, await client.prepare())
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error
      report.skip(client.name, 'the year', error.message)
    }
  }
  return commands
}

async function liveYear(peer: Peer, commands: ReadonlyMap<YearClient, Command>): Promise<void> {
  let season = SEASONS[0]!
  /** The clients that have received each error in this season. */
  const errors = new Map<string, Set<string>>()
  await using site = await Site.start(peer, flags.program, (client, error) => {
    errors.getOrInsert(error, new Set()).add(client)
    const line = `${new Date().toISOString()} ${season.name}: ${client}: ${error}\n`
    appendFileSync(join(logDirectory, `${peer}-errors.log`), line)
  })
  using stack = new DisposableStack()
  const applications = new Set(
    commands.entries().map(([client, command]) => {
      return stack.use(new Application(client, command, site, join(logDirectory, peer)))
    }),
  )
  const each: Year['each'] = async (step) => {
    const steps = [...applications].map(async (application) => {
      try {
        await step(application)
      } catch (error) {
        applications.delete(application)
        application[Symbol.dispose]()
        report.fail(`${application.client.name} on ${peer}`, season.name, String(error))
      }
    })
    await Promise.all(steps)
  }
  for (season of SEASONS.filter(({ name }, at) => at === 0 || name.match(flags.seasons))) {
    if (applications.size === 0) return
    const startMs = performance.now()
    const stalls = site.countStalls()
    await season.live({ site, each })
    await each(async (application) => {
      await application.checkStored()
      await application.checkRead()
    })
    const situation = season.hasRestarts || site.countStalls() > stalls ? RESTART : season.name
    const ms = Math.round(performance.now() - startMs)
    const verdict = { peer, check: season.name, situation, ms }
    for (const application of applications) judgeRecords(verdict, application)
    if (situation === season.name || season.hasRestarts) judgeErrors(verdict, errors)
    else report.skip(`errors of ${peer}`, season.name, 'because a node has stalled')
    errors.clear()
  }
}

function judgeRecords({ peer, check, situation, ms }: Verdict, application: Application): void {
  const { name } = application.client
  const byKind = Map.groupBy(application.ledger.takeProblems(), ({ kind }) => kind)
  const results = [...byKind].map(([kind, problems]) => {
    const reason = reasonFor(peer, application.client, situation, kind)
    const examples = problems.slice(0, EXAMPLES).map(({ detail }) => detail)
    return { reason, text: `${problems.length} ${kind} (${reason ?? examples.join('; ')})` }
  })
  const ok = results.every(({ reason }) => reason !== undefined)
  const detail = results.map(({ text }) => text).join(', ')
  report.add(`${name} on ${peer}`, { check, ok, ms, detail })
}

function judgeErrors(
  { peer, check, situation, ms }: Verdict,
  errors: ReadonlyMap<string, Set<string>>,
): void {
  if (peer === 'kafka') {
    for (const error of errors.keys()) kafkaErrors.getOrInsert(situation, new Set()).add(error)
    return
  }
  const faults = [...errors]
    .filter(
      ([error]) => ![kafkaErrors, documented].some((all) => includes(all, check, situation, error)),
    )
    .map(([error, clients]) => `${error}, to ${[...clients].join(', ')}`)
  report.add(`errors of ${peer}`, { check, ok: faults.length === 0, ms, detail: faults.join('; ') })
}

const commands = await prepareClients(flags.only?.split(','))
for (const peer of flags.peer === 'both' ? ['kafka', 'odradek'] : [flags.peer]) {
  await report.check(peer, 'the year', () => liveYear(peer as Peer, commands))
}
if (flags.record === true) record(kafkaErrors)
report.finish()
if (report.failedCount === 0) rmSync(logDirectory, { recursive: true })
process.exit(report.failedCount === 0 ? 0 : 1)
