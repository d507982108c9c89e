/** The part of `odradek doctor` that prints the findings of the web console. */

import { messageOf, UserError } from '../../../base/errors.ts'
import type { Finding as Diagnosed, Findings } from '../../../http/api/diagnosis.ts'
import type { Session } from '../../../http/api/session.ts'
import { verdictOf } from '../../../node/health/verdict.ts'
import { HttpClient, isCertificateError, isMonitoringOnly } from '../../client/http-client.ts'
import { type Finding, finding } from './doctor-checks.ts'

const CHECK = 'diagnosis'
const VERDICTS = { critical: 'fail', warning: 'warn', info: 'ok' } as const
const MONITORING_ONLY = 'serves only metrics to other machines; run this command on the node'

export interface DiagnosisOptions {
  /** The HTTP addresses to try, in order. */
  readonly nodes: readonly URL[]
  /** Undefined if no broker was reachable. */
  readonly clusterId: string | undefined
  /** Whether the user gave the addresses, so that failing to reach them is an error. */
  readonly isRequired: boolean
  readonly commandConfig: string | undefined
  readonly timeoutMs: number
}

export async function diagnosisFindings(options: DiagnosisOptions): Promise<Finding[]> {
  const problems: string[] = []
  for (const node of options.nodes) {
    const result = await ask(node, options)
    if (typeof result === 'string') problems.push(`${node.host} ${result}`)
    else if (result.verdict && Array.isArray(result.findings)) return rowsOf(result)
    else problems.push(`${node.host} is not a node of a supported release`)
  }
  const says = [...problems, "pass a node's http.address with --http"].join('; ')
  return [finding(CHECK, options.isRequired ? 'fail' : 'warn', `not checked: ${says}`)]
}

/** Returns the findings, or why this address cannot provide them. */
async function ask(node: URL, options: DiagnosisOptions): Promise<Findings | string> {
  const isOwn = (id?: string | null) => id == null || id === (options.clusterId ?? id)
  let requiresLogin = false
  const http = new HttpClient(options.commandConfig, (id) => requiresLogin && isOwn(id))
  const get = async <T>(path: string): Promise<T | string> => {
    // A node waits up to three seconds for each round of questions to the others.
    const timeoutMs = options.timeoutMs * (path === 'session' ? 1 : 2)
    try {
      const response = await http.get(new URL(path, new URL('/api/v1/', node)), timeoutMs)
      if (isMonitoringOnly(response)) return MONITORING_ONLY
      if (response.status === 401) return 'needs a login (see --command-config)'
      if (response.status === 403) return `rejected the request: ${response.body}`
      if (response.status !== 200) return `responded with status ${response.status}`
      const body: unknown = JSON.parse(response.body)
      return typeof body === 'object' && body !== null ? (body as T) : 'is not a node'
    } catch (error) {
      if (error instanceof UserError) throw error
      return isCertificateError(error) ? `is not trusted (${messageOf(error)})` : 'did not respond'
    }
  }
  // The address may be a guess, so only a server that responds like a node gets credentials.
  let session = await get<Session>('session')
  if (session === MONITORING_ONLY) {
    requiresLogin = true
    const targets = await get<{ labels?: { cluster?: string } }[]>('/metrics/targets')
    if (typeof targets === 'string') return targets
    if (!isOwn(targets[0]?.labels?.cluster)) return 'belongs to another cluster'
    return get<Findings>('/metrics/findings')
  }
  if (typeof session === 'string') return session
  requiresLogin = session.requiresLogin
  const found = await get<Findings>('cluster/findings')
  if (requiresLogin) session = await get<Session>('session')
  if (typeof session === 'string') return session
  if (!isOwn(session.clusterId)) return 'belongs to another cluster'
  return found
}

function rowsOf(all: Findings): Finding[] {
  const { findings, unknown } = all
  const { status, summary } = all.verdict
  const rows = findings.filter(({ causeNode }) => causeNode === undefined).flatMap(withConsequences)
  const worst = rows.some(({ verdict }) => verdict === 'fail') ? 'fail' : 'warn'
  if (status !== 'healthy') rows.unshift(finding(CHECK, worst, `the cluster is ${summary}`))
  if (rows.length === 0) rows.push(finding(CHECK, 'ok', 'no findings'))
  if (unknown.length === 0) return rows
  const kinds = unknown.map(({ kind }) => kind).join(', ')
  return [...rows, finding(CHECK, 'ok', `too little history to check for ${kinds}`)]
}

/** The consequences of a failed node take one short row per kind. */
function withConsequences(cause: Diagnosed): Finding[] {
  const rows = (cause.consequences ?? []).map(({ kind, severity, summary }) =>
    finding(kind, VERDICTS[severity], `  because of node ${cause.subject.node}: ${summary}.`),
  )
  return [rowOf(cause), ...rows]
}

function rowOf({ kind, severity, title, evidence, action, details }: Diagnosed): Finding {
  const facts = details.map(({ label, value }) => `${label}: ${value}.`)
  const says = [`${title}.`, evidence, ...facts, action].filter(Boolean).join(' ')
  // Clients choose some of this text, and must not be able to control the terminal with it.
  const safe = says.replace(/[\p{Cc}\p{Cf}]/gu, '\ufffd')
  const isCaveat = severity === 'info' && verdictOf([{ kind, severity }]).status === 'warning'
  return finding(kind, isCaveat ? 'warn' : VERDICTS[severity], safe)
}
