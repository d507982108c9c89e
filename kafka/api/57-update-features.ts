/** The handler and required ACLs of UpdateFeatures. */
import { INVALID_REQUEST, NONE } from '../../base/wire/errors.ts'
import {
  SAFE_DOWNGRADE,
  updateFeatures as schema,
  UNSAFE_DOWNGRADE,
  UPGRADE,
  type UpdateFeaturesRequest,
} from '../../base/wire/messages/57-update-features.ts'
import { type ApiOf, defineApi, topLevelError } from './define.ts'

const UPGRADE_TYPES: ReadonlySet<number> = new Set([UPGRADE, SAFE_DOWNGRADE, UNSAFE_DOWNGRADE])
/** The last version with a result per feature. Updates are atomic in every version. */
const RESULTS_UNTIL = 1

type Update = UpdateFeaturesRequest['featureUpdates'][number]

export const updateFeatures: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'alter', on: 'cluster' }] },
  names: ({ featureUpdates }) => featureUpdates.map(({ feature }) => feature),
  async handle(context, request) {
    const featureUpdates = request.featureUpdates.map((update) => inLatestShape(update, context))
    const strange = featureUpdates.find(({ upgradeType }) => !UPGRADE_TYPES.has(upgradeType))
    if (strange !== undefined) {
      const { feature, upgradeType } = strange
      const errorMessage = `Unknown upgrade type ${upgradeType} for feature ${feature}.`
      return { errorCode: INVALID_REQUEST, errorMessage, results: [] }
    }
    const answer = await context.broker.controller.ask(
      updateFeatures,
      {
        ...request,
        featureUpdates,
      },
      context,
    )
    const { throttleTimeMs, errorCode, errorMessage } = answer
    const isResultTold = errorCode === NONE && context.apiVersion <= RESULTS_UNTIL
    const results = isResultTold
      ? featureUpdates.map(({ feature }) => ({ feature, errorCode, errorMessage: null }))
      : []
    return { throttleTimeMs, errorCode, errorMessage, results }
  },
  errorResponse: topLevelError({ results: [] }),
})

/** In v0, `allowDowngrade` means a safe downgrade. */
function inLatestShape(
  { feature, maxVersionLevel, allowDowngrade, upgradeType }: Update,
  { apiVersion }: { readonly apiVersion: number },
): Update {
  const allowed = allowDowngrade ? SAFE_DOWNGRADE : UPGRADE
  return {
    feature,
    maxVersionLevel,
    allowDowngrade: false,
    upgradeType: apiVersion === 0 ? allowed : upgradeType,
  }
}
