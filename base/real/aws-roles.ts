/**
 * Gets the temporary credentials of an IAM role from Amazon's providers: with a web identity token
 * (EKS), from a container's endpoint (ECS and EKS Pod Identity), or from EC2's metadata service.
 *
 * The packages are loaded on first use. Each fetch creates a new provider and makes one attempt,
 * because a provider caches errors and makes requests wait for a renewal.
 */
import { readFile } from 'node:fs/promises'
import type * as webIdentity from '@aws-sdk/credential-provider-web-identity'
import type * as instance from '@smithy/credential-provider-imds'
import { messageOf } from '../errors.ts'
import { ObjectStoreError } from '../object-store.ts'
import { awsOrigin, type Environment, endpointIn, failureOf } from './aws-service.ts'

const TIMEOUT_MS = 5000
/** Ends a fetch whose response has begun and then stalls, which not every provider notices. */
const FETCH_MS_MAX = 3 * TIMEOUT_MS

type RoleCredentials = instance.InstanceMetadataCredentials
type ClientPlugin = NonNullable<webIdentity.FromWebTokenInit['clientPlugins']>[number]

const providers = () => import('./aws-providers.ts')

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
  if (tokenFile) {
    const sts = new URL(endpointIn(environment, 'STS') ?? awsOrigin('sts', region))
    return role('STS', () => assumeRole(environment, tokenFile, sts))
  }
  const path = environment['AWS_CONTAINER_CREDENTIALS_RELATIVE_URI'] ?? ''
  const url = path ? '' : (environment['AWS_CONTAINER_CREDENTIALS_FULL_URI'] ?? '')
  if (path || url)
    return role("the container's endpoint", () => ofContainer(environment, path, url))
  return usesInstanceProfile ? role("EC2's metadata service", ofInstance) : undefined
}

function role(name: string, fetch: Role['fetch']): Role {
  const limited = () =>
    new Promise<RoleCredentials>((resolve, reject) => {
      const fail = (error: Error) => reject(explained(name, error))
      const timer = setTimeout(fail, FETCH_MS_MAX, new Error('the request took too long')).unref()
      fetch()
        .finally(() => clearTimeout(timer))
        .then(resolve, fail)
    })
  return { name, fetch: limited }
}

/** Each provider reports an HTTP status in its own way. The container's has it in the message. */
type ProviderError = Error & { statusCode?: number; $metadata?: { httpStatusCode?: number } }

/** Leaves out the messages of STS and of `JSON.parse`, which can quote a token or a key. */
function explained(source: string, error: ProviderError): ObjectStoreError {
  const failure = (code: ObjectStoreError['code'], reason: string) =>
    new ObjectStoreError(code, `Cannot get the S3 credentials from ${source}: ${reason}`)
  if (error instanceof ObjectStoreError) return failure(error.code, error.message)
  if (error.name === 'SyntaxError') return failure('rejected', 'the response is not JSON')
  const { $metadata, statusCode, message, name } = error
  const status = $metadata?.httpStatusCode ?? statusCode ?? /status: (\d+)$/.exec(message)?.[1]
  if (status === undefined) return failure('unavailable', messageOf(error.cause ?? error) || name)
  const code = $metadata !== undefined && /^\w{1,64}$/.test(name) ? name : ''
  return failure(failureOf(Number(status), code), `HTTP ${status} ${code}`.trim())
}

async function assumeRole(environment: Environment, tokenFile: string, url: URL) {
  const roleArn = environment['AWS_ROLE_ARN']
  if (!roleArn) throw new ObjectStoreError('rejected', 'the variable AWS_ROLE_ARN is not set')
  // The warning concerns later versions of the package, and would put plain text into the log.
  process.env['AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'] ??= 'true'
  return (await providers()).fromWebToken({
    roleArn,
    roleSessionName: environment['AWS_ROLE_SESSION_NAME'] || 'odradek',
    webIdentityToken: (await readFile(tokenFile, 'utf8')).trim(),
    clientConfig: {
      endpointProvider: () => ({ url }),
      // The request is not signed, and the client would reject the region names of other services.
      region: 'us-east-1',
      // The mode `auto` would ask EC2's metadata service.
      defaultsMode: 'legacy',
      maxAttempts: 1,
      // Each fetch has a client of its own, whose idle connection nobody would close.
      requestHandler: {
        socketTimeout: TIMEOUT_MS,
        httpAgent: { keepAlive: false },
        httpsAgent: { keepAlive: false },
      },
    },
    clientPlugins: [exactPath(url.pathname)],
  })()
}

