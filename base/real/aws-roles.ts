/**
 * Fetches the temporary credentials of an IAM role: with a web identity token (EKS), from a
 * container's credential endpoint (ECS and EKS Pod Identity), or from EC2's metadata service.
 */
import { readFile } from 'node:fs/promises'
import { messageOf } from '../errors.ts'
import { ObjectStoreError } from '../object-store.ts'
import { awsOrigin, type Environment, elements, errorCodeIn, isRetriable } from './aws-service.ts'

const TIMEOUT_MS = 5000
const ECS_ORIGIN = 'http://169.254.170.2'
const EC2_ORIGIN = 'http://169.254.169.254'
const EC2_ROLES = '/latest/meta-data/iam/security-credentials/'
/** Loopback, and the agents of ECS and EKS. Any other host gets the token only over HTTPS. */
const LOCAL_HOST = /^(localhost|127(\.\d+){3}|\[::1\]|169\.254\.170\.23?|\[fd00:ec2::23\])$/

/** The fields of a response, under the names that the container endpoint and EC2 use. */
export type RoleCredentials = Partial<
  Record<'AccessKeyId' | 'SecretAccessKey' | 'Token' | 'Expiration', string | undefined>
>

export interface Role {
  /** Completes "The S3 credentials from ...". */
  readonly name: string
  fetch(): Promise<RoleCredentials>
}

/** Returns the role that the environment names, or else that of the instance if it is enabled. */
export function roleOf(
  environment: Environment,
  { region, usesInstanceProfile }: { region: string; usesInstanceProfile: boolean },
): Role | undefined {
  const tokenFile = environment['AWS_WEB_IDENTITY_TOKEN_FILE']
  if (tokenFile) return role('STS', () => assumeRole(environment, tokenFile, region))
  const path = environment['AWS_CONTAINER_CREDENTIALS_RELATIVE_URI']
  const url = path ? ECS_ORIGIN + path : environment['AWS_CONTAINER_CREDENTIALS_FULL_URI']
  if (url) return role("the container's endpoint", () => containerCredentials(environment, url))
  if (!usesInstanceProfile) return undefined
  const origin = environment['AWS_EC2_METADATA_SERVICE_ENDPOINT'] || EC2_ORIGIN
  return role("EC2's metadata service", () => instanceCredentials(origin))
}

function role(name: string, fetch: Role['fetch']): Role {
  const explain = (error: unknown) => {
    const code = error instanceof ObjectStoreError ? error.code : 'unavailable'
    const reason = messageOf((error as Error).cause ?? error)
    throw new ObjectStoreError(code, `Cannot get the S3 credentials from ${name}: ${reason}`)
  }
  return { name, fetch: () => fetch().catch(explain) }
}

async function assumeRole(environment: Environment, tokenFile: string, region: string) {
  const RoleArn = environment['AWS_ROLE_ARN']
  if (!RoleArn) throw new ObjectStoreError('rejected', 'the variable AWS_ROLE_ARN is not set')
  const body = new URLSearchParams({
    Action: 'AssumeRoleWithWebIdentity',
    Version: '2011-06-15',
    RoleArn,
    RoleSessionName: environment['AWS_ROLE_SESSION_NAME'] || 'odradek',
    WebIdentityToken: checkedToken(await readFile(tokenFile, 'utf8')),
  })
  const url = environment['AWS_ENDPOINT_URL_STS'] || environment['AWS_ENDPOINT_URL']
  const xml = await request(url || awsOrigin('sts', region), { method: 'POST', body })
  const names = ['AccessKeyId', 'SecretAccessKey', 'SessionToken', 'Expiration']
  const [AccessKeyId, SecretAccessKey, Token, Expiration] = names.map((it) => elements(xml, it)[0])
  return { AccessKeyId, SecretAccessKey, Token, Expiration }
}

async function containerCredentials(environment: Environment, url: string) {
  const { protocol, hostname } = new URL(url)
  if (protocol !== 'https:' && !(protocol === 'http:' && LOCAL_HOST.test(hostname))) {
    const message = 'its URL must use HTTPS, or HTTP with a loopback address or an agent of AWS'
    throw new ObjectStoreError('rejected', message)
  }
  const file = environment['AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE']
  const given = environment['AWS_CONTAINER_AUTHORIZATION_TOKEN']
  const token = file ? await readFile(file, 'utf8') : given
  return parsed(
    await request(url, token ? { headers: { authorization: checkedToken(token) } } : {}),
  )
}

/** Uses version 2 of the service, which begins with a request for a session token. */
async function instanceCredentials(origin: string) {
  const lifetime = { 'x-aws-ec2-metadata-token-ttl-seconds': '60' }
  const at = (path: string) => origin.replace(/\/$/, '') + path
  const token = await request(at('/latest/api/token'), { method: 'PUT', headers: lifetime })
  const headers = { 'x-aws-ec2-metadata-token': checkedToken(token) }
  const name = (await request(at(EC2_ROLES), { headers })).trim()
  return parsed(await request(at(EC2_ROLES + name), { headers }))
}

async function request(url: string, options: RequestInit): Promise<string> {
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  const response = await fetch(url, { ...options, signal, redirect: 'manual' })
  const text = await response.text()
  if (response.ok) return text
  const code = errorCodeIn(text)
  const kind = isRetriable(response.status, code) ? 'unavailable' : 'rejected'
  throw new ObjectStoreError(kind, `HTTP ${response.status} ${code}`.trim())
}

/** The error of `fetch` for an invalid header would quote the token. */
function checkedToken(text: string): string {
  if (/^[ -~]+$/.test(text.trim())) return text.trim()
  throw new ObjectStoreError('rejected', 'the token is empty or contains control characters')
}

/** The error of `JSON.parse` would quote the credentials. */
function parsed(json: string): RoleCredentials {
  try {
    return Object.fromEntries(
      Object.entries(JSON.parse(json)).filter(([, value]) => typeof value === 'string'),
    )
  } catch {
    throw new ObjectStoreError('rejected', 'the response is not a JSON object')
  }
}
