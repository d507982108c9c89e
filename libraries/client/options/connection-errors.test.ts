import assert from 'node:assert/strict'
import { SimWorld } from '../../../base/sim/world.ts'
import { Cluster } from '../cluster.ts'
import { ClientError } from '../errors.ts'
import { explainConnection } from './connection-errors.ts'

describe('libraries/client/options/connection-errors', () => {
  it('does not take the name of a host for a TLS failure', () => {
    const options = { bootstrap: ['kafka-tls:9092'], clientId: 'a', timeoutMs: 1000 }
    const cluster = new Cluster(new SimWorld(1).host('a').boot(), options)
    const codeOf = (syscall: string, text: string) => {
      const cause = Object.assign(new Error(text), { syscall })
      return explainConnection(new ClientError('unreachable', '', { cause }), cluster)?.code
    }
    assert.equal(codeOf('connect', 'connection to kafka-tls timed out'), 'unreachable')
    assert.equal(codeOf('getaddrinfo', 'getaddrinfo ENOTFOUND kafka-tls'), 'unreachable')
    assert.equal(codeOf('write', 'write EPROTO SSL routines'), 'tls')
  })
})
