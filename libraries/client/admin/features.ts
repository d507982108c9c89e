/** Reads and changes the cluster's feature levels (KIP-584). */
import { apiVersions } from '../../../base/wire/messages/18-api-versions.ts'
import {
  SAFE_DOWNGRADE,
  UPGRADE,
  updateFeatures,
} from '../../../base/wire/messages/57-update-features.ts'
import { type AdminRequests, succeeded } from './requests.ts'

export interface Feature {
  readonly feature: string
  /** The finalized level, or 0 if the feature is disabled. */
  readonly finalized: number
  /** The range of levels that the queried node supports. */
  readonly lowest: number
  readonly highest: number
}

export interface FinalizeOptions {
  readonly dryRun?: boolean
  readonly downgrade?: boolean
}

export async function listFeatures(requests: AdminRequests): Promise<Feature[]> {
  const body = { clientSoftwareName: 'odradek-cli', clientSoftwareVersion: '0' }
  const response = succeeded(await requests.send({ to: 'any', api: apiVersions, body }), 'features')
  const levels = new Map(response.finalizedFeatures.map((one) => [one.name, one.maxVersionLevel]))
  return response.supportedFeatures.map(({ name, minVersion, maxVersion }) => ({
    feature: name,
    finalized: levels.get(name) ?? 0,
    lowest: minVersion,
    highest: maxVersion,
  }))
}

/** The controller checks that all nodes support the levels. */
export async function finalizeFeatures(
  requests: AdminRequests,
  levels: readonly { readonly feature: string; readonly level: number }[],
  options: FinalizeOptions,
): Promise<void> {
  const body = {
    timeoutMs: requests.timeoutMs,
    featureUpdates: levels.map(({ feature, level }) => ({
      feature,
      maxVersionLevel: level,
      upgradeType: options.downgrade === true ? SAFE_DOWNGRADE : UPGRADE,
    })),
    validateOnly: options.dryRun === true,
  }
  const request = { to: 'any', api: updateFeatures, body, isChange: true } as const
  succeeded(await requests.send(request), 'finalize')
}
