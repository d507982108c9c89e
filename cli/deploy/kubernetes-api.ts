/** The parts of the Kubernetes API that the operator uses, with the credentials of its pod. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { text } from 'node:stream/consumers'
import { UserError } from '../../base/errors.ts'

const ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount'
const TIMEOUT_MS = 15_000
const NOT_FOUND = 404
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

export class KubernetesApi {
  readonly namespace: string

  /** Throws UserError outside a pod. */
  constructor() {
    if (process.env['KUBERNETES_SERVICE_HOST'] === undefined) {
      throw new UserError('this command runs only in the pods of the Helm chart', 2)
    }
    this.namespace = readFileSync(`${ACCOUNT}/namespace`, 'utf8')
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
    const group = resource.startsWith('statefulsets') ? 'apis/apps' : 'api'
    const json = body === undefined ? '' : JSON.stringify(body)
    const sent = request({
      method,
      host: process.env['KUBERNETES_SERVICE_HOST'],
      port: process.env['KUBERNETES_SERVICE_PORT'],
      path: `/${group}/v1/namespaces/${this.namespace}/${resource}`,
      ca: readFileSync(`${ACCOUNT}/ca.crt`),
      headers: {
        // The kubelet rotates the token.
        authorization: `Bearer ${readFileSync(`${ACCOUNT}/token`, 'utf8')}`,
        'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json',
        'content-length': Buffer.byteLength(json),
      },
      signal: AbortSignal.timeout(TIMEOUT_MS),
    })
    const [response] = (await once(sent.end(json), 'response')) as [IncomingMessage]
    const result = JSON.parse(await text(response))
    if (response.statusCode! < 300) return result
    throw new UserError(`Kubernetes: ${result.message}`, 1, { cause: response.statusCode })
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
