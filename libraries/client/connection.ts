/**
 * A client's connection to one broker. Negotiates API versions, frames requests and matches
 * responses by correlation ID. Responses arrive in request order, so an unexpected ID closes the
 * connection.
 */

import { hostPort } from '../../base/address.ts'
import { assert } from '../../base/assert.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import type { Connection, ConnectionHandler, Network } from '../../base/network.ts'
import type { Random } from '../../base/random.ts'
import type { PasswordMechanism, ScramMechanism } from '../../base/security/mechanisms.ts'
import { ScramClient, ScramKeys } from '../../base/security/scram-client.ts'
import { TokenSourceError } from '../../base/security/token-source.ts'
import type { ApiSchema } from '../../base/wire/api-schema.ts'
import { REBOOTSTRAP_REQUIRED, UNSUPPORTED_VERSION } from '../../base/wire/errors.ts'
import { saslHandshake } from '../../base/wire/messages/17-sasl-handshake.ts'
import { apiVersions, OWN_SOFTWARE } from '../../base/wire/messages/18-api-versions.ts'
import { saslAuthenticate } from '../../base/wire/messages/36-sasl-authenticate.ts'
import { Reader } from '../../base/wire/reader.ts'
import { requestFrame } from '../../base/wire/request-frame.ts'
import type { Infer, Struct, Written } from '../../base/wire/schema.ts'
import { Writer } from '../../base/wire/writer.ts'
import { certificateProblem } from './certificate-problem.ts'
import { ClientError, WrongNodeError } from './errors.ts'
import type { FilePassword } from './options/file-password.ts'
import { ResponseFrames } from './response-frames.ts'

export interface ClientDeps {
  readonly network: Network
  readonly clock: Clock
}

export type SaslCredentials = PasswordLogin | BearerLogin

export interface BearerLogin {
  readonly mechanism: 'OAUTHBEARER'
  /** Returns a current token for each authentication. Rejects with `TokenSourceError`. */
  token(): Promise<string>
  /** SASL extensions (KIP-342). */
  readonly extensions?: Readonly<Record<string, string>> | undefined
}

export interface PasswordLogin {
  readonly mechanism: PasswordMechanism
  readonly user: string
  readonly password: string
  /** If true, `user` is a delegation token ID and `password` is the token's HMAC in base64. */
  readonly isToken?: boolean
  readonly random: Random
  /** Supplies the user and the password instead, if they come from a file. */
  readonly file?: Pick<FilePassword, 'use'> | undefined
}

export interface NodeIdentity {
  readonly clusterId: string
  readonly nodeId: number
}

export interface ConnectOptions {
  readonly host: string
  readonly port: number
  /** The node that the address should lead to. Any other rejects the connection (KIP-1242). */
  readonly intended?: NodeIdentity | undefined
  readonly clientId: string
  readonly timeoutMs: number
  readonly newestVersions?: NewestVersions | undefined
  /** SASL credentials. Omit them if the broker does not require authentication. */
  readonly login?: SaslCredentials | undefined
  /** A cache of SCRAM keys, shared by connections with the same credentials. */
  readonly keys?: ScramKeys | undefined
  readonly onResponse?: OnResponse | undefined
}

export type OnResponse = (key: number, version: number, request: unknown, response: unknown) => void

/**
 * Caps the version of each listed API key, to act like an older client. A cap of -1 disables the
 * API. Other APIs use the newest version that both sides support.
 */
export type NewestVersions = ReadonlyMap<number, number>

interface Pending {
  readonly correlationId: number
  readonly sentMs: number
  readonly settle: (answer: Buffer | undefined, error: Error | undefined) => void
}

interface Throttle {
  readonly untilMs: number
  readonly ended: Promise<void>
  end(): void
}

