/** The text of the settings files that `odradek cluster init` writes. */
import { type Address, hostPort, isLoopbackHost } from '../../../base/address.ts'
import { httpAddress, KAFKA_PORT, kafkaAddress, type Member, peerAddress } from './members.ts'
import {
  ADMIN,
  adminSettings,
  certificateSettings,
  firstUsers,
  MECHANISM,
  propertiesText,
  SCRAPER,
  SECRETS_KEY,
} from './secure-settings.ts'

export interface ClusterPlan {
  readonly clusterId: string
  readonly members: readonly Member[]
  readonly adminPassword: string
  readonly scraperPassword: string
}

export const NODE_CERTIFICATE = 'node.pem'
export const CA_CERTIFICATE = 'ca.pem'
export const SCRAPER_PASSWORD = 'metrics-password'
export const RULE_FILES = ['recording.yml', 'alerts.yml'] as const

const votersOf = ({ members }: ClusterPlan) => members.filter(({ isVoter }) => isVoter)

export function serverProperties(
  plan: ClusterPlan,
  member: Member,
  overrides: Readonly<Record<string, string>> = {},
): string {
  const kafka = kafkaAddress(member)
  // The advertised host may be that of a NAT or a container's port, which the node cannot bind.
  const bound = ({ host, port }: Address) =>
    hostPort({ host: isLoopbackHost(host) ? host : '', port })
  const voters = votersOf(plan).map((one) => `${one.nodeId}@${hostPort(peerAddress(one))}`)
  const files = {
    clusterId: plan.clusterId,
    keystore: NODE_CERTIFICATE,
    truststore: CA_CERTIFICATE,
  }
  return propertiesText(
    'Run this node with `odradek start FOLDER`. Paths are relative to the folder.',
    {
      'node.id': String(member.nodeId),
      'process.roles': member.isVoter ? 'broker,controller' : 'broker',
      'log.dirs': 'data',
      'controller.quorum.voters': voters.join(','),
      listeners: `SASL_SSL://${bound(kafka)},CONTROLLER://${bound(peerAddress(member))}`,
      'advertised.listeners': `SASL_SSL://${hostPort(kafka)}`,
      ...httpSettings(member),
      'http.tls': 'node',
      ...certificateSettings(files, 'SASL_SSL'),
      'secrets.key.file': SECRETS_KEY,
      'sasl.enabled.mechanisms': MECHANISM,
      'super.users': `User:${ADMIN}`,
      ...(member.isVoter && {
        'sasl.first.users': firstUsers(plan.adminPassword, plan.scraperPassword),
      }),
      ...overrides,
    },
  )
}

/** The console is served on the node's own machine, and the metrics wherever Kafka is. */
function httpSettings(member: Member): Record<string, string> {
  const { host, port } = httpAddress(member)
  if (isLoopbackHost(host)) return { 'http.address': hostPort({ host, port }) }
  if (member.port === KAFKA_PORT) return {}
  return { 'http.address': `127.0.0.1:${port}`, 'http.monitoring.address': `:${port}` }
}

/** The file refers to no other file, so it works wherever it is copied or mounted. */
export function clientProperties(plan: ClusterPlan, authority: string): string {
  return propertiesText('For --command-config, and the option configFile of the libraries.', {
    'bootstrap.servers': plan.members.map((one) => hostPort(kafkaAddress(one))).join(','),
    ...adminSettings(plan.adminPassword),
    'ssl.truststore.certificates': authority,
  })
}

/** Prometheus asks the voters for the nodes, so the file stays valid after a resize. */
export function prometheusConfiguration(plan: ClusterPlan): string {
  const sources = votersOf(plan).map((voter) => {
    const url = `https://${hostPort(httpAddress(voter))}/metrics/targets`
    return `      - {url: '${url}', refresh_interval: 10s, basic_auth: *user, tls_config: *tls}`
  })
  return `# Run \`prometheus --config.file=FOLDER/prometheus.yml\`.
global:
  scrape_interval: 10s
  evaluation_interval: 10s

rule_files: [${RULE_FILES.join(', ')}]

scrape_configs:
  - job_name: odradek
    scheme: https
    basic_auth: &user {username: ${SCRAPER}, password_file: ${SCRAPER_PASSWORD}}
    tls_config: &tls {ca_file: ${CA_CERTIFICATE}}
    http_sd_configs:
${sources.join('\n')}
    # The links from alerts to runbooks use HTTPS too.
    metric_relabel_configs:
      - source_labels: [__name__, instance]
        regex: odradek_findings;(.+)
        target_label: url
        replacement: https://$1/
`
}
