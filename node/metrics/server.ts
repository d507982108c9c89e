/** Metrics for the Kafka server: requests by API, connections and delayed requests. */

import type { Histogram } from '../../base/metrics.ts'
import { errorName } from '../../base/wire/errors.ts'
import type { ApiCounters } from '../../kafka/server/probe.ts'
import { type Family, labelled, type Source, single } from './source.ts'

const REQUESTS: readonly Family[] = [
  {
    name: 'odradek_requests_total',
    type: 'counter',
    help:
      'Requests by API and result: ok, error, or dropped if the connection closed before ' +
      'the response was sent.',
    collect(source, emit) {
      for (const api of apis(source)) {
        emit({ api: api.name, result: 'ok' }, api.succeeded)
        emit({ api: api.name, result: 'error' }, api.failed)
        emit({ api: api.name, result: 'dropped' }, api.dropped)
      }
    },
  },
  {
    name: 'odradek_requests_rejected_total',
    type: 'counter',
    help:
      'Requests with an error at any depth of the response, by API. Redirections and other ' +
      'ordinary parts of the protocol do not count, and neither do expected.rejections.',
    collect(source, emit) {
      for (const api of apis(source)) emit({ api: api.name }, api.rejected)
    },
  },
  {
    name: 'odradek_request_errors_total',
    type: 'counter',
    help: 'Error responses, by API and Kafka error name.',
    collect(source, emit) {
      for (const api of apis(source)) {
        for (const [code, count] of api.errors) {
          emit({ api: api.name, error: errorName(code) }, count)
        }
      }
    },
  },
  perApi(
    'odradek_request_duration_seconds',
    'Time from receiving a request until its response is written to the socket.',
    (api) => api.seconds,
  ),
  single(
    'odradek_slow_fetches_total',
    'counter',
    'Fetch requests that took over a second, plus fetch.max.wait.ms if they waited for records.',
    ({ node }) => node.server.probe.apis.find((api) => api?.name === 'Fetch')?.slow ?? 0,
  ),
  {
    name: 'odradek_request_phase_seconds',
    type: 'histogram',
    help:
      'Time spent in each phase of Produce and Fetch requests, sampled from 1 request in ' +
      '17. local: processing on this node; remote: waiting for fsync, replication or new ' +
      'records.',
    collect(source, emit) {
      for (const api of apis(source)) {
        if (api.localSeconds.counts.every((count) => count === 0)) continue
        emit({ api: api.name, phase: 'local' }, api.localSeconds)
        emit({ api: api.name, phase: 'remote' }, api.waitSeconds)
      }
    },
  },
  perApi('odradek_request_size_bytes', 'Request size in bytes, by API.', (api) => api.requestBytes),
  perApi(
    'odradek_response_size_bytes',
    'Response size in bytes, by API.',
    (api) => api.responseBytes,
  ),
  single(
    'odradek_requests_in_flight',
    'gauge',
    'Number of requests that have been received and are awaiting a response.',
    ({ node }) => node.server.probe.inFlight,
  ),
  single(
    'odradek_admission_queue_size',
    'gauge',
    'Number of requests that cannot start yet, because the node is busy with others.',
    ({ node }) => node.server.admission.waitingCount,
  ),
  {
    name: 'odradek_admission_wait_seconds',
    type: 'histogram',
    help: 'Time for which requests of 16 KiB or more waited in their sockets for a busy node.',
    collect: ({ node }, emit) => emit({}, node.server.probe.admissionSeconds),
  },
  {
    name: 'odradek_purgatory_size',
    type: 'gauge',
    help:
      'Number of delayed requests, by operation: produce (waiting for replication), fetch ' +
      '(for records) or join (for other group members).',
    collect({ node, replicas }, emit) {
      emit({ operation: 'produce' }, replicas.waitingProduces)
      emit({ operation: 'fetch' }, node.server.probe.waitingFetches)
      emit({ operation: 'join' }, node.census.latest.waitingJoins)
    },
  },
]

const CONNECTIONS: readonly Family[] = [
  labelled(
    'odradek_connections',
    'gauge',
    'Number of open client connections, by listener.',
    'listener',
    ({ node }) => node.server.probe.openConnections,
  ),
  labelled(
    'odradek_connections_opened_total',
    'counter',
    'Client connections accepted, by listener.',
    'listener',
    ({ node }) => node.server.probe.openedConnections,
  ),
  {
    name: 'odradek_connections_closed_total',
    type: 'counter',
    help: 'Client connections closed or rejected, by listener and reason.',
    collect({ node }, emit) {
      for (const [listener, reasons] of node.server.probe.closedConnections) {
        for (const [reason, count] of reasons) emit({ listener, reason }, count)
      }
    },
  },
  {
    name: 'odradek_client_software_connections',
    type: 'gauge',
    help:
      'Number of open connections by client software name and version (KIP-511). ' +
      'Combinations beyond the first 20 are counted as other.',
    collect({ node }, emit) {
      for (const [kind, count] of node.server.probe.softwareConnections) {
        const space = kind.lastIndexOf(' ')
        const name = space < 0 ? kind : kind.slice(0, space)
        emit({ name, version: space < 0 ? '' : kind.slice(space + 1) }, count)
      }
    },
  },
  single(
    'odradek_network_received_bytes_total',
    'counter',
    'Bytes received from clients.',
    ({ node }) => node.server.probe.bytesIn,
  ),
  single(
    'odradek_network_sent_bytes_total',
    'counter',
    'Bytes sent to clients.',
    ({ node }) => node.server.probe.bytesOut,
  ),
]

const QUOTAS: readonly Family[] = [
  labelled(
    'odradek_throttled_seconds_total',
    'counter',
    'Throttle time imposed on clients that exceeded a quota, by quota type. The ' +
      'controller quota limits partition creation and deletion, and is counted by the ' +
      'active controller.',
    'quota',
    ({ node }) => Object.entries(node.throttledSeconds),
  ),
]

const TELEMETRY: Family = labelled(
  'odradek_telemetry_pushes_total',
  'counter',
  'Pushes of client metrics, by result. All but exported were dropped. failed: the collector ' +
    'did not accept the push in time; overflowed: the export queue was full; too_large and ' +
    'corrupt: the push was rejected.',
  'result',
  ({ node }) => Object.entries(node.telemetryPushes),
)

export const SERVER_FAMILIES: readonly Family[] = [
  ...REQUESTS,
  ...CONNECTIONS,
  ...QUOTAS,
  TELEMETRY,
]

function* apis({ node }: Source): Generator<ApiCounters> {
  for (const api of node.server.probe.apis) if (api !== undefined) yield api
}

/** Omits APIs that have had no request, since each would add 15 lines. */
function perApi(name: string, help: string, read: (api: ApiCounters) => Histogram): Family {
  return labelled(name, 'histogram', help, 'api', (source) =>
    [...apis(source)].map((api) => [
      api.name,
      api.succeeded + api.failed > 0 ? read(api) : undefined,
    ]),
  )
}
