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

/** Parses a list such as `1,3,4`, of nodes that are among `members`. */
function parseIds(text: string, members: readonly Member[]): number[] {
  return text.split(',').map((word) => {
    const member = members.find(({ nodeId }) => String(nodeId) === word.trim())
    if (member !== undefined) return member.nodeId
    throw usage(`'${word}' is none of the nodes ${members.map(({ nodeId }) => nodeId).join(', ')}`)
  })
}

/**
 * Returns the members after a removal or a change of the voters. `odradek node remove` replaces a
 * voter with another node, so the user must say which one if there is a choice.
 */
export function changeMembers(
  all: readonly Member[],
  { remove, voters }: { readonly remove?: string; readonly voters?: string },
): Member[] {
  const removed = remove === undefined ? [] : parseIds(remove, all)
  const left = all.filter(({ nodeId }) => !removed.includes(nodeId))
  if (left.length === 0) throw usage('a cluster needs at least one node')
  if (voters !== undefined) {
    const ids = parseIds(voters, left)
    return left.map((one) => ({ ...one, isVoter: ids.includes(one.nodeId) }))
  }
  const voterCount = all.filter(({ isVoter }) => isVoter).length
  if (left.filter(({ isVoter }) => isVoter).length === voterCount) return left
  if (left.length <= voterCount) return left.map((one) => ({ ...one, isVoter: true }))
  throw usage('add --voters with the IDs of the voters that `odradek cluster quorum` lists')
}

/** Returns all nodes in the order of their IDs. */
export function mergeMembers(known: readonly Member[], named: readonly Member[]): Member[] {
  const byId = new Map([...known, ...named].map((one) => [one.nodeId, one]))
  return [...byId.values()].sort((a, b) => a.nodeId - b.nodeId)
}

/** Throws UserError if two nodes share an address. */
export function expectOwnAddresses(members: readonly Member[]): void {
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
