/**
 * Creates OpenTelemetry spans for sending and processing, and propagates their context in record
 * headers. The application passes its own `@opentelemetry/api`, so it is not a dependency.
 */
import { isError, messageOf, UserError } from '../../../base/errors.ts'

/** The parts of `@opentelemetry/api` that are used. Pass the whole module. */
export interface OpenTelemetryApi {
  readonly trace: {
    getTracer(name: string): { startSpan(name: string, options: object, context: unknown): Span }
    setSpan(context: unknown, span: Span): unknown
    getSpanContext(context: unknown): unknown
  }
  readonly context: { active(): unknown; with(context: unknown, run: () => unknown): unknown }
  readonly propagation: {
    inject(context: unknown, carrier: Record<string, string>): void
    extract(context: unknown, carrier: Record<string, string>): unknown
  }
  readonly ROOT_CONTEXT: unknown
}

interface Span {
  setStatus(status: { code: number; message?: string }): unknown
  recordException(error: Error | string): void
  end(): void
}

interface WithHeaders {
  readonly headers?: readonly { readonly key: string; readonly value: Uint8Array | null }[]
}

export interface Processed {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly group: string
}

/** Values of OpenTelemetry's `SpanKind` and `SpanStatusCode`. */
const PRODUCER = 3
const CONSUMER = 4
const ERROR = 2
/** The default limit of the SDK. */
const LINKS_MAX = 128

export class Tracer {
  readonly #api: OpenTelemetryApi
  readonly #tracer: ReturnType<OpenTelemetryApi['trace']['getTracer']>

  constructor(api: OpenTelemetryApi) {
    if (typeof api?.trace?.getTracer !== 'function' || api.propagation === undefined) {
      throw new UserError('openTelemetry must be the whole module @opentelemetry/api')
    }
    this.#api = api
    this.#tracer = api.trace.getTracer('odradek')
  }

  /** Calls `send` with copies of the records that carry the context of a new span. */
  send<R extends WithHeaders, T>(
    topic: string,
    records: readonly R[],
    send: (records: readonly R[]) => T,
  ): T {
    const { context, propagation, trace } = this.#api
    const attributes = attributesOf('send', topic, records.length)
    const parent = context.active()
    const span = this.#tracer.startSpan(`send ${topic}`, { kind: PRODUCER, attributes }, parent)
    const carrier: Record<string, string> = {}
    propagation.inject(trace.setSpan(parent, span), carrier)
    const added = Object.entries(carrier).map(([key, text]) => ({ key, value: Buffer.from(text) }))
    const traced = records.map((record) => {
      const kept = (record.headers ?? []).filter(({ key }) => !Object.hasOwn(carrier, key))
      return { ...record, headers: [...kept, ...added] }
    })
    return ending(span, () => send(traced))
  }

  /** Runs a handler in a span that is a child of its record's span, or links to a batch's. */
  process<T>(at: Processed, records: readonly WithHeaders[], run: () => T): T {
    const { context, propagation, trace, ROOT_CONTEXT } = this.#api
    const origins = records.slice(0, LINKS_MAX).map(({ headers = [] }) => {
      const pairs = headers.map(({ key, value }) => [key, Buffer.from(value ?? []).toString()])
      return propagation.extract(ROOT_CONTEXT, Object.fromEntries(pairs))
    })
    const links = origins
      .map((origin) => ({ context: trace.getSpanContext(origin) }))
      .filter((link) => link.context !== undefined)
    const attributes = {
      ...attributesOf('process', at.topic, records.length),
      'messaging.consumer.group.name': at.group,
      'messaging.destination.partition.id': String(at.partition),
      'messaging.kafka.offset': at.offset,
    }
    const parent = origins.length === 1 ? origins[0] : ROOT_CONTEXT
    const options = { kind: CONSUMER, attributes, links }
    const span = this.#tracer.startSpan(`process ${at.topic}`, options, parent)
    return ending(span, () => context.with(trace.setSpan(parent, span), run) as T)
  }
}

/** The names follow OpenTelemetry's semantic conventions for messaging. */
function attributesOf(operation: 'send' | 'process', topic: string, count: number) {
  return {
    'messaging.system': 'kafka',
    'messaging.operation.name': operation,
    'messaging.operation.type': operation,
    'messaging.destination.name': topic,
    ...(count > 1 && { 'messaging.batch.message_count': count }),
  }
}

/** Ends the span when `run` has returned or thrown, or when the promise that it returns settles. */
function ending<T>(span: Span, run: () => T): T {
  const fail = (error: unknown): never => {
    span.recordException(isError(error) ? error : messageOf(error))
    span.setStatus({ code: ERROR, message: messageOf(error) })
    span.end()
    throw error
  }
  const end = <V>(value: V): V => {
    span.end()
    return value
  }
  try {
    const result = run()
    const { then } = (result ?? {}) as Partial<PromiseLike<unknown>>
    return typeof then === 'function' ? (Promise.resolve(result).then(end, fail) as T) : end(result)
  } catch (error) {
    return fail(error)
  }
}
