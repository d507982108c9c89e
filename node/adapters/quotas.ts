/** Describes client quotas from this node's metadata. */

import type {
  DescribeQuotasRequest,
  DescribeQuotasResponse,
} from '../../base/wire/messages/48-describe-client-quotas.ts'
import type { QuotasPort } from '../../kafka/control.ts'
import { describeQuotas } from '../../kafka/metadata/controller/client-quotas.ts'
import type { MetadataQuorum } from '../../kafka/metadata/quorum/quorum.ts'

export class NodeQuotas implements QuotasPort {
  readonly #quorum: Pick<MetadataQuorum, 'image'>

  constructor(quorum: Pick<MetadataQuorum, 'image'>) {
    this.#quorum = quorum
  }

  describe(request: DescribeQuotasRequest): DescribeQuotasResponse {
    return describeQuotas(this.#quorum.image, request)
  }
}