/** The fraction of the SASL session lifetime after which the client re-authenticates. */
const RENEWED_AFTER = 0.85
/** Keeps a token that is about to expire from causing a tight loop of re-authentications. */
const RENEWAL_MS_MIN = 50
/** The longest delay that a timer supports. */
const RENEWAL_MS_MAX = 2 ** 31 - 1
/** The minimum timeout of a re-authentication, whose failure would also fail other requests. */
const RENEWAL_TIMEOUT_MS = 10_000
/** A timeout that fires this late was delayed locally, so the response may be waiting unread. */
const LATE_MS = 100
/** A larger request buffer is not kept for the next request. */
const KEPT_BYTES_MAX = 4 * 1024 * 1024
/** The version of ApiVersions that can name the intended node. */
const IDENTITY_SINCE = 5
const SOFTWARE = { clientSoftwareName: OWN_SOFTWARE, clientSoftwareVersion: '0.8.0' }

export class BrokerConnection implements ConnectionHandler {
  /** 'host:port', as it was dialled. */
  readonly address: string
  readonly #clock: Clock
  readonly #clientId: string
  readonly #newestVersions: NewestVersions | undefined
  readonly #observe: OnResponse | undefined
  readonly #pending: Pending[] = []
  readonly #versions = new Map<number, readonly [first: number, last: number]>()
  #connection: Connection | undefined
  readonly #responses = new ResponseFrames((frame) => this.#onResponse(frame))
  /** Encodes the requests. Its buffer is reused, because large new buffers cause full GCs. */
  #writer = new Writer()
  #nextCorrelationId = 1
  #closed: Error | undefined
  #throttle: Throttle | undefined
  /** The re-authentication timer, if the SASL session expires (KIP-368). */
  #renewal: Timer | undefined
  /** Resolves when the re-authentication in progress has ended. */
  #reauthentication: Promise<void> | undefined
  /** Called when no request is in flight any more. */
  #onIdle: (() => void) | undefined

  private constructor(clock: Clock, options: ConnectOptions) {
    const { clientId, host, port, newestVersions } = options
    this.#clock = clock
    this.#clientId = clientId
    this.#observe = options.onResponse
    this.#newestVersions = newestVersions
    this.address = hostPort({ host, port })
  }

  /** Connects, negotiates versions and authenticates. Throws ClientError. */
  static connect(deps: ClientDeps, options: ConnectOptions): Promise<BrokerConnection> {
    const { login } = options
    if (login?.mechanism === 'OAUTHBEARER' || login?.file === undefined) {
      return BrokerConnection.#open(deps, options)
    }
    return login.file.use(
      (password) => BrokerConnection.#open(deps, { ...options, login: { ...login, ...password } }),
      (error) => error instanceof ClientError && error.code === 'denied',
    )
  }

