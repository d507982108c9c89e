/**
 * Everything that a user can do to a name. Commands and routes come from the product's tables, and
 * the compiler checks that the library calls are complete, so a new one cannot be left out.
 */
import assert from 'node:assert/strict'
import { withNeededAcls } from '../../cli/client/denials.ts'
import { HttpClient } from '../../cli/client/http-client.ts'
import { EXIT, exitCodeOf } from '../../cli/client/session.ts'
import { makeProgram } from '../../cli/program.ts'
import { REBALANCE_TASK, REQUEST_HEADER } from '../../http/api/common.ts'
import { ROUTES, type Route } from '../../http/api/routes.ts'
import { ROUTES as REGISTRY_ROUTES } from '../../kafka/registry/rest/routes.ts'
import type { Admin } from '../../libraries/client/admin/types.ts'
import { type Client, string, topic } from '../../libraries/client/client.ts'
import { type Queue, queue } from '../../libraries/queue/queue.ts'
import { app } from '../../libraries/streams/app.ts'
import { sleep } from '../../tools/rig/processes.ts'
import type { GuideCluster } from './guide-cluster.ts'

type Command = Awaited<ReturnType<typeof makeProgram>>

export interface Target {
  readonly nodes: GuideCluster
  readonly user: string
  /** The name of a topic, a queue or an application. */
  readonly name: string
  readonly group: string
}

/** An action rejects only if the test is wrong, or if an error message is. */
export type Action = readonly [label: string, run: () => Promise<unknown>]

/** The value of each record that an action writes. */
export const WRITTEN = 'from-a'
export const textTopic = (name: string) => topic(name, { key: string, value: string })
export const counter = (name: string, input: string) =>
  app(name, (t) => ({
    counts: t
      .stream(textTopic(input))
      .keyBy('by', (value) => value, string)
      .count('counts'),
  }))

/** These need the files or the processes of a node, which no ACL protects. */
const LOCAL =
  /^(dev|start|service|kubernetes|certs|chaos|cluster (init|recover)|topic append|node drain)\b/

function leavesOf(command: Command, path: readonly string[] = []): [string, Command][] {
  if (command.commands.length === 0) return [[path.join(' '), command]]
  return command.commands.flatMap((one) => leavesOf(one, [...path, one.name()]))
}

/** Returns the values of a command's arguments and options, by name. */
function wordsFor(path: string, { nodes, user, name, group }: Target): Record<string, string> {
  const named = { topic: name, group, user: 'bob' }[path.split(' ')[0]!] ?? name
  let file = path === 'doctor' ? '' : nodes.write('string.avsc', '"string"')
  if (path === 'apply')
    file = nodes.write(`${name}.yaml`, `topics: { ${name}: { settings: { retention.ms: 1h } } }`)
  return {
    name: named,
    topic: name,
    queue: name,
    app: name,
    id: name,
    role: 'b',
    user,
    node: '2',
    nodes: '1',
    value: WRITTEN,
    query: `select count(*) from "${name}"`,
    subject: `${name}-value`,
    version: '1',
    file,
    url: nodes.urlOf(8081),
    source: nodes.brokers,
    operation: 'all',
    partition: `${name}:0`,
    limit: 'producer_byte_rate',
    'limit=value': 'producer_byte_rate=1',
    'feature=level': 'share.version=1',
    '--bootstrap': nodes.brokers,
    '--command-config': nodes.clientFileOf(user),
    '--http': nodes.urlOf(9644),
    '--registry': nodes.urlOf(8081),
    '--config': 'retention.ms=1234567',
    '--user': 'bob',
    '--to': 'beginning',
    '--offsets': '0-1',
    '--seconds': '1',
    '--group': group,
    '--topic': /^(transaction|demo)/.test(path) ? '' : name,
    '--key': path === 'queue cancel' ? 'k' : '',
    '--set': path.startsWith('schema') ? 'NONE' : '',
    '--file': path.startsWith('debug') ? `${nodes.directory}/${user}.tar.gz` : '',
  }
}

