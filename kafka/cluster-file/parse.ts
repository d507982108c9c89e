/** Reads a cluster file. Every error names its line. */
import type * as Yaml from 'yaml'
import { UserError } from '../../base/errors.ts'
import { ownRequire } from '../../base/real/modules.ts'
import { CLUSTER_NAME, isAclHost } from '../../base/security/acls.ts'
import { isInternalTopic, topicNameFault } from '../../base/wire/topic-names.ts'
import { plainValue } from '../../libraries/client/options/setting-units.ts'
import { JsonSchema } from '../../libraries/schemas/json/load.ts'
import type { Step } from '../../libraries/schemas/json/validate.ts'
import { isSecretSetting } from '../config/secrets.ts'
import { CLUSTER_FILE_SCHEMA, type ClusterFile, type TopicEntry } from './cluster-file.ts'
import type { PlainGrant } from './grants.ts'
import { quotaKey } from './state.ts'

const EXIT_USAGE = 2

type Fail = (path: readonly Step[], problem: string) => never

/** Returns the file with each setting as the text that the cluster stores. Throws UserError. */
export function parseClusterFile(text: string, source: string): ClusterFile {
  const yaml = ownRequire()('yaml') as typeof Yaml
  const lineCounter = new yaml.LineCounter()
  // The check for duplicate keys takes quadratic time, so it is done below.
  const options = { lineCounter, intAsBigInt: true, stringKeys: true, uniqueKeys: false }
  const document = yaml.parseDocument(text, { ...options, prettyErrors: false, merge: true })
  const failAt = (position: number, problem: string): never => {
    const { line } = lineCounter.linePos(position)
    throw new UserError(`${source}, line ${line}: ${problem}`, EXIT_USAGE)
  }
  for (const { pos, message } of document.errors) failAt(pos[0], message)
  const anchors = new Set<string | undefined>()
  yaml.visit(document, {
    Value(_, { anchor }) {
      anchors.add(anchor)
    },
    Alias(_, { source: name, range }) {
      if (!anchors.has(name)) failAt(range![0], `*${name} has no anchor; put a name in quotes`)
    },
    Map(_, { items, anchor }) {
      anchors.add(anchor)
      const seen = new Set<string>()
      for (const key of items.map((item) => item.key as Yaml.Scalar)) {
        if (seen.has(String(key))) failAt(key.range![0], `${key} occurs twice`)
        seen.add(String(key))
      }
    },
  })
  const fail = (path: readonly Step[], problem: string, field?: Step): never => {
    let position = 0
    let node: unknown = document.contents
    for (const step of field === undefined ? path : [...path, field]) {
      const pair = yaml.isMap(node)
        ? node.items.find(({ key }) => `${key}` === `${step}`)
        : undefined
      node = yaml.isSeq(node) ? node.items[Number(step)] : pair?.value
      position = ((pair?.key ?? node) as Yaml.Node | undefined)?.range?.[0] ?? position
    }
    return failAt(position, path.length === 0 ? problem : `${path.join(' > ')}: ${problem}`)
  }
  const file = document.toJS({ reviver: revive, maxAliasCount: -1 }) as unknown
  if (file === null) fail([], 'the file is empty')
  const failure = new JsonSchema(JSON.stringify(CLUSTER_FILE_SCHEMA), []).failureOf(file)
  if (failure !== undefined) fail(failure.path, failure.problem, failure.refused)
  checkNames(file as ClusterFile, fail)
  return withPlainSettings(file as ClusterFile, fail)
}

/** An integer that a number would round stays exact as text, which a setting accepts. */
function revive(_: unknown, value: unknown): unknown {
  if (typeof value !== 'bigint') return value
  return Number.isSafeInteger(Number(value)) ? Number(value) : String(value)
}

function checkNames(file: ClusterFile, fail: Fail): void {
  for (const section of ['topics', 'queues'] as const) {
    for (const name of Object.keys(file[section] ?? {})) {
      const fault = topicNameFault(name)
      if (fault !== undefined) fail([section, name], fault)
      if (isInternalTopic(name)) fail([section, name], 'the cluster manages this topic itself')
      if (section === 'queues' && Object.hasOwn(file.topics ?? {}, name))
        fail([section, name], 'it is also listed under topics')
    }
  }
  for (const section of ['users', 'roles'] as const) {
    for (const [name, { grants = [] }] of Object.entries(file[section] ?? {})) {
      if (/^(User|Role):/.test(name)) fail([section, name], 'write the name without this prefix')
      for (const [at, grant] of (grants as readonly Partial<PlainGrant>[]).entries()) {
        const path = [section, name, 'grants', at]
        if (grant.host !== undefined && !isAclHost(grant.host))
          fail([...path, 'host'], 'a host must be * or one IP address')
        if (grant.resource === 'cluster' && (grant.name ?? CLUSTER_NAME) !== CLUSTER_NAME)
          fail([...path, 'name'], 'the resource cluster takes no name')
      }
    }
  }
  for (const [name, { roles = [] }] of Object.entries(file.users ?? {})) {
    const at = roles.findIndex((role) => !Object.hasOwn(file.roles ?? {}, role))
    if (at >= 0) fail(['users', name, 'roles', at], `the file has no role ${roles[at]}`)
  }
  const entities = new Set<string>()
  for (const [at, quota] of (file.quotas ?? []).entries()) {
    if (entities.has(quotaKey(quota))) fail(['quotas', at], 'an earlier quota has the same names')
    entities.add(quotaKey(quota))
  }
}

function withPlainSettings(file: ClusterFile, fail: Fail): ClusterFile {
  const plain = <T extends Pick<TopicEntry, 'settings'>>(entry: T, path: Step[]): T => {
    if (entry.settings === undefined) return entry
    const values = Object.entries(entry.settings).map(([name, value]) => {
      const at = [...path, 'settings', name]
      if (isSecretSetting(name)) fail(at, 'no secret belongs here; use `odradek cluster alter`')
      try {
        return [name, plainValue(name, String(value))]
      } catch (error) {
        if (!(error instanceof UserError)) throw error
        return fail(at, error.message)
      }
    })
    return { ...entry, settings: Object.fromEntries(values) }
  }
  const sectionOf = (section: 'topics' | 'queues') =>
    Object.fromEntries(
      Object.entries(file[section] ?? {}).map(([name, one]) => [name, plain(one, [section, name])]),
    )
  return { ...plain(file, []), topics: sectionOf('topics'), queues: sectionOf('queues') }
}
