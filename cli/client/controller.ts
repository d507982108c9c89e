/** Sends requests to the controller, through whichever node is in contact with it. */

import type { ApiSchema } from '../../base/wire/api-schema.ts'
import type { Infer, Struct, Written } from '../../base/wire/schema.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { check } from '../../libraries/client/errors.ts'
import { persist } from '../../libraries/client/retry.ts'

/** The request must be safe to repeat, and its response must have an error code at the top. */
export function askController<Q extends Struct, S extends Struct>(
  cluster: Cluster,
  api: ApiSchema<Q, S>,
  body: Written<Q>,
): Promise<Infer<S>> {
  const { timeoutMs } = cluster.options
  return persist(cluster, cluster.clock.monotonicMs() + timeoutMs, async () => {
    const response = await (await cluster.controller()).request(api, body, timeoutMs)
    const { errorCode, errorMessage } = response as { errorCode: number; errorMessage?: string }
    check(errorCode, errorMessage ?? api.name)
    return response
  })
}
