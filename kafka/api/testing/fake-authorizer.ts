/** Fake authorization for tests. Records every check. */
import { CLUSTER_NAME, type Operation, type Resource } from '../../../base/security/acls.ts'
import type { ClientPermissions } from '../../client-permissions.ts'

export class FakeAuthorizer implements ClientPermissions {
  readonly #allows: (to: Operation, on: Resource, name: string) => boolean
  readonly #topics: Readonly<Record<string, string>>
  /** Every check as `operation resource name`, including those made with `allows`. */
  readonly asked = new Set<string>()
  /** The denials that would go to the audit log. */
  readonly refused: string[] = []

  /** `topics` maps topic IDs to names. */
  constructor(
    allows: (to: Operation, on: Resource, name: string) => boolean,
    topics: Readonly<Record<string, string>> = {},
  ) {
    this.#allows = allows
    this.#topics = topics
  }

  readonly topicOf = (id: string): string | undefined => this.#topics[id]

  readonly hasTopic = (name: string): boolean => Object.values(this.#topics).includes(name)

  allows(to: Operation, on: Resource, name = CLUSTER_NAME): boolean {
    this.asked.add(`${to} ${on} ${name}`)
    return this.#allows(to, on, name)
  }

  check(to: Operation, on: Resource, name = CLUSTER_NAME): boolean {
    const isAllowed = this.allows(to, on, name)
    if (!isAllowed) this.refused.push(`${to} ${on} ${name}`)
    return isAllowed
  }

  noteChange(): void {}

  allowsAny(to: Operation, on: Resource): boolean {
    return this.allows(to, on, 'any')
  }
}
