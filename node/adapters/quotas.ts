/** Describes client quotas from this node's metadata. */

import type { QuotasPort } from '../../kafka/control.ts'
import { describeQuotas } from '../../metadata/controller/client-quotas.ts'
import type { MetadataQuorum } from '../../metadata/quorum/quorum.ts'
import type {
  DescribeQuotasRequest,
  DescribeQuotasResponse,
} from '../../wire/messages/48-describe-client-quotas.ts'

export class NodeQuotas implements QuotasPort {
  readonly #quorum: Pick<MetadataQuorum, 'image'>

  constructor(quorum: Pick<MetadataQuorum, 'image'>) {
    this.#quorum = quorum
  }

  describe(request: DescribeQuotasRequest): DescribeQuotasResponse {
    return describeQuotas(this.#quorum.image, request)
  }
}
