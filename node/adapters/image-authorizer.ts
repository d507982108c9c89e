/**
 * Authorizes clients with the ACLs in this node's metadata. The authorizer is updated lazily before
 * each check, so a check never uses ACLs older than the image.
 */

import { Authorizer, type AuthorizerOptions, type Subject } from '../../base/security/authorizer.ts'
import type {
  DescribeAclsRequest,
  DescribeAclsResponse,
} from '../../base/wire/messages/29-describe-acls.ts'
import type { AuthorizerPort } from '../../kafka/control.ts'
import { EMPTY_IMAGE } from '../../kafka/metadata/image/image.ts'
import type { MetadataQuorum } from '../../kafka/metadata/quorum/quorum.ts'
import { describeAcls } from '../../kafka/metadata/security/acls.ts'

export class ImageAuthorizer implements AuthorizerPort {
  readonly #quorum: Pick<MetadataQuorum, 'image'>
  readonly #authorizer: Authorizer
  #acls = EMPTY_IMAGE.acls
  #epoch = 0

  constructor(quorum: Pick<MetadataQuorum, 'image'>, options: AuthorizerOptions) {
    this.#quorum = quorum
    this.#authorizer = new Authorizer(options)
  }

  epoch(): number {
    const { acls } = this.#quorum.image
    if (acls === this.#acls) return this.#epoch
    for (const { before, after } of acls.changesSince(this.#acls)) {
      if (before !== undefined) this.#authorizer.remove(before)
      if (after !== undefined) this.#authorizer.add(after)
    }
    this.#acls = acls
    return ++this.#epoch
  }

  allows(subject: Subject, operation: number, resourceType: number, name: string): boolean {
    this.epoch()
    return this.#authorizer.allows(subject, operation, resourceType, name)
  }

  allowsAny(subject: Subject, operation: number, resourceType: number): boolean {
    this.epoch()
    return this.#authorizer.allowsAny(subject, operation, resourceType)
  }

  /** Returns the authorizer with the current ACLs, for questions other than permission checks. */
  current(): Pick<Authorizer, 'explain' | 'isSuperUser' | 'rolesOf'> {
    this.epoch()
    return this.#authorizer
  }

  topicOf(id: string): string | undefined {
    return this.#quorum.image.topicNames.get(id)
  }

  hasTopic(name: string): boolean {
    return this.#quorum.image.topics.has(name)
  }

  describe(request: DescribeAclsRequest): DescribeAclsResponse {
    return describeAcls(this.#quorum.image, request)
  }
}
