/** Runs the real mirror commands in the simulation, and interrupts them after each change. */
import { mock } from 'node:test'
import { back } from '../../cli/mirror/back.ts'
import { create } from '../../cli/mirror/create.ts'
import { promoteTopics, untilWritable } from '../../cli/mirror/promote.ts'
import { patientRequests, type Side } from '../../cli/mirror/sides.ts'
import { mirrorStatus } from '../../libraries/client/admin/mirror.ts'
import type { AdminRequests } from '../../libraries/client/admin/requests.ts'
import type { Party } from './party.ts'
import type { SimPair } from './sim-pair.ts'

export interface Invocation {
  readonly command: 'create' | 'promote' | 'back'
  readonly topics?: string[]
  readonly exclude?: string[]
  readonly renumber?: boolean
  readonly allowOpen?: boolean
  readonly dryRun?: boolean
}

const OPTIONS = {
  bootstrap: '',
  output: 'text',
  timeout: '',
  yes: true,
  quietFor: '0s',
  wait: '5s',
} as const
const UNSELECTED = {
  include: [],
  exclude: [],
  throttleRate: -1,
  configFile: '',
  sourceRegistry: '',
  registry: '',
}

/**
 * Repeats a command until a run ends by itself. A run loses its connections after each change that
 * no earlier run has made. `afterRun` gets the output of every run.
 */
export async function runInterrupted(
  pair: SimPair,
  invocation: Invocation,
  afterRun?: (output: string) => Promise<void>,
): Promise<void> {
  const seen = new Set<string>()
  for (let isOver = false; !isOver;) {
    const { size } = seen
    const output = await runCommand(pair, invocation, (change) => seen.add(change).size > size)
    await pair.pause(100)
    await afterRun?.(output)
    isOver = seen.size === size
  }
}

/** Returns the output. The command is interrupted once `isLast` has returned true. */
export async function runCommand(
  pair: SimPair,
  invocation: Invocation,
  isLast = (_change: string) => false,
): Promise<string> {
  let isInterrupted = false
  const close = () => Promise.all([here.cluster.close(), source.cluster.close()])
  const sideOf = (party: Party, name: string): Side => {
    const cluster = party.cluster.sibling()
    const requests = patientRequests(cluster)
    const send: AdminRequests['send'] = async (request) => {
      const response = await requests.send(request)
      const change = `${request.api.name} ${JSON.stringify(request.body)}`
      if (!request.isChange || change.includes('"validateOnly":true') || !isLast(change))
        return response
      isInterrupted = true
      await close()
      throw new Error('interrupted')
    }
    return { name, isSource: party === pair.source, cluster, requests: { ...requests, send } }
  }
  const here: Side = sideOf(pair.here, 'this cluster')
  const source: Side = sideOf(pair.source, 'the source')
  const status = await mirrorStatus(pair.here.requests)
  const clusterId = (await pair.source.cluster.metadata([])).clusterId!
  const definition = status?.source ?? {
    ...UNSELECTED,
    clusterId,
    bootstrap: [pair.source.bootstrap],
  }
  const sides = { here, source, definition, registries: undefined }
  const options = { ...OPTIONS, ...invocation }
  let output = ''
  const capture = (text: string) => {
    output += text
    return true
  }
  const writes = [process.stdout, process.stderr].map((stream) =>
    mock.method(stream, 'write', capture),
  )
  try {
    if (invocation.command === 'create') {
      const { topics: include = definition.include, exclude = definition.exclude } = invocation
      await create(
        { ...sides, definition: { ...definition, include, exclude } },
        status,
        'text',
        options,
      )
    } else if (invocation.command === 'promote') {
      await promoteTopics(sides, 'text', options)
      await untilWritable(here.cluster, options)
    } else await back(sides, status!, 'text', options)
  } catch (error) {
    if (!isInterrupted) throw error
  } finally {
    for (const write of writes) write.mock.restore()
    await close()
  }
  return output
}
