/** Parses listeners (`NAME://host:port`) and voters (`id@host:port`) in Kafka's syntax. */
import { UserError } from '../../base/errors.ts'

export interface ListenerAddress {
  readonly name: string
  /** An empty string means all interfaces. */
  readonly host: string
  /** Port 0 picks a free port. It cannot be advertised. */
  readonly port: number
}

export interface VoterAddress {
  readonly id: number
  readonly host: string
  readonly port: number
}

const PORT_MAX = 65_535
const EXAMPLE = 'use the form PLAINTEXT://127.0.0.1:9092'

/** Parses a list of listeners. Throws a UserError that names `setting`. */
export function parseListeners(setting: string, elements: readonly string[]): ListenerAddress[] {
  const listeners = elements.map((element) => {
    const match = /^([\w.-]+):\/\/(\[[0-9a-fA-F:.%]+\]|[^:/\s]*):(\d{1,5})$/.exec(element)
    if (match === null || Number(match[3]) > PORT_MAX) {
      throw new UserError(`${setting}: invalid listener '${element}'; ${EXAMPLE}`)
    }
    const host = match[2]!.replace(/^\[|\]$/g, '')
    return { name: match[1]!.toUpperCase(), host, port: Number(match[3]) }
  })
  const names = new Set(listeners.map((listener) => listener.name))
  if (names.size !== listeners.length) {
    throw new UserError(`${setting}: each listener must have a different name`)
  }
  return listeners
}

/** Parses comma-separated NAME:PROTOCOL pairs. */
export function parseProtocolMap(setting: string, text: string): Map<string, string> {
  const protocols = new Map<string, string>()
  for (const pair of text.split(',').map((part) => part.trim())) {
    if (pair === '') continue
    const match = /^([\w.-]+):(PLAINTEXT|SSL|SASL_PLAINTEXT|SASL_SSL)$/i.exec(pair)
    if (match === null) {
      throw new UserError(
        `${setting}: invalid entry '${pair}'; use NAME:PROTOCOL, such as CONTROLLER:PLAINTEXT`,
      )
    }
    protocols.set(match[1]!.toUpperCase(), match[2]!.toUpperCase())
  }
  return protocols
}

/** Parses voters such as `1@host:9093`. IDs must be unique. */
export function parseVoters(setting: string, elements: readonly string[]): VoterAddress[] {
  const voters = elements.map((element) => {
    const match = /^(\d{1,10})@(\[[0-9a-fA-F:.%]+\]|[^:/@\s]+):(\d{1,5})$/.exec(element)
    if (match === null || Number(match[3]) > PORT_MAX) {
      throw new UserError(
        `${setting}: invalid voter '${element}'; use ID@HOST:PORT, such as 1@127.0.0.1:9093`,
      )
    }
    return {
      id: Number(match[1]),
      host: match[2]!.replace(/^\[|\]$/g, ''),
      port: Number(match[3]),
    }
  })
  if (new Set(voters.map((voter) => voter.id)).size !== voters.length) {
    throw new UserError(`${setting}: each voter must have a different ID`)
  }
  const places = voters.map(({ host, port }) => `${host}:${port}`)
  const shared = places.find((place, at) => places.indexOf(place) !== at)
  if (shared !== undefined) {
    throw new UserError(`${setting}: two voters have the same address ${shared}`)
  }
  return voters
}