export async function commandsOf(target: Target): Promise<Action[]> {
  const leaves = leavesOf(await makeProgram()).filter(([path]) => !LOCAL.test(path))
  return leaves.flatMap(([path, { registeredArguments, options }]) => {
    const values = wordsFor(path, target)
    const words = path.split(' ')
    for (const one of registeredArguments) {
      const value = values[one.name()] ?? assert.fail(`${path} needs a value for ${one.name()}`)
      if (value !== '') words.push(value)
    }
    for (const { long = '' } of options) {
      if (values[long]) words.push(long, values[long])
      else if (['--yes', '--exit', '--once', '--from-beginning'].includes(long)) words.push(long)
    }
    // With --topic, this command deletes only offsets.
    const forms = [words]
    if (path === 'group delete') forms.push(words.toSpliced(words.indexOf('--topic'), 2))
    return forms.map((form): Action => [form.join(' '), () => runInProcess(form)])
  })
}

async function runInProcess(words: readonly string[]): Promise<void> {
  const program = await makeProgram(words[0])
  for (const [, command] of leavesOf(program)) command.exitOverride()
  await program.parseAsync(words, { from: 'user' }).catch(async (error: Error) => {
    if (!/^(User|Kafka|Client)Error$/.test(error.name) || exitCodeOf(error) === EXIT.usage)
      throw error
    const message = await withNeededAcls(error.message)
    if (message.includes('AUTHORIZATION_FAILED')) assert.match(message, /needs [\w ]+ on \w/)
  })
}