  static async #open(deps: ClientDeps, options: ConnectOptions): Promise<BrokerConnection> {
    const { host, port, timeoutMs } = options
    const self = new BrokerConnection(deps.clock, options)
    try {
      self.#connection = await deps.network.connect({ host, port, timeoutMs }, () => self)
    } catch (error) {
      const problem = certificateProblem(error)
      const message = `cannot connect to ${self.address}${problem ? `: ${problem}` : ''}`
      throw new ClientError('unreachable', message, { cause: error })
    }
    try {
      await self.#negotiate(timeoutMs, options.intended)
      if (options.login !== undefined)
        await self.#authenticate(options.login, timeoutMs, options.keys)
    } catch (error) {
      self.close()
      throw error
    }
    return self
  }

  get isOpen(): boolean {
    return this.#closed === undefined
  }

  /** True if the broker would have rejected a wrong `ConnectOptions.intended`. */
  get checksIdentity(): boolean {
    return (this.#versions.get(apiVersions.key)?.[1] ?? 0) >= IDENTITY_SINCE
  }

  /** Returns true if the broker supports any version of this API. */
  knows(apiKey: number): boolean {
    return this.#versions.has(apiKey)
  }

  /** Returns the newest version that both sides support. Throws ClientError 'unsupported'. */
  version(api: ApiSchema<Struct, Struct>): number {
    const theirs = this.#versions.get(api.key)
    if (theirs === undefined) {
      throw new ClientError('unsupported', `the broker does not support ${api.name}`)
    }
    const version = Math.min(api.versions[1], theirs[1])
    if (version < api.versions[0] || version < theirs[0]) {
      throw new ClientError(
        'unsupported',
        `the broker supports no compatible version of ${api.name}`,
      )
    }
    return version
  }

  /**
   * Sends a request. Throws ClientError; the caller must check the error codes in the response.
   * While the client is throttled or re-authenticates, the request waits, and its timeout starts
   * only when it is sent.
   */
  async request<Q extends Struct, S extends Struct>(
    api: ApiSchema<Q, S>,
    body: Written<Q>,
    timeoutMs: number,
    version: number = this.version(api as unknown as ApiSchema<Struct, Struct>),
  ): Promise<Infer<S>> {
    while (this.#throttle !== undefined || this.#reauthentication !== undefined) {
      await (this.#throttle?.ended ?? this.#reauthentication)
    }
    return await this.#requestNow(api, body, timeoutMs, version)
  }

  async #requestNow<Q extends Struct, S extends Struct>(
    api: ApiSchema<Q, S>,
    body: Written<Q>,
    timeoutMs: number,
    version: number = this.version(api as unknown as ApiSchema<Struct, Struct>),
  ): Promise<Infer<S>> {
    const answer = await this.#exchange(api, version, body, timeoutMs)
    const header = new Reader(answer, 4, answer.length)
    if (api.responseHeaderVersion(version) === 1) header.skipTags()
    const decoded = api.responseCodec(version).decode(answer, header.position)
    const { throttleTimeMs = 0 } = decoded as { throttleTimeMs?: number }
    if (throttleTimeMs > 0) this.#muteFor(throttleTimeMs)
    this.#observe?.(api.key, version, body, decoded)
    return decoded
  }

  /** Holds back requests for the throttle time, while the broker mutes the connection (KIP-219). */
  #muteFor(throttleMs: number): void {
    const untilMs = this.#clock.monotonicMs() + throttleMs
    if (this.#closed !== undefined || untilMs <= (this.#throttle?.untilMs ?? 0)) return
    this.#throttle?.end()
    let end = () => {}
    const ended = new Promise<void>((resolve) => {
      const timer = this.#clock.after(throttleMs, () => end())
      end = () => {
        timer.cancel()
        if (this.#throttle === rest) this.#throttle = undefined
        resolve()
      }
    })
    const rest: Throttle = { untilMs, ended, end: () => end() }
    this.#throttle = rest
  }

  /** Sends a request that has no response (Produce with acks=0). */
  send<Q extends Struct, S extends Struct>(
    api: ApiSchema<Q, S>,
    body: Written<Q>,
    version: number = this.version(api as unknown as ApiSchema<Struct, Struct>),
  ): void {
    if (this.#closed !== undefined) throw this.#closed
    const frame = this.#frame(api, version, this.#nextCorrelationId++, body)
    if (this.#reauthentication === undefined) this.#write(frame)
    else {
      const copy = Buffer.from(frame)
      void this.#reauthentication.then(() => this.isOpen && this.#write(copy))
    }
  }

  close(): void {
    this.#connection?.destroy()
  }

  /** Closes the connection immediately and fails all in-flight requests with `error`. */
  abort(error: ClientError): void {
    this.#fail(error)
  }

  async #negotiate(timeoutMs: number, intended: NodeIdentity | undefined): Promise<void> {
    const ask = (version: number) =>
      this.#exchange(apiVersions, version, { ...SOFTWARE, ...intended }, timeoutMs)
    const decode = (version: number, bytes: Buffer) =>
      apiVersions.responseCodec(version).decode(bytes, 4)
    // Older brokers would reject the version that names a node, which costs a round trip.
    let version = intended === undefined ? IDENTITY_SINCE - 1 : IDENTITY_SINCE
    let answer = await ask(version)
    if (answer.readInt16BE(4) === UNSUPPORTED_VERSION) {
      // Such a response has version 0, and lists the versions of ApiVersions since Kafka 2.4.
      const theirs = [...decode(0, answer).apiKeys].find(({ apiKey }) => apiKey === apiVersions.key)
      version = Math.min(version, theirs?.maxVersion ?? 0)
      answer = await ask(version)
    }
    const { errorCode, apiKeys } = decode(version, answer)
    if (errorCode === REBOOTSTRAP_REQUIRED) {
      const name = `node ${intended?.nodeId} of cluster ${intended?.clusterId}`
      throw new WrongNodeError('unreachable', `${this.address} does not lead to ${name}`)
    }
    for (const { apiKey, minVersion, maxVersion } of apiKeys) {
      const newest = Math.min(maxVersion, this.#newestVersions?.get(apiKey) ?? maxVersion)
      if (newest >= minVersion) this.#versions.set(apiKey, [minVersion, newest])
    }
  }

  async #authenticate(
    login: SaslCredentials,
    timeoutMs: number,
    keys = new ScramKeys(),
  ): Promise<void> {
    const { mechanism } = login
    const token = login.mechanism === 'OAUTHBEARER' ? await tokenOf(login) : undefined
    const shake = await this.#requestNow(saslHandshake, { mechanism }, timeoutMs, 1)
    if (shake.errorCode !== 0) {
      const known = [...shake.mechanisms].join(', ')
      throw new ClientError(
        'denied',
        `the broker has not enabled SASL mechanism ${mechanism}; enabled mechanisms: ${known}`,
      )
    }
    let lifetimeMs = 0
    const tell = async (authBytes: Buffer) => {
      const answer = await this.#requestNow(saslAuthenticate, { authBytes }, timeoutMs)
      lifetimeMs = answer.sessionLifetimeMs
      if (answer.errorCode === 0) return answer.authBytes
      throw new ClientError('denied', answer.errorMessage ?? 'SASL authentication failed')
    }
    if (login.mechanism === 'OAUTHBEARER') {
      const pairs = [['auth', `Bearer ${token}`], ...Object.entries(login.extensions ?? {})]
      const fields = pairs.map(([name, value]) => `${name}=${value}\x01`).join('')
      const challenge = await tell(Buffer.from(`n,,\x01${fields}\x01`))
      if (challenge.length > 0) {
        // The broker reports a failure as a challenge, which must be acknowledged (RFC 7628).
        await tell(Buffer.from('\x01')).catch((error: Error) => {
          // Apache Kafka's error message only repeats the challenge.
          if (error.message !== String(challenge)) throw error
        })
        throw new ClientError('denied', `the broker rejected the token: ${challenge}`)
      }
    } else if (login.mechanism === 'PLAIN') {
      await tell(Buffer.from(`\0${login.user}\0${login.password}`))
    } else await this.#proveByScram({ ...login, mechanism: login.mechanism }, tell, keys)
    if (lifetimeMs === 0 || this.#closed !== undefined) return
    const renewalMs = Math.min(Math.max(lifetimeMs * RENEWED_AFTER, RENEWAL_MS_MIN), RENEWAL_MS_MAX)
    this.#renewal = this.#clock.after(renewalMs, () => {
      this.#reauthentication = this.#reauthenticate(login, timeoutMs, keys).finally(() => {
        this.#reauthentication = undefined
      })
    })
  }

  /**
   * Renews the SASL session (KIP-368). A broker closes the connection if another request arrives
   * during the exchange, so new requests are held back. The exchange starts after the requests in
   * flight, because it would otherwise time out behind a slow one such as JoinGroup.
   */
  async #reauthenticate(login: SaslCredentials, timeoutMs: number, keys: ScramKeys): Promise<void> {
    if (this.#pending.length > 0) {
      await new Promise<void>((resolve) => {
        this.#onIdle = resolve
      })
      this.#onIdle = undefined
    }
    try {
      while (this.#throttle !== undefined) await this.#throttle.ended
      if (this.#closed !== undefined) return
      await this.#authenticate(login, Math.max(timeoutMs, RENEWAL_TIMEOUT_MS), keys)
    } catch (error) {
      // A new connection decides whether the credentials are valid. Apache Kafka rejects a changed
      // principal, or a second re-authentication within a second, only on an existing one.
      const message = 'failed to re-authenticate the connection'
      this.#fail(new ClientError('closed', message, { cause: error }))
    }
  }

  async #proveByScram(
    login: PasswordLogin & { readonly mechanism: ScramMechanism },
    tell: (message: Buffer) => Promise<Buffer>,
    keys: ScramKeys,
  ): Promise<void> {
    const scram = new ScramClient(login, (count) => login.random.bytes(count), keys)
    const isProved = scram.isProof(await tell(await scram.last(await tell(scram.first()))))
    if (!isProved) throw new ClientError('denied', 'the SCRAM signature of the broker is invalid')
  }

  #exchange<Q extends Struct, S extends Struct>(
    api: ApiSchema<Q, S>,
    version: number,
    body: Written<Q>,
    timeoutMs: number,
  ): Promise<Buffer> {
    if (this.#closed !== undefined) return Promise.reject(this.#closed)
    const correlationId = this.#nextCorrelationId++
    const frame = this.#frame(api, version, correlationId, body)
    return new Promise((resolve, reject) => {
      const dueMs = this.#clock.monotonicMs() + timeoutMs
      const giveUp = () => {
        this.#fail(new ClientError('timeout', `${api.name}: no response within ${timeoutMs} ms`))
      }
      let timer: Timer = this.#clock.after(timeoutMs, () => {
        if (this.#clock.monotonicMs() - dueMs < LATE_MS) giveUp()
        else timer = this.#clock.after(LATE_MS, giveUp)
      })
      this.#pending.push({
        correlationId,
        sentMs: dueMs - timeoutMs,
        settle: (answer, error) => {
          timer.cancel()
          if (answer !== undefined) resolve(answer)
          else reject(error as Error)
        },
      })
      this.#write(frame)
    })
  }

  /** The monotonic time at which the oldest request without a response was sent. */
  get waitingSinceMs(): number {
    return this.#pending[0]?.sentMs ?? Infinity
  }

  /** The result must be written before the next call. */
  #frame<Q extends Struct, S extends Struct>(
    api: ApiSchema<Q, S>,
    version: number,
    correlationId: number,
    body: Written<Q>,
  ): Buffer {
    const isQueued = this.#connection?.queuedBytes() !== 0
    const writer = isQueued ? new Writer(this.#writer.position) : this.#writer
    const sender = { correlationId, clientId: this.#clientId }
    const frame = requestFrame(api, version, sender, body, writer)
    this.#writer = writer.buffer.length > KEPT_BYTES_MAX ? new Writer() : writer
    return frame
  }

  #write(frame: Buffer): void {
    assert(this.#connection !== undefined, 'connected')
    this.#connection.write([frame])
  }

  onBytes(slab: Buffer, start: number, end: number): void {
    const invalidSize = this.#responses.read(slab, start, end)
    if (invalidSize === undefined) return
    this.#fail(new ClientError('malformed', `invalid response size of ${invalidSize} bytes`))
  }

  #onResponse(frame: Buffer): void {
    const pending = this.#pending.shift()
    if (pending === undefined || pending.correlationId !== frame.readInt32BE(0)) {
      if (pending !== undefined) this.#pending.unshift(pending)
      this.#fail(
        new ClientError('malformed', 'received a response that matches no pending request'),
      )
      return
    }
    pending.settle(frame, undefined)
    if (this.#pending.length === 0) this.#onIdle?.()
  }

  onDrain(): void {}

  onClose(error: Error | undefined): void {
    this.#fail(new ClientError('closed', 'the broker closed the connection', { cause: error }))
  }

  #fail(error: Error): void {
    if (this.#closed !== undefined) return
    this.#closed = error
    this.#renewal?.cancel()
    this.#throttle?.end()
    this.#connection?.destroy()
    for (const pending of this.#pending.splice(0)) pending.settle(undefined, error)
    this.#onIdle?.()
  }
}

/** Returns a current token. Throws ClientError. */
export async function tokenOf(login: BearerLogin): Promise<string> {
  try {
    return await login.token()
  } catch (error) {
    if (!(error instanceof TokenSourceError)) throw error
    const code = error.isRetriable ? 'unreachable' : 'denied'
    throw new ClientError(code, error.message, { cause: error })
  }
}
