/** The parts of the Kubernetes API that the operator uses, with the credentials of its pod. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { Backoff } from '../../base/backoff.ts'
import { messageOf, UserError } from '../../base/errors.ts'

const ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount'
const TIMEOUT_MS = 15_000
const NOT_FOUND = 404
const TOO_MANY_REQUESTS = 429
const BACKOFF_MS = 100
const BACKOFF_MS_MAX = 8000
const REASON_LENGTH_MAX = 200
/** The chart's maximum of `nodes`. Its Role names that many pods and claims. */
const NODES_MAX = 99

interface Metadata {
  readonly name: string
  readonly uid: string
  readonly generation: number
  readonly managedFields?: readonly { readonly manager: string }[]
  readonly deletionTimestamp?: string
  readonly labels?: Readonly<Record<string, string>>
  readonly annotations?: Readonly<Record<string, string>>
}

export interface StatefulSet {
  readonly metadata: Metadata
  readonly spec: {
    readonly replicas: number
    readonly updateStrategy: { readonly type: string }
    readonly template: { readonly metadata: Partial<Metadata> }
  }
  readonly status: {
    readonly replicas: number
    readonly observedGeneration?: number
    readonly updateRevision?: string
  }
}

export interface Pod {
  readonly metadata: Metadata
  readonly spec: {
    readonly containers: readonly {
      readonly ports?: readonly { readonly name?: string; readonly containerPort: number }[]
    }[]
  }
  readonly status: {
    readonly conditions?: readonly { readonly type: string; readonly status: string }[]
    readonly containerStatuses?: readonly {
      readonly name: string
      readonly state: { readonly running?: object }
    }[]
  }
}

export interface VolumeClaim {
  readonly metadata: Metadata
  readonly spec: { readonly resources: { readonly requests: { readonly storage: string } } }
  readonly status: { readonly phase: string }
}

export interface KubernetesOptions {
  /**
   * How long a request is repeated after temporary errors. The operator repeats none, because its
   * reason to replace a pod may no longer hold. It starts its round again instead.
   */
  readonly retryMs?: number
  /** The directory with the files of the service account. */
  readonly account?: string
}

interface Exchange {
  /** Undefined if no response has arrived. `content` is then the reason. */
  readonly status: number | undefined
  readonly content: string
  /** The delay that the server asks for before a retry. */
  readonly waitMs: number
}

export class KubernetesApi {
  readonly namespace: string
  readonly #retryMs: number
  readonly #account: string

  /** Throws UserError outside a pod. */
  constructor({ retryMs = 0, account = ACCOUNT }: KubernetesOptions = {}) {
    if (process.env['KUBERNETES_SERVICE_HOST'] === undefined) {
      throw new UserError('this command runs only in the pods of the Helm chart', 2)
    }
    this.namespace = readFileSync(`${account}/namespace`, 'utf8')
    this.#retryMs = retryMs
    this.#account = account
  }

  statefulSet(name: string): Promise<StatefulSet> {
    return this.#send('GET', `statefulsets/${name}`)
  }

  /** Server-side apply records `manager` as the owner of the changed fields. */
  patchStatefulSet(name: string, patch: object, manager = 'odradek'): Promise<StatefulSet> {
    return this.#send('PATCH', `statefulsets/${name}?fieldManager=${manager}`, patch)
  }

  /**
   * Finds the first `count` pods by the name of their StatefulSet, which may have been deleted. The
   * Role allows no listing, because that would reveal the other pods of the namespace.
   */
  pods(name: string, count = NODES_MAX): Promise<Pod[]> {
    return this.#numbered(`pods/${name}`, count)
  }

  /** Finds the claims of the first `count` pods. */
  claims(name: string, count: number): Promise<VolumeClaim[]> {
    return this.#numbered(`persistentvolumeclaims/data-${name}`, count)
  }

  async resizeClaim(name: string, storage: string): Promise<void> {
    const patch = { spec: { resources: { requests: { storage } } } }
    await this.#send('PATCH', `persistentvolumeclaims/${name}`, patch)
  }

  /** The ID keeps a pod that has been replaced in the meantime from being deleted. */
  async deletePod(name: string, uid: string): Promise<void> {
    await this.#send('DELETE', `pods/${name}`, { preconditions: { uid } })
  }

