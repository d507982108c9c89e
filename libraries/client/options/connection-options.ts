/** The options that all libraries have in common. */
import type { ConnectionOptions as NodeTlsOptions } from 'node:tls'
import type { Log } from '../observe/log.ts'
import type { OpenTelemetryApi } from '../observe/tracing.ts'
import type { Duration } from './duration.ts'

export interface ConnectionOptions {
  /**
   * The bootstrap servers as 'HOST:PORT' or '[IPV6]:PORT', in an array or separated by commas.
   * Required unless `configFile` has `bootstrap.servers`.
   */
  readonly brokers?: string | readonly string[] | undefined
  /**
   * The path of a Kafka client properties file, such as the `client.properties` of `odradek cluster
   * init`. It provides `brokers`, `tls` and `sasl`, unless those options are given.
   */
  readonly configFile?: string | undefined
  /** Enables TLS. `true` trusts Node's default CAs and presents no client certificate. */
  readonly tls?: boolean | TlsOptions | undefined
  /** SASL credentials, for brokers that require authentication. */
  readonly sasl?: Login | OAuthLogin | undefined
  /** How long to wait for the first connection while no broker is up. Default: 30 s. */
  readonly connectTimeout?: Duration | undefined
}

export interface LibraryOptions extends ConnectionOptions {
  /** Receives each log message and its fields. By default, messages go to standard error. */
  readonly log?: Log | undefined
  /**
   * Whether SIGINT and SIGTERM close consumers, workers and applications. Turn this off if a
   * framework controls the shutdown. Default: true.
   */
  readonly handleSignals?: boolean | undefined
  /** The module `@opentelemetry/api`. It enables spans and the propagation of `traceparent`. */
  readonly openTelemetry?: OpenTelemetryApi | undefined
}

/** SASL credentials. */
export interface Login {
  readonly user: string
  readonly password: string
  /**
   * Default: 'SCRAM-SHA-512'. 'PLAIN' sends the password in clear text, so use it only with TLS.
   */
  readonly mechanism?: 'SCRAM-SHA-512' | 'SCRAM-SHA-256' | 'PLAIN' | undefined
  /** With SCRAM, `user` is a delegation token's ID and `password` is its HMAC in base64. */
  readonly delegationToken?: boolean | undefined
}

/**
 * OAUTHBEARER credentials: a fixed token, a function or a file that provides one for each
 * authentication, or the OAuth client credentials with which tokens are requested from an identity
 * provider.
 */
export type OAuthLogin = {
  readonly mechanism: 'OAUTHBEARER'
  /** SASL extensions (KIP-342), such as the `logicalCluster` of Confluent Cloud. */
  readonly extensions?: Readonly<Record<string, string>> | undefined
} & (
  | { readonly token: string | (() => string | Promise<string>) }
  | { readonly tokenFile: string }
  | {
      readonly tokenEndpoint: string
      readonly clientId: string
      readonly clientSecret: string
      readonly scope?: string
    }
)

type Pem = string | Uint8Array | readonly (string | Uint8Array)[]

/** The options of Node's `tls.connect`. Certificates and keys are in PEM format. */
export interface TlsOptions
  extends Pick<
    NodeTlsOptions,
    | 'servername'
    | 'checkServerIdentity'
    | 'rejectUnauthorized'
    | 'pfx'
    | 'crl'
    | 'ciphers'
    | 'ecdhCurve'
    | 'sigalgs'
    | 'minVersion'
    | 'maxVersion'
    | 'minDHSize'
    | 'secureOptions'
    | 'secureProtocol'
    | 'ALPNProtocols'
    | 'secureContext'
    | 'allowPartialTrustChain'
    | 'honorCipherOrder'
    | 'requestCert'
    | 'enableTrace'
  > {
  /** The CA certificates to trust. Default: Node's default CAs. */
  readonly ca?: Pem | undefined
  /** The client certificate, followed by any intermediate CA certificates. */
  readonly cert?: Pem | undefined
  /** The private key of the client certificate. */
  readonly key?: Pem | NodeTlsOptions['key'] | undefined
  /** The password of `key` or `pfx`, if it is encrypted. */
  readonly passphrase?: string | undefined
}
