/** An object store in a bucket of an S3-compatible service. Redirects are never followed. */
import { createHash } from 'node:crypto'
import http from 'node:http'
import https from 'node:https'
import aws4 from 'aws4'
import { messageOf } from '../errors.ts'
import {
  type ByteRange,
  missingObject,
  type ObjectPage,
  type ObjectStore,
  ObjectStoreError,
  type S3Location,
} from '../object-store.ts'
import { CredentialSource } from './aws-credentials.ts'
import {
  awsOrigin,
  type Environment,
  elements,
  endpointIn,
  errorCodeIn,
  failureOf,
  regionIn,
} from './aws-service.ts'
import { realNames } from './names.ts'
import { ReadGate } from './read-gate.ts'
import { trackAllocation } from './young.ts'

/** A request fails when its connection has been silent for this long. */
const IDLE_MS = 10_000
/** Ends a request whose bytes only trickle. */
const REQUEST_MS_MAX = 300_000
const RESPONSE_BYTES_MAX = 512 * 1024 * 1024
/** MD5 hashes this many bytes in about half a millisecond. */
const SLICE_BYTES = 256 * 1024

const BUCKET = 'check rsm.config.storage.s3.bucket.name, or create the bucket'
const REGION = 'check rsm.config.storage.s3.region'
const KMS_KEY =
  'check rsm.config.storage.s3.sse.kms.key.id, and that the key is enabled and may be used'
const REDIRECTED =
  'the request was redirected, as happens for up to a day after a bucket was created; set ' +
  "rsm.config.storage.s3.endpoint.url to the endpoint of the bucket's region, or remove it"
/** Replaces the service's own messages, some of which quote the access key or the token. */
const ADVICE: Readonly<Record<string, string>> = {
  NoSuchBucket: `the bucket does not exist; ${BUCKET}`,
  InvalidBucketName: `the bucket name is invalid; ${BUCKET}`,
  InvalidAccessKeyId: 'the access key ID is unknown; check the credentials',
  SignatureDoesNotMatch: 'the signature is wrong; check the secret access key',
  ExpiredToken: 'the temporary credentials have expired; renew them',
  InvalidToken: 'the session token is invalid; check the credentials',
  RequestTimeTooSkewed: "this node's clock differs too much from the store's",
  AccessDenied: 'the credentials need permission to get, put, list and delete objects',
  AuthorizationHeaderMalformed: `the region is wrong; ${REGION}`,
  PermanentRedirect: `the bucket is in another region; ${REGION}`,
  InvalidObjectState: 'the object was archived; remove the lifecycle rule and restore the object',
}

interface S3Request {
  /** Completes "Cannot ... the store". */
  readonly action: string
  readonly method: string
  readonly key: string
  readonly query?: Readonly<Record<string, string>>
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: Buffer
}

interface S3Response {
  readonly status: number
  readonly headers: http.IncomingHttpHeaders
  readonly body: Buffer
}

const encryptionHeaders = (kmsKeyId: string) => ({
  'x-amz-server-side-encryption': 'aws:kms',
  'x-amz-server-side-encryption-aws-kms-key-id': kmsKeyId,
})

function sizesIn(xml: string): Map<string, number> {
  const sizes = new Map<string, number>()
  for (const entry of xml.split('<Contents>')) {
    const [key, size, storageClass] = ['Key', 'Size', 'StorageClass'].map(
      (it) => elements(entry, it)[0],
    )
    const isArchived = storageClass === 'GLACIER' || storageClass === 'DEEP_ARCHIVE'
    if (key !== undefined && size !== undefined) sizes.set(key, isArchived ? 0 : Number(size))
  }
  return sizes
}

export class S3Store implements ObjectStore {
  readonly name: string
  readonly #url: URL
  readonly #basePath: string
  readonly #region: string
  readonly #credentials: CredentialSource
  readonly #encryption: Readonly<Record<string, string>>
  readonly #agent: http.Agent
  readonly #gate = new ReadGate()
  #isClosed = false