  /** Like `deletePod`, but shares the disruption budget with `kubectl drain`. */
  async evictPod(name: string, uid: string): Promise<void> {
    await this.#send('POST', `pods/${name}/eviction`, {
      apiVersion: 'policy/v1',
      kind: 'Eviction',
      metadata: { name },
      deleteOptions: { preconditions: { uid } },
    })
  }

  async #numbered<T>(prefix: string, count: number): Promise<T[]> {
    const found: (T | undefined)[] = []
    for (let ordinal = 0; ordinal < count; ordinal++) {
      found.push(await this.#send<T>('GET', `${prefix}-${ordinal}`).catch(unlessNotFound))
    }
    return found.filter((one) => one !== undefined)
  }

  /** Throws UserError, whose cause is the status code, if the server rejects the request. */
  async #send<T>(method: string, resource: string, body?: object): Promise<T> {
    const untilMs = performance.now() + this.#retryMs
    const backoff = new Backoff(BACKOFF_MS, BACKOFF_MS_MAX)
    for (;;) {
      const { status, content, waitMs } = await this.#exchange(method, resource, body)
      if (status !== undefined && status < 300) return JSON.parse(content)
      const isTemporary = status === undefined || status === TOO_MANY_REQUESTS || status >= 500
      const leftMs = untilMs - performance.now()
      if (!isTemporary || leftMs <= 0) {
        throw new UserError(`Kubernetes: ${reasonIn(content, status)}`, 1, { cause: status })
      }
      await sleep(Math.min(leftMs, Math.max(waitMs, backoff.next())))
    }
  }

  async #exchange(method: string, resource: string, body: object | undefined): Promise<Exchange> {
    const group = resource.startsWith('statefulsets') ? 'apis/apps' : 'api'
    const json = body === undefined ? '' : JSON.stringify(body)
    const sent = request({
      method,
      host: process.env['KUBERNETES_SERVICE_HOST'],
      port: process.env['KUBERNETES_SERVICE_PORT'],
      path: `/${group}/v1/namespaces/${this.namespace}/${resource}`,
      ca: readFileSync(`${this.#account}/ca.crt`),
      headers: {
        // The kubelet rotates the token.
        authorization: `Bearer ${readFileSync(`${this.#account}/token`, 'utf8')}`,
        'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json',
        'content-length': Buffer.byteLength(json),
      },
      signal: AbortSignal.timeout(TIMEOUT_MS),
    })
    try {
      const [response] = (await once(sent.end(json), 'response')) as [IncomingMessage]
      // The request reports a timeout during the body too.
      sent.on('error', () => {})
      const waitMs = 1000 * Number(response.headers['retry-after']) || 0
      return { status: response.statusCode, content: await text(response), waitMs }
    } catch (error) {
      return { status: undefined, content: messageOf(error), waitMs: 0 }
    }
  }
}

/** Most errors are a `Status` in JSON, but those of the rate limiter and of proxies are text. */
function reasonIn(content: string, status: number | undefined): string {
  if (status === undefined) return content
  try {
    return JSON.parse(content).message ?? `HTTP ${status}`
  } catch {
    return `HTTP ${status} ${content.replace(/\s+/g, ' ').slice(0, REASON_LENGTH_MAX)}`.trim()
  }
}

/** Rethrows any error except the one for an object that does not exist. */
export function unlessNotFound(error: unknown): undefined {
  if (error instanceof UserError && error.cause === NOT_FOUND) return undefined
  throw error
}

const POWERS = 'KMGTPE'

/** Converts a quantity such as `10Gi`, `1.5T` or `1e9` to bytes. */
export function bytesOf(quantity: string): number {
  const [, digits, letter, binary] = /^([\d.]+)([kKMGTPE])(i?)$/.exec(quantity) ?? []
  // The server writes a fraction of a byte, as in 1.1Gi, in thousandths.
  if (quantity.endsWith('m')) return Number(quantity.slice(0, -1)) / 1000
  if (letter === undefined) return Number(quantity)
  return Number(digits) * (binary ? 1024 : 1000) ** (POWERS.indexOf(letter.toUpperCase()) + 1)
}
