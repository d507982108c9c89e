/**
 * A proxy in front of one broker's listener, which reports every error code in the responses. It
 * sees the same on Odradek and on Kafka, including the errors that a client retries silently.
 */
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import type { ApiSchema } from '../../../base/wire/api-schema.ts'
import { errorName, NONE } from '../../../base/wire/errors.ts'
import { FrameHeader } from '../../../base/wire/frame.ts'
import { Reader } from '../../../base/wire/reader.ts'
import { ResponseFrames } from '../../../libraries/client/response-frames.ts'

const HOST = '127.0.0.1'
const API_VERSIONS = 18
const MESSAGES = new URL('../../../base/wire/messages/', import.meta.url)

/** Returns the schema of each API by its key. */
async function loadSchemas(): Promise<Map<number, ApiSchema>> {
  const files = readdirSync(MESSAGES).filter((file) => /^\d+-[a-z-]+\.ts$/.test(file))
  const modules = await Promise.all(files.map((file) => import(new URL(file, MESSAGES).href)))
  const exported = modules.flatMap((module) => Object.values<ApiSchema>(module))
  return new Map(
    exported.filter((one) => one.responseCodec !== undefined).map((api) => [api.key, api]),
  )
}

const SCHEMAS = await loadSchemas()

/** `error` has the form `Produce NOT_LEADER_OR_FOLLOWER`. */
export type OnError = (clientId: string, error: string) => void

export class ErrorProxy implements Disposable {
  readonly #server = createServer({ noDelay: true }, (socket) => this.#accept(socket))
  readonly #sockets = new Set<Socket>()
  readonly #target: number
  readonly #onError: OnError

  private constructor(target: number, onError: OnError) {
    this.#target = target
    this.#onError = onError
  }

  static async open(port: number, target: number, onError: OnError): Promise<ErrorProxy> {
    const proxy = new ErrorProxy(target, onError)
    await once(proxy.#server.listen(port, HOST), 'listening')
    return proxy
  }

  get address(): string {
    return `${HOST}:${(this.#server.address() as AddressInfo).port}`
  }

  /** Closes the connections that have carried nothing for this long, as a broker does. */
  closeIdleConnections(idleMs: number): void {
    for (const socket of this.#sockets) socket.setTimeout(idleMs)
  }

  [Symbol.dispose](): void {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  #accept(client: Socket): void {
    const broker = connect({ host: HOST, port: this.#target, noDelay: true })
    const inFlight = new Map<number, { key: number; version: number; clientId: string }>()
    const header = new FrameHeader()
    const requests = new ResponseFrames((frame) => {
      header.parse(frame, 0, frame.length)
      const clientId = header.clientId(frame) ?? ''
      inFlight.set(header.correlationId, {
        key: header.apiKey,
        version: header.apiVersion,
        clientId,
      })
    })
    const responses = new ResponseFrames((frame) => {
      const correlationId = frame.readInt32BE(0)
      const { key, version, clientId } = inFlight.get(correlationId)!
      inFlight.delete(correlationId)
      for (const error of errorsOf(key, version, frame)) this.#onError(clientId, error)
    })
    this.#sockets.add(client)
    client.on('data', (chunk: Buffer) => requests.read(chunk, 0, chunk.length))
    broker.on('data', (chunk: Buffer) => responses.read(chunk, 0, chunk.length))
    client.pipe(broker).pipe(client)
    client.on('timeout', () => inFlight.size === 0 && client.destroy())
    client.on('error', () => {})
    broker.on('error', () => client.destroy())
    client.on('close', () => {
      this.#sockets.delete(client)
      broker.destroy()
    })
  }
}

function errorsOf(key: number, version: number, frame: Buffer): string[] {
  const api = SCHEMAS.get(key)
  // The response to an unsupported version of ApiVersions has the layout of version 0.
  if (key === API_VERSIONS) return named(api!, [frame.readInt16BE(4)])
  if (api?.serves(version) !== true) return [`API ${key} v${version} cannot be decoded`]
  const reader = new Reader(frame, 4, frame.length)
  if (api.responseHeaderVersion(version) === 1) reader.skipTags()
  return named(api, codesIn(api.responseCodec(version).decode(frame, reader.position)))
}

function named(api: ApiSchema, codes: readonly number[]): string[] {
  return codes.filter((code) => code !== NONE).map((code) => `${api.name} ${errorName(code)}`)
}

function codesIn(value: unknown): number[] {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return []
  if (Symbol.iterator in value) return [...(value as Iterable<unknown>)].flatMap(codesIn)
  return Object.entries(value).flatMap(([name, field]) =>
    /errorCode$/i.test(name) ? [field as number] : codesIn(field),
  )
}
