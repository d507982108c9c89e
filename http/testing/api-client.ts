/** A typed client for tests. It checks every response and event against the route's schema. */
import assert from 'node:assert/strict'
import { request as httpRequest, type IncomingMessage } from 'node:http'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { ApiError, REQUEST_HEADER } from '../api/common.ts'
import {
  API_PREFIX,
  type EventsOf,
  type RequestOf,
  type ResponseOf,
  ROUTES,
  type Route,
  type RouteName,
} from '../api/routes.ts'
import type { Schema } from '../api/schema.ts'
import { violation } from '../server/validation.ts'

type Events<N extends RouteName> = EventsOf<N> & { failure: ApiError; heartbeat: object }
export type ApiEvent<N extends RouteName> = {
  [K in keyof Events<N>]: { readonly event: K; readonly data: Events<N>[K] }
}[keyof Events<N>]

function checked(schema: Schema | undefined, json: string): never {
  const value: unknown = JSON.parse(json)
  assert.equal(violation(schema?.json ?? {}, value, 'response'), undefined)
  return value as never
}

export class ApiClient {
  readonly origin: string
  readonly #headers: Readonly<Record<string, string | undefined>>

  constructor(origin: string, headers: Readonly<Record<string, string | undefined>> = {}) {
    this.origin = origin
    this.#headers = headers
  }

  /** Returns a client that also sends these headers. Undefined removes a header. */
  with(headers: Readonly<Record<string, string | undefined>>): ApiClient {
    return new ApiClient(this.origin, { ...this.#headers, ...headers })
  }

  as(user: string, password: string): ApiClient {
    return this.with({ authorization: `Basic ${btoa(`${user}:${password}`)}` })
  }

  /** Rejects with an error that has the `status` and the fields of the ApiError. */
  async call<N extends RouteName>(name: N, request: RequestOf<N>): Promise<ResponseOf<N>> {
    const route: Route = ROUTES[name]
    return checked(route.response, await text(await this.open(name, request)))
  }

  /** Leaving the loop disconnects. */
  async *events<N extends RouteName>(name: N, request: RequestOf<N>): AsyncGenerator<ApiEvent<N>> {
    const schemas = { ...(ROUTES[name] as Route).events, failure: ApiError } as Route['events']
    const response = await this.open(name, request)
    const lines = createInterface(response).on('error', () => {})
    try {
      let event = ''
      for await (const line of lines) {
        if (line.startsWith('event: ')) event = line.slice('event: '.length)
        if (!line.startsWith('data: ')) continue
        const data: unknown = checked(schemas?.[event], line.slice('data: '.length))
        yield { event, data } as ApiEvent<N>
      }
    } finally {
      response.destroy()
    }
  }

  async open<N extends RouteName>(name: N, request: RequestOf<N>): Promise<IncomingMessage> {
    const { method, path: template }: Route = ROUTES[name]
    const fields = new Map(Object.entries(request as object).filter(([, one]) => one !== undefined))
    const path = template.replace(/\{(\w+)\}/g, (_, field: string) => {
      const value = fields.get(field)
      fields.delete(field)
      return encodeURIComponent(value)
    })
    const query = new URLSearchParams(
      [...fields].map(([key, value]): [string, string] => [key, String(value)]),
    )
    const response = await (method === 'GET'
      ? this.send(method, `${path}?${query}`)
      : this.send(method, path, JSON.stringify(Object.fromEntries(fields))))
    if (response.statusCode === 200) return response
    const error: ApiError = checked(ApiError, await text(response))
    throw Object.assign(new Error(error.error), error, { status: response.statusCode })
  }

  send(method: string, path: string, body?: string): Promise<IncomingMessage> {
    const forBody = body !== undefined && {
      'content-type': 'application/json',
      'content-length': String(Buffer.byteLength(body)),
      [REQUEST_HEADER]: '1',
    }
    const all = Object.entries({ ...forBody, ...this.#headers })
    const headers = Object.fromEntries(all.filter(([, value]) => value !== undefined))
    return new Promise((resolve, reject) => {
      httpRequest(this.origin + API_PREFIX + path, { method, headers, agent: false }, resolve)
        .on('error', reject)
        .end(body)
    })
  }
}
