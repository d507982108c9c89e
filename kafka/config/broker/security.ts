/** Broker settings for authentication and encryption. */
import {
  bool,
  FIXED,
  int,
  list,
  long,
  PER_BROKER,
  password,
  type Setting,
  text,
} from '../definition.ts'
import { anyList, atLeast, nonNullText, oneOf } from '../validators.ts'

export const SECURITY_SETTINGS: readonly Setting[] = [
  bool('allow.everyone.if.no.acl.found', false, null, FIXED).is(
    'Whether every client may access a resource that has no ACLs, when authorization is enabled.',
  ),
  text('authorizer.class.name', '', nonNullText, FIXED).is(
    'Set to `org.apache.kafka.metadata.authorizer.StandardAuthorizer` to apply ' +
      '[ACLs](../operate/authorization.md) to anonymous clients too. They always apply to ' +
      'clients that authenticate.',
  ),
  int('connection.failed.authentication.delay.ms', 100, atLeast(0), FIXED).is(
    'How long the response to a failed authentication is delayed.',
  ),
  long('connections.max.reauth.ms', 0, null, FIXED).is(
    'The maximum lifetime of a SASL session. A client must re-authenticate (KIP-368) within ' +
      'this time or be disconnected. With 0, a session lasts as long as its connection or ' +
      'token.',
  ),
  long('delegation.token.expiry.check.interval.ms', 3_600_000, atLeast(1), FIXED).is(
    'How often expired delegation tokens are removed from the metadata.',
  ),
  long('delegation.token.expiry.time.ms', 86_400_000, atLeast(1), FIXED).is(
    'How long a delegation token is valid before it must be renewed.',
  ),
  long('delegation.token.max.lifetime.ms', 604_800_000, atLeast(1), FIXED).is(
    'The maximum lifetime of a delegation token, after which it cannot be renewed.',
  ),
  password('delegation.token.secret.key', null, null, FIXED).is(
    'The key from which the HMACs of delegation tokens are derived. It must be the same on ' +
      'all nodes. If not set, delegation tokens are disabled.',
  ),
  list('sasl.enabled.mechanisms', 'GSSAPI', anyList('null', 'duplicates'), PER_BROKER).is(
    'The SASL mechanisms that clients can use; see ' +
      '[security](../operate/security.md). A node with a ' +
      'SASL listener must set this, because the default is not supported. A change takes effect ' +
      'after a restart.',
  ),
  password('sasl.first.users', null, null, FIXED).is(
    'The users that the controller creates if the cluster has none, each as ' +
      '`SCRAM-SHA-512=[name=NAME,password=PASSWORD]`, the format of `kafka-storage format ' +
      '--add-scram`. They are the administrators if `super.users` is empty. With `scrape=true` ' +
      'in its brackets, a user may only read metrics.',
  ),
  password('sasl.jaas.config', null, null, PER_BROKER).is(
    'As `listener.name.NAME.plain.sasl.jaas.config`, its `user_NAME` options are the users that ' +
      'can authenticate with PLAIN on that listener. Other JAAS options are ignored.',
  ),
  int('sasl.oauthbearer.clock.skew.seconds', 30, null, FIXED).is(
    'The maximum clock skew allowed between the token issuer and this broker.',
  ),
  list('sasl.oauthbearer.expected.audience', '', anyList('null', 'duplicates'), FIXED).is(
    "The accepted audiences. A token's `aud` claim must contain one of them. Required for " +
      'OAUTHBEARER.',
  ),
  text('sasl.oauthbearer.expected.issuer', null, null, FIXED).is(
    "The issuer that a token's `iss` claim must name. Required for OAUTHBEARER.",
  ),
  long('sasl.oauthbearer.jwks.endpoint.refresh.ms', 3_600_000, null, FIXED).is(
    "How often the issuer's keys are refreshed. The cached keys remain in use if a refresh fails.",
  ),
  text('sasl.oauthbearer.jwks.endpoint.url', null, null, FIXED).is(
    "The URL of the issuer's key set (JWKS), which can be a `file:` URL. If not set, it is " +
      'found through OpenID Connect Discovery.',
  ),
  text('sasl.oauthbearer.sub.claim.name', 'sub', null, FIXED).is(
    'The token claim that contains the user name.',
  ),
  text('super.users', '', nonNullText, FIXED).is(
    'The administrators, which bypass all ACLs, separated by semicolons, such as ' +
      '`User:admin;User:ops`. If empty, they are the users in `sasl.first.users`.',
  ),
  list('ssl.cipher.suites', '', anyList('null', 'duplicates'), PER_BROKER).is(
    'Must be empty if a client listener uses TLS. The default cipher suites of Node.js are ' +
      'always used.',
  ),
  text('ssl.client.auth', 'none', oneOf('required', 'requested', 'none'), PER_BROKER).is(
    'Whether clients of `SSL` listeners must present a certificate signed by a CA in the ' +
      'truststore. It applies to a `SASL_SSL` listener only with the prefix ' +
      '`listener.name.NAME.`. A change takes effect after a restart.',
  ),
  list('ssl.enabled.protocols', 'TLSv1.2,TLSv1.3', anyList('null', 'duplicates'), PER_BROKER).is(
    'The TLS versions that clients and other nodes can use. Versions before TLSv1.2 are never ' +
      'enabled. A change takes effect after a restart.',
  ),
  password('ssl.key.password', null, null, PER_BROKER).is(
    "The password of this node's private key, if it differs from `ssl.keystore.password`.",
  ),
  password('ssl.keystore.certificate.chain', null, null, PER_BROKER).is(
    'The certificate chain of this node, in PEM format. The certificate must name ' +
      'odradek://CLUSTER-ID/nodes/NODE-ID for other nodes, and the host for clients.',
  ),
  password('ssl.keystore.key', null, null, PER_BROKER).is(
    'The private key of this node, in PEM format.',
  ),
  text('ssl.keystore.key.location', null, null, FIXED).is(
    'A PEM file with the private key, such as `tls.key`, if `ssl.keystore.location` holds only ' +
      'the certificate chain. The node reloads it when it changes.',
  ),
  text('ssl.keystore.location', null, null, PER_BROKER).is(
    'A JKS, PKCS12 or PEM file with the private key and certificate of this node. The node ' +
      'reloads it when it changes.',
  ),
  password('ssl.keystore.password', null, null, PER_BROKER).is(
    'The password of a JKS or PKCS12 keystore.',
  ),
  text('ssl.keystore.type', 'JKS', null, PER_BROKER).is(
    "`JKS`, `PKCS12` or `PEM`. The actual format is detected from the file's contents.",
  ),
  bool('ssl.links.optional', false, null, FIXED).is(
    'Whether this node may use plaintext with nodes that have no certificate yet. Enable it ' +
      'only while you secure a running cluster, which still has an open client listener.',
  ),
  text('ssl.principal.mapping.rules', 'DEFAULT', null, FIXED).is(
    "Comma-separated rules that map a certificate's subject to a principal name. Each is " +
      '`RULE:PATTERN/REPLACEMENT/`, optionally followed by `L` or `U` for lower or upper case. ' +
      'The first rule that matches the whole subject applies. `DEFAULT` uses the subject ' +
      'itself, such as `CN=alice,O=Example`.',
  ),
  password('ssl.truststore.certificates', null, null, PER_BROKER).is(
    'The CA certificates for verifying other nodes and client certificates, in PEM format.',
  ),
  text('ssl.truststore.location', null, null, PER_BROKER).is(
    'A JKS, PKCS12 or PEM file with the CA certificates for verifying other nodes and client ' +
      'certificates.',
  ),
  password('ssl.truststore.password', null, null, PER_BROKER).is(
    'The password of a JKS or PKCS12 truststore.',
  ),
  text('ssl.truststore.type', 'JKS', null, PER_BROKER).is(
    "`JKS`, `PKCS12` or `PEM`. The actual format is detected from the file's contents.",
  ),
]
