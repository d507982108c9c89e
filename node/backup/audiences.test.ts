import assert from 'node:assert/strict'
import { OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from '../../base/security/acls.ts'
import { loadSettings } from '../../kafka/config/load.ts'
import { type BrokerImage, EMPTY_IMAGE } from '../../kafka/metadata/image/image.ts'
import { audiencesGrantedBy, audiencesIn } from './audiences.ts'

describe('node/backup/audiences', () => {
  it('infers from ACLs alone that all users could read, but not anonymous clients', () => {
    const read = (principal: string, resourceName: string, permissionType: number) => ({
      resourceType: RESOURCES.topic,
      resourceName,
      patternType: PATTERNS.prefixed,
      principal,
      host: '*',
      operation: OPERATIONS.read,
      permissionType,
    })
    const audiencesOf = audiencesGrantedBy([
      read('User:*', 'news', PERMISSIONS.allow),
      read('User:*', 'news-drafts', PERMISSIONS.deny),
      read('User:ann', 'orders', PERMISSIONS.allow),
    ])
    const topics = ['news', 'news-drafts', 'orders', 'other']
    assert.deepEqual(topics.map(audiencesOf), [['users'], [], [], []])
  })

  it('does not take an open listener on loopback for a public one', () => {
    const [local, remote] = ['127.0.0.1', ''].map((host) => {
      const flags = { 'node.id': '1', listeners: `PLAINTEXT://${host}:9092` }
      return audiencesIn(EMPTY_IMAGE, loadSettings({ flags }))('orders')
    })
    assert.deepEqual(local, ['users', 'local'])
    assert.deepEqual(remote, ['users', 'local', 'anonymous', 'maybe-anonymous'])
  })

  it('does not take the address at which nodes reach each other for a client listener', () => {
    const flags = {
      'node.id': '1',
      listeners: 'PLAINTEXT://127.0.0.1:9092,CONTROLLER://:9093',
      'controller.quorum.voters': '1@10.0.0.1:9093',
    }
    // A broker registers that address as PLAINTEXT, whichever protocol it has.
    const endpoints = [{ name: 'CONTROLLER', host: '10.0.0.1', port: 9093, securityProtocol: 0 }]
    const brokers = new Map([[1, { endpoints } as unknown as BrokerImage]])
    const audiencesOf = audiencesIn({ ...EMPTY_IMAGE, brokers }, loadSettings({ flags }))
    assert.deepEqual(audiencesOf('orders'), ['users', 'local'])
  })
})