export function routesOf({ nodes, user, name, group }: Target): Action[] {
  const http = new HttpClient(nodes.clientFileOf(user))
  const values: Record<string, unknown> = {
    topic: name,
    group,
    subject: `${name}-value`,
    partition: 0,
    offset: '0',
    version: 1,
    id: 1,
    guid: 'x',
    task: REBALANCE_TASK,
    producerId: '0',
    partitionCount: 9,
    to: 'earliest',
    isPaused: true,
    key: 'k',
    node: 2,
    action: 'pause',
    timeoutMs: 1,
    operation: 'read',
    resource: 'cluster',
    settings: [{ name: 'retention.ms', value: '1234567' }],
    record: { value: { encoding: 'text', data: WRITTEN } },
    jobs: [{ partition: 0, offset: '0' }],
  }
  const fieldOf = (field: string) =>
    values[field] ?? assert.fail(`a route needs a value for ${field}`)
  const action = (method: string, template: string, base: string, fields: object): Action => {
    const url = new URL(
      template.replace(/\{(\w+)\}/g, (_, field) => String(fieldOf(field))),
      base,
    )
    const body = method === 'GET' ? undefined : JSON.stringify(fields)
    if (body === undefined) url.search = String(new URLSearchParams({ ...fields }))
    const headers = {
      [REQUEST_HEADER]: '1',
      'content-type': 'application/json',
      ...(body && { 'content-length': body.length }),
    }
    const run = async () => {
      const response = await http.request(url, { method, headers }, body)
      if (response.headers['content-type']?.includes('event-stream')) return response.destroy()
      const text = (await response.toArray()).join('')
      if (url.pathname.endsWith('/session')) return undefined
      return assert.ok(
        ![401, 500].includes(response.statusCode!) && !text.includes('"INVALID_REQUEST"'),
        text,
      )
    }
    return [`${method} ${url} ${body}`, run]
  }
  const ofApi = Object.values<Route>(ROUTES).map(({ method, path, request }) => {
    const { required = [] } = request.json as { required?: string[] }
    const fields = [...required, ...(path.endsWith('/cancel-jobs') ? ['key'] : [])]
      .filter((one) => !path.includes(`{${one}}`))
      .map((one) => [one, fieldOf(one)])
    return action(method, path, `${nodes.urlOf(9644)}/api/v1/`, Object.fromEntries(fields))
  })
  const ofRegistry = Object.entries(REGISTRY_ROUTES).flatMap(([path, handlers]) => {
    const body = path.startsWith('/mode')
      ? { mode: 'READONLY' }
      : path.startsWith('/config')
        ? { compatibility: 'NONE' }
        : { schema: '"string"' }
    return Object.keys(handlers).map((method) =>
      action(method, path.replace(/\(.*/, ''), nodes.urlOf(8081), body),
    )
  })
  return [...ofApi, ...ofRegistry]
}

/** The arguments of each method. */
type Calls<T> = {
  [K in Exclude<keyof T, symbol | 'close' | 'name' | 'admin'>]: T[K] extends (
    ...all: infer A
  ) => unknown
    ? A
    : never
}

function adminCalls({ user, name, group }: Target): Calls<Admin> {
  const acl = { operation: 'all', resource: 'topic', name } as const
  return {
    deleteTopics: [[name]],
    createTopics: [[name]],
    listTopics: [],
    describeTopic: [name],
    createPartitions: [name, 9],
    listOffsets: [name],
    describePartitionHealth: [],
    electLeaders: [],
    describeConfigs: [{ topic: name }],
    alterConfigs: [{ group }, { 'share.topics': name, 'share.ordering': 'key' }],
    listGroups: [],
    describeGroup: [group],
    listGroupOffsets: [group],
    listGroupLag: [group],
    resetOffsets: [group, { to: 'earliest', topic: name }],
    deleteGroups: [[group]],
    listAcls: [],
    createAcls: [[{ ...acl, principal: `User:${user}` }]],
    deleteAcls: [[{ ...acl, principal: 'User:bob' }]],
    listTransactions: [],
    describeTransaction: [name],
    abortTransaction: [name],
    findHangingTransactions: [],
    abortHangingTransactions: [],
    listUsers: [],
    setPassword: ['bob', 'other'],
    deleteUser: ['bob'],
    listQuotas: [],
    alterQuotas: [{ user: 'bob' }, { producer_byte_rate: 1 }],
    replayDeadLetters: [name, { group }],
    listBackups: [],
    createBackup: [],
    restoreBackup: [{ topics: [name] }],
    verifyBackup: [],
  }
}

export function callsOf(target: Target, client: Client): Action[] {
  const { nodes, user, name, group } = target
  const [input, record, ofGroup] = [textTopic(name), { key: 'k', value: WRITTEN }, { group }]
  const ofClient: Record<keyof Calls<Client>, () => Promise<unknown>> = {
    ready: () => client.ready(),
    send: () => client.send(input, record),
    consume: () => client.consume(input, { group: `${group}.c` }, () => {}),
    consumeBatches: () => client.consumeBatches(input, { group: `${group}.c` }, () => {}),
    async read() {
      for await (const _ of client.read(input, { until: 'latest' })) break
    },
    table: () => client.table(input),
    feed: () => client.feed(input).then((feed) => feed.close()),
    transactional: () => client.transactional(group).transaction((one) => one.send(input, record)),
  }
  const ofQueue: Calls<Queue<string>> = {
    cancel: [{ key: 'k' }],
    unschedule: ['of-a'],
    add: [WRITTEN, { delay: '1h' }],
    schedule: ['of-a', { cron: '0 0 29 2 *' }, WRITTEN],
    schedules: [],
    pause: [ofGroup],
    resume: [ofGroup],
    isPaused: [ofGroup],
    work: [{ group, ordering: 'key', deadLetter: false }, () => {}],
    counts: [ofGroup],
    drained: [{ group, timeout: 1 }],
    deadLetters: [ofGroup],
    replay: [ofGroup],
    discard: [ofGroup],
  }
  const methodsOf = (object: object, calls: Record<string, unknown[]>) =>
    Object.entries(calls).map(
      ([method, all]): Action => [
        method,
        async () => Reflect.get(object, method).apply(object, all),
      ],
    )
  const all: Action[] = [
    ...methodsOf(client.admin, adminCalls(target)),
    ...Object.entries(ofClient),
    ...methodsOf(queue(name, string, client), ofQueue),
    ['app.start', () => counter(`${group}.s`, name).start(nodes.optionsOf(user))],
  ]
  return all.map(([method, call]) => [`${method} ${name} ${group}`, () => briefly(call)])
}

/** Makes a call that may be denied. A consumer, a worker or an application runs for a moment. */
async function briefly(call: () => Promise<unknown>): Promise<void> {
  try {
    const result = (await call()) as
      | (AsyncDisposable & Partial<Record<'finished' | 'done', Promise<void>>>)
      | undefined
    if (result?.[Symbol.asyncDispose] === undefined) return
    await using running = result
    await Promise.race([running.finished ?? running.done, sleep(1000)])
  } catch (error) {
    if (!/^(User|Kafka|Client|Send|Processing)Error$/.test((error as Error).name)) throw error
  }
}
