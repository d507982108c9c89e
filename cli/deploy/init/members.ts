/** The nodes that `odradek cluster init` has prepared, and their addresses. */
import { isIP } from 'node:net'
import { type Address, hostPort } from '../../../base/address.ts'
import { UserError } from '../../../base/errors.ts'
import { EXIT } from '../../client/session.ts'
import { isCertifiableHost } from '../../commands/security/authority.ts'

export interface Member {
  readonly nodeId: number
  /** The hosts in the certificate. The first one is advertised. */
  readonly hosts: readonly string[]
  /** The Kafka port, from which the other ports follow. */
  readonly port: number
  readonly isVoter: boolean
}

export const KAFKA_PORT = 9092
const HTTP_DISTANCE = 9644 - KAFKA_PORT
const PORT_MAX = 65_535
const VOTERS = 3

export const kafkaAddress = ({ hosts, port }: Member): Address => ({ host: hosts[0]!, port })
export const peerAddress = ({ hosts, port }: Member): Address => ({
  host: hosts[0]!,
  port: port + 1,
})
export const httpAddress = ({ hosts, port }: Member): Address => ({
  host: hosts[0]!,
  port: port + HTTP_DISTANCE,
})

/**
 * Parses the nodes on the command line. The first three nodes of a new cluster are its voters.
 * Later nodes join as brokers, because only the running quorum can change its voters.
 */
export function parseMembers(texts: readonly string[], known: readonly Member[]): Member[] {
  const members = texts.map(parseMember)
  return members.map((member, at) => {
    const isSame = ({ nodeId }: { readonly nodeId: number }) => nodeId === member.nodeId
    if (members.findIndex(isSame) < at) throw usage(`node ${member.nodeId} is named twice`)
    const isVoter = known.length === 0 ? at < VOTERS : known.find(isSame)?.isVoter === true
    return { ...member, isVoter }
  })
}

/** Returns all nodes in the order of their IDs. Throws UserError if two share an address. */
export function mergeMembers(known: readonly Member[], named: readonly Member[]): Member[] {
  const byId = new Map([...known, ...named].map((one) => [one.nodeId, one]))
  const members = [...byId.values()].sort((a, b) => a.nodeId - b.nodeId)
  const owners = new Map<string, number>()
  for (const member of members) {
    for (const addressOf of [kafkaAddress, peerAddress, httpAddress]) {
      const address = hostPort(addressOf(member)).toLowerCase()
      if (owners.has(address)) {
        throw usage(
          `nodes ${owners.get(address)} and ${member.nodeId} would both use ${address}: give one ` +
            'of them another Kafka port, as in ID=HOST:9192',
        )
      }
      owners.set(address, member.nodeId)
    }
  }
  return members
}

function parseMember(text: string): Omit<Member, 'isVoter'> {
  const [, id, list = ''] = /^(\d{1,9})=(.+)$/.exec(text) ?? []
  const [first = '', ...others] = list.split(',')
  const [, named = first, digits] = isIP(first) ? [] : (/^(.+?)(?::(\d{1,5}))?$/.exec(first) ?? [])
  const hosts = [named, ...others].map((host) => host.replace(/^\[(.*:.*)\]$/, '$1'))
  if (id === undefined || !hosts.every(isCertifiableHost)) {
    throw usage(`'${text}' is not a node: write ID=HOST, such as 1=kafka-1.example.com`)
  }
  if (/^(\*.*|0\.0\.0\.0|::)$/.test(hosts[0]!)) {
    throw usage(`'${text}' must begin with the host at which clients and other nodes reach it`)
  }
  const port = Number(digits ?? KAFKA_PORT)
  if (port < 1 || port + HTTP_DISTANCE > PORT_MAX) {
    throw usage(`the port of node ${id} must be between 1 and ${PORT_MAX - HTTP_DISTANCE}`)
  }
  return { nodeId: Number(id), hosts, port }
}

const usage = (message: string) => new UserError(message, EXIT.usage)
