/** Sends requests to the controller, through whichever node is in contact with it. */
import type { Cluster } from '../../client/cluster.ts'
import { check } from '../../client/errors.ts'
import { persist } from '../../client/retry.ts'
import type { ApiSchema } from '../../wire/api-schema.ts'
import type { Infer, Struct, Written } from '../../wire/schema.ts'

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