  /** Throws UserError if a variable is invalid. */
  constructor(location: S3Location, environment: Environment) {
    const { bucket, kmsKeyId } = location
    this.#region = location.region ?? regionIn(environment)
    const endpoint = location.endpoint ?? endpointIn(environment, 'S3')
    const url = new URL(endpoint ?? awsOrigin('s3', this.#region))
    this.name = `bucket ${bucket} at ${url.origin}`
    const isAddress = /^(\[.*|[\d.]+)$/.test(url.hostname)
    const isPathStyle =
      isAddress || (location.isPathStyle ?? (endpoint !== undefined || bucket.includes('.')))
    if (!isPathStyle) url.hostname = `${bucket}.${url.hostname}`
    this.#url = url
    this.#basePath = url.pathname.replace(/\/$/, '') + (isPathStyle ? `/${bucket}` : '')
    this.#credentials = new CredentialSource(location, environment, this.#region)
    this.#encryption = kmsKeyId === undefined ? {} : encryptionHeaders(kmsKeyId)
    const options = { keepAlive: true, lookup: realNames.forSocket, autoSelectFamily: true }
    this.#agent = url.protocol === 'https:' ? new https.Agent(options) : new http.Agent(options)
  }

  /** Some services ignore every checksum header except Content-MD5. */
  async put(key: string, body: Buffer): Promise<void> {
    const md5 = createHash('md5')
    for (let at = 0; at < body.length; at += SLICE_BYTES) {
      if (at > 0) await new Promise((resolve) => setImmediate(resolve))
      md5.update(body.subarray(at, at + SLICE_BYTES))
    }
    const content = { 'content-md5': md5.digest('base64'), 'content-length': `${body.length}` }
    const headers = { ...content, ...this.#encryption }
    await this.#send({ action: `write ${key} to`, method: 'PUT', key, headers, body })
  }

  async get(key: string, range?: ByteRange): Promise<Buffer> {
    const request = { action: `read ${key} from`, method: 'GET', key }
    if (range === undefined) return (await this.#send(request)).body
    const end = range.position + range.sizeBytes
    const headers = { range: `bytes=${range.position}-${end - 1}` }
    const { status, body } = await this.#send({ ...request, headers })
    if (status === 416) return Buffer.alloc(0)
    // A service that ignores the range sends the whole object.
    return status === 206 ? body : Buffer.from(body.subarray(range.position, end))
  }

  async list(prefix: string, token?: string, withSizes = false): Promise<ObjectPage> {
    const action = `list ${prefix} in`
    const query = { 'list-type': '2', prefix, ...(token && { 'continuation-token': token }) }
    const xml = (await this.#send({ action, method: 'GET', key: '', query })).body.toString()
    const [next] = elements(xml, 'NextContinuationToken')
    const isTruncated = elements(xml, 'IsTruncated')[0] === 'true'
    if (!xml.includes('</ListBucketResult>') || (isTruncated && !next)) {
      const reason = 'the response is not a list of objects; check the endpoint URL'
      throw new ObjectStoreError('rejected', `Cannot ${action} ${this.name}: ${reason}`)
    }
    // Some services list a placeholder for each directory.
    const keys = elements(xml, 'Key').filter((key) => !key.endsWith('/'))
    return { keys, next: isTruncated ? next : undefined, ...(withSizes && { sizes: sizesIn(xml) }) }
  }

  async delete(key: string): Promise<void> {
    await this.#send({ action: `delete ${key} from`, method: 'DELETE', key })
  }

  close(): void {
    this.#isClosed = true
    this.#agent.destroy()
  }

  async #send(request: S3Request): Promise<S3Response> {
    const { action, method, key } = request
    const query = request.query === undefined ? '' : `?${new URLSearchParams(request.query)}`
    const unsigned = {
      service: 's3',
      region: this.#region,
      method,
      host: this.#url.host,
      path: `${this.#basePath}/${key.split('/').map(encodeURIComponent).join('/')}${query}`,
      headers: { ...request.headers, 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD' },
      extraHeadersToInclude: { range: true },
    }
    const credentials = await this.#credentials.current()
    // A renewal may succeed while this request is in flight.
    const { areOverdue } = this.#credentials
    const { path, headers } = aws4.sign(unsigned, credentials)
    const response = await this.#exchange({ method, path, headers }, request.body).catch(
      (cause: NodeJS.ErrnoException) => {
        const message = `Cannot ${action} ${this.name}: ${messageOf(cause) || cause.code}`
        throw new ObjectStoreError('unavailable', message, { cause })
      },
    )
    const { status } = response
    if ((status >= 200 && status < 300) || (status === 416 && method === 'GET')) return response
    const code = errorCodeIn(response.body.toString())
    if (code === 'NoSuchKey' && method === 'DELETE') return response
    if (code === 'NoSuchKey' && key !== '') throw missingObject(this.name, key)
    const failure = failureOf(status, code)
    if (failure === 'rejected') this.#credentials.forget()
    const reason = `HTTP ${status} ${code}`.trim() + this.#advice(code, response)
    const message = `Cannot ${action} ${this.name}: ${reason}`
    // The next attempt gets new credentials, or reports why there are none.
    const isExpired = failure === 'rejected' && (areOverdue || this.#credentials.areOverdue)
    throw new ObjectStoreError(isExpired ? 'unavailable' : failure, message)
  }

  #advice(code: string, { status, headers, body }: S3Response): string {
    const region = String(headers['x-amz-bucket-region'] ?? elements(`${body}`, 'Region')[0] ?? '')
    if (/^[\w-]{1,32}$/.test(region) && region !== this.#region) {
      return `: the bucket is in region ${region}, not ${this.#region}; ${REGION}`
    }
    if (status === 307) return `: ${REDIRECTED}`
    if (code.startsWith('KMS.')) return failureOf(status, code) === 'rejected' ? `: ${KMS_KEY}` : ''
    return Object.hasOwn(ADVICE, code) ? `: ${ADVICE[code]}` : ''
  }

  #exchange(options: http.RequestOptions, body: Buffer | undefined): Promise<S3Response> {
    return new Promise((resolve, reject) => {
      if (this.#isClosed) throw new Error('the node is stopping')
      const { request: send } = this.#url.protocol === 'https:' ? https : http
      const request = send(this.#url, { ...options, agent: this.#agent, timeout: IDLE_MS })
      const abort = (reason: string) => {
        reject(new Error(reason))
        request.destroy()
      }
      const timer = setTimeout(abort, REQUEST_MS_MAX, 'the request took too long')
      request.on('close', () => clearTimeout(timer))
      request.on('timeout', () => abort(`no response for ${IDLE_MS / 1000} s`))
      request.on('error', reject)
      request.on('response', (response) => {
        const chunks: Buffer[] = []
        let sizeBytes = 0
        response.on('data', (chunk: Buffer) => {
          this.#gate.onChunk(response)
          chunks.push(chunk)
          sizeBytes += chunk.length
          if (sizeBytes > RESPONSE_BYTES_MAX) abort('the response is too large')
        })
        response.on('error', reject)
        response.on('end', () => {
          const { statusCode: status = 0, headers } = response
          trackAllocation(2 * sizeBytes) // allocated once by the socket and once for the body
          // The caller may reuse the body once this settles, so none of it may be sent later.
          const isSending = body !== undefined && request.writableLength > 0
          if (isSending && status < 300) return abort('the service confirmed an unfinished upload')
          resolve({ status, headers, body: Buffer.concat(chunks, sizeBytes) })
          if (isSending) request.destroy()
        })
      })
      request.end(body)
    })
  }
}
