/** Reports the links that fail between running nodes. */
import type { LinkCause } from '../../../base/rpc.ts'
import { involves, type LinkFailure } from '../../../kafka/metadata/fitness/connectivity.ts'
import { demotedNodes } from '../../../kafka/metadata/image/demoted-nodes.ts'
import type { MetadataImage } from '../../../kafka/metadata/image/image.ts'
import type { Mesh } from '../../peers/mesh.ts'
import type { Explanation, Symptom } from '../findings/finding.ts'

export interface ReportedLink extends LinkFailure {
  /** False if the link works again, but a node is still demoted for its failure. */
  readonly isDown: boolean
}

const CAUSES: Readonly<Record<LinkCause, readonly [observed: string, suspects: string]>> = {
  timeout: ['connections time out', 'the firewalls and routes between the two nodes'],
  refused: [
    'connections are refused',
    'that the node is running, the firewalls, and this address in controller.quorum.voters or ' +
      'listeners',
  ],
  'no-route': ['there is no route to the host', 'the firewalls and routes between the two nodes'],
  reset: [
    'connections are closed before the handshake',
    'any proxy between the two nodes, and their ssl settings',
  ],
  dns: ['DNS does not resolve the host', 'the DNS server and the record of this host'],
  tls: ['the TLS handshake fails', 'the certificates and the ssl settings of both nodes'],
  rejected: ['one node rejects the other', 'the reason in the peer.rejected log event'],
}

/**
 * A link is reported by the node that opens it. Commands do not ask a fenced node, so its links are
 * also reported by their other ends.
 */
export function reportedLinks(nodeId: number, image: MetadataImage, mesh: Mesh): ReportedLink[] {
  const { reports } = mesh.peers
  const past = [...demotedNodes(image).values()].flatMap(({ failure }) => failure ?? [])
  // A failed handshake shows that a process is running, even if no node can hear it.
  // A node without a controller cannot tell stopped peers from a firewall, so it reports all links.
  const isAlone = mesh.contact() !== 'current'
  const own = reports.ownFailures().filter(({ to }) => image.brokers.has(to))
  const unheard = own.filter(({ cause }) => cause === 'tls' || isAlone)
  const all = [
    ...past.map((failure) => ({ ...failure, isDown: own.some(({ to }) => involves(failure, to)) })),
    ...[...unheard, ...reports.graph.lasting].map((failure) => ({ ...failure, isDown: true })),
  ]
  const isOwn = ({ from, to }: LinkFailure) =>
    from === nodeId || (to === nodeId && image.brokers.get(from)?.isFenced !== false)
  return [...new Map(all.filter(isOwn).map((link) => [`${link.from} ${link.to}`, link])).values()]
}

export function* linkSymptoms(
  links: readonly ReportedLink[],
  image: MetadataImage,
): Generator<Symptom> {
  for (const link of links) {
    yield {
      kind: 'link-down',
      resource: link,
      graceMs: 0,
      explain: () => explanationOf(link, image),
    }
  }
}

/** A later release may report a cause that this one does not know. */
const textsOf = (cause: LinkCause) => CAUSES[cause] ?? [cause, 'the logs of both nodes']

export function describeFailure({ from, to, address, cause }: LinkFailure): string {
  return `Node ${from} cannot connect to node ${to} at ${address}: ${textsOf(cause)[0]}.`
}

function explanationOf(link: ReportedLink, image: MetadataImage): Explanation {
  const { from, to, address, cause, isDown } = link
  const observed = isDown
    ? describeFailure(link)
    : `The link from node ${from} to node ${to} at ${address} has failed recently (${cause}).`
  const effects = [...demotedNodes(image)]
    .filter(([id]) => involves(link, id))
    .map(
      ([id, { probationMs }]) =>
        `Node ${id} is demoted until its links have worked for ${probationMs / 1000} s.`,
    )
  return {
    evidence: [observed, ...effects].join(' '),
    action: `${isDown ? 'Check' : 'If it fails again, check'} ${textsOf(cause)[1]}.`,
  }
}
