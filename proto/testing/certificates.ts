/** Generates test certificates with the script that users run. Requires openssl. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { realClock } from '../../base/real/clock.ts'
import { type NodeCertificates, readCertificates } from '../certificates.ts'

/** The path is relative to dist/proto/testing. */
const SCRIPT = fileURLToPath(new URL('../../../deploy/local/certs.sh', import.meta.url))

/** Returns the reason why certificates cannot be generated here, or undefined if they can. */
export function whyNoCertificates(): string | undefined {
  const { status } = spawnSync('openssl', ['version'])
  return status === 0 ? undefined : 'openssl is not installed'
}

/** A CA in its own temporary directory. */
export class TestAuthority {
  readonly directory = mkdtempSync(join(tmpdir(), 'odradek-certificates-'))

  /** Runs the script and returns its output. Throws with its stderr if it fails. */
  run(args: readonly string[], environment: Readonly<Record<string, string>> = {}): string {
    const env = { PATH: '/usr/local/bin:/usr/bin:/bin', ...environment }
    const options = { encoding: 'utf8', env } as const
    const { status, stdout, stderr } = spawnSync('sh', [SCRIPT, ...args], options)
    if (status !== 0) throw new Error(stderr)
    return stdout
  }

  /** Issues a node certificate, and returns the paths of the node's and the CA's PEM files. */
  make(clusterId: string, nodeId: number): { own: string; authority: string } {
    this.run([this.directory, clusterId, String(nodeId)])
    return {
      own: join(this.directory, `node-${nodeId}.pem`),
      authority: join(this.directory, 'ca.pem'),
    }
  }

  certificates(clusterId: string, nodeId: number): NodeCertificates {
    const { own, authority } = this.make(clusterId, nodeId)
    const pem = readFileSync(own, 'utf8')
    const authorities = readFileSync(authority, 'utf8')
    return readCertificates({ chain: pem, key: pem, authorities }, nodeId, realClock.nowMs())
  }

  /** Issues a certificate without a node identity. The CA must exist already. */
  client(name: string): { chain: string; key: string } {
    const options = { cwd: this.directory, encoding: 'utf8' } as const
    const commands = [
      `req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=${name} ` +
        '-keyout client.key -out client.csr',
      'x509 -req -in client.csr -CA ca.pem -CAkey ca.key -set_serial 1 -days 30 -out client.pem',
    ]
    for (const command of commands) {
      const { status, stderr } = spawnSync('openssl', command.split(' '), options)
      if (status !== 0) throw new Error(stderr)
    }
    const read = (file: string) => readFileSync(join(this.directory, file), 'utf8')
    return { chain: read('client.pem'), key: read('client.key') }
  }

  remove(): void {
    rmSync(this.directory, { recursive: true, force: true })
  }
}