/** Keeps the client from appending a slash to the path of an endpoint. */
const exactPath = (path: string): ClientPlugin => ({
  applyToStack: (stack) =>
    stack.add(
      (next) => (args) => next({ ...args, request: Object.assign(args.request!, { path }) }),
      { step: 'build' },
    ),
})

async function ofContainer(environment: Environment, path: string, url: string) {
  // The provider would send the file's final newline, which is invalid in a header.
  const file = environment['AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE']
  const given = environment['AWS_CONTAINER_AUTHORIZATION_TOKEN'] ?? ''
  const token = (file ? await readFile(file, 'utf8') : given).trim()
  const fetch = (await providers()).fromHttp({
    awsContainerCredentialsRelativeUri: path,
    awsContainerCredentialsFullUri: url,
    awsContainerAuthorizationToken: token,
    awsContainerAuthorizationTokenFile: '',
    timeout: TIMEOUT_MS,
    maxRetries: 0,
  })
  return fetch().catch(async (error: Error) => {
    // An endpoint that is not Amazon's may omit the session token, or write a time with an offset.
    if (url === '' || !/required format|RFC-3339/.test(error.message)) throw error
    return parsed(await request('GET', url, token ? { authorization: token } : {}))
  })
}

/** This provider takes its endpoint only from `process.env`, so a test must set it there. */
async function ofInstance(): Promise<RoleCredentials> {
  if (/^(true|1)$/i.test(process.env['AWS_EC2_METADATA_DISABLED'] ?? '')) {
    throw new ObjectStoreError('rejected', 'the variable AWS_EC2_METADATA_DISABLED forbids it')
  }
  const endpoint = process.env['AWS_EC2_METADATA_SERVICE_ENDPOINT']?.replace(/\/$/, '')
  if (endpoint && !/^http:\/\/[^/]+$/.test(endpoint)) return throughProxy(endpoint)
  const fetch = (await providers()).fromInstanceMetadataSource({ timeout: TIMEOUT_MS })
  return fetch().catch((error: ProviderError) => {
    // The provider hides a failed request for a session token, and continues without one.
    if (error.statusCode !== 401) throw error
    throw new ObjectStoreError('unavailable', 'the request for an IMDSv2 session token failed')
  })
}

/** Asks a metadata endpoint that has HTTPS or a path, neither of which the provider supports. */
async function throughProxy(endpoint: string): Promise<RoleCredentials> {
  const lifetime = { 'x-aws-ec2-metadata-token-ttl-seconds': '60' }
  const token = await request('PUT', `${endpoint}/latest/api/token`, lifetime)
  const roles = `${endpoint}/latest/meta-data/iam/security-credentials/`
  const get = (name: string) => request('GET', roles + name, { 'x-aws-ec2-metadata-token': token })
  return parsed(await get(await get('')))
}

async function request(method: string, url: string, headers: Record<string, string>) {
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  const response = await fetch(url, { method, headers, signal, redirect: 'manual' })
  const text = (await response.text()).trim()
  if (response.ok) return text
  throw Object.assign(new Error(), { statusCode: response.status })
}

function parsed(json: string): RoleCredentials {
  const body = JSON.parse(json)
  return {
    accessKeyId: String(body.AccessKeyId ?? ''),
    secretAccessKey: String(body.SecretAccessKey ?? ''),
    sessionToken: String(body.Token ?? ''),
    expiration: new Date(body.Expiration),
  }
}
