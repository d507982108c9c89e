/**
 * Authorization checks for one client. Permissions for topics are cached until an ACL changes, so a
 * repeated Produce or Fetch costs one lookup.
 */
import {
  CLUSTER_NAME,
  OPERATIONS,
  type Operation,
  RESOURCES,
  type Resource,
} from '../base/security/acls.ts'
import type { Subject } from '../base/security/authorizer.ts'
import type { AdminChange, Audit, Denial } from './audit.ts'

/** The part of the authorizer that permission checks use. */
export interface AclChecks {
  /** Changes whenever the ACLs do, which invalidates cached results. */
  epoch(): number
  /** `operation` and `resourceType` are Kafka's ACL codes. */
  allows(subject: Subject, operation: number, resourceType: number, name: string): boolean
  /** Whether the operation is allowed on at least one resource of the type. */
  allowsAny(subject: Subject, operation: number, resourceType: number): boolean
  /** Returns the name of the topic with this ID. */
  topicOf(id: string): string | undefined
  hasTopic(name: string): boolean
}

export interface ClientPermissions {
  readonly topicOf: (id: string) => string | undefined
  readonly hasTopic: (name: string) => boolean
  /** See `AclChecks.epoch`. Undefined for permissions that never change. */
  epoch?(): number
  /** Checks without an audit log entry, for filtering results. `name` defaults to the cluster. */
  allows(to: Operation, on: Resource, name?: string): boolean
  /** Like `allows`, for what the client explicitly requested. A denial goes to the audit log. */
  check(to: Operation, on: Resource, name?: string): boolean
  /** The last request that `check` has denied. */
  readonly lastDenial?: Denial | undefined
  /** Records an administrative change in the audit log. */
  noteChange(change: AdminChange): void
  /** Whether the operation is allowed on at least one resource of the type. */
  allowsAny(to: Operation, on: Resource): boolean
}

/** Whether a client may change how a topic behaves. A denial goes to the audit log. */
export const mayConfigureTopic = (permissions: ClientPermissions, topic: string): boolean =>
  permissions.allows('create', 'cluster') ||
  permissions.allows('create', 'topic', topic) ||
  permissions.check('alterConfigs', 'topic', topic)

export { ANONYMOUS } from '../base/security/acls.ts'

/** Used for every client when authorization is disabled. */
export const ALLOW_ALL: ClientPermissions = {
  topicOf: () => undefined,
  hasTopic: () => false,
  allows: () => true,
  check: () => true,
  noteChange() {},
  allowsAny: () => true,
}

/** Used for a client that has not authenticated yet. */
export const DENY_ALL: ClientPermissions = {
  topicOf: () => undefined,
  hasTopic: () => false,
  allows: () => false,
  check: () => false,
  noteChange() {},
  allowsAny: () => false,
}

/** Size limit of the topic cache, which is cleared when it is full. */
const KNOWN_MAX = 10_000

export class CheckedAcls implements ClientPermissions {
  readonly topicOf: (id: string) => string | undefined
  readonly hasTopic: (name: string) => boolean
  lastDenial: Denial | undefined
  readonly #port: AclChecks
  readonly #audit: Audit
  readonly #subject: Subject
  /** The topics that the client is known to be allowed to read and to write. */
  #reads: Set<string> | undefined
  #writes: Set<string> | undefined
  #epoch = -1

  constructor(port: AclChecks, audit: Audit, subject: Subject) {
    this.#port = port
    this.#audit = audit
    this.#subject = subject
    this.topicOf = (id) => port.topicOf(id)
    this.hasTopic = (name) => port.hasTopic(name)
  }

  epoch(): number {
    return this.#port.epoch()
  }

  allows(to: Operation, on: Resource, name = CLUSTER_NAME): boolean {
    if (on !== 'topic' || (to !== 'read' && to !== 'write')) return this.#find(to, on, name)
    const epoch = this.#port.epoch()
    if (epoch !== this.#epoch) {
      this.#epoch = epoch
      this.#reads = undefined
      this.#writes = undefined
    }
    const known = to === 'read' ? this.#reads : this.#writes
    return known?.has(name) === true || this.#learn(to, name)
  }

  check(to: Operation, on: Resource, name = CLUSTER_NAME): boolean {
    if (this.allows(to, on, name)) return true
    this.lastDenial = { to, on, name }
    this.#audit.refused(this.#subject, this.lastDenial)
    return false
  }

  noteChange(change: AdminChange): void {
    this.#audit.changed(this.#subject, change)
  }

  allowsAny(to: Operation, on: Resource): boolean {
    return this.#port.allowsAny(this.#subject, OPERATIONS[to], RESOURCES[on])
  }

  #find(to: Operation, on: Resource, name: string): boolean {
    return this.#port.allows(this.#subject, OPERATIONS[to], RESOURCES[on], name)
  }

  #learn(to: 'read' | 'write', name: string): boolean {
    const isAllowed = this.#find(to, 'topic', name)
    // Cache only existing, authorized topics, so that a client cannot fill the cache with arbitrary
    // names.
    if (!isAllowed || !this.#port.hasTopic(name)) return isAllowed
    let known = to === 'read' ? this.#reads : this.#writes
    if (known === undefined || known.size >= KNOWN_MAX) known = new Set()
    if (to === 'read') this.#reads = known
    else this.#writes = known
    known.add(name)
    return true
  }
}
