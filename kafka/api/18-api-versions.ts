/** The handler and required ACLs of ApiVersions. */
import { INVALID_REQUEST, NONE } from '../../base/wire/errors.ts'
import { apiVersions as schema } from '../../base/wire/messages/18-api-versions.ts'
import { defineApi } from './define.ts'

/** The valid form of a client's software name and version (KIP-511). */
const SOFTWARE = /^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$/

function isSoftware(text: string): boolean {
  return SOFTWARE.test(text)
}

export const apiVersions = defineApi(schema, {
  requiredAcls: 'anybody',
  handle(context, request) {
    const { apiVersion } = context
    const { clientSoftwareName, clientSoftwareVersion } = request
    if (apiVersion >= 3 && !(isSoftware(clientSoftwareName) && isSoftware(clientSoftwareVersion))) {
      return { errorCode: INVALID_REQUEST, apiKeys: [] }
    }
    const features = context.broker.cluster.features()
    return {
      errorCode: NONE,
      apiKeys: context.apis.map(({ key, advertised: [minVersion, maxVersion] }) => ({
        apiKey: key,
        minVersion,
        maxVersion,
      })),
      // Older clients fail on features whose minimum is 0.
      supportedFeatures: features.supported.filter(
        ({ minVersion }) => apiVersion >= 4 || minVersion > 0,
      ),
      finalizedFeaturesEpoch: features.finalizedEpoch,
      finalizedFeatures: features.finalized.map(({ name, level }) => ({
        name,
        maxVersionLevel: level,
        minVersionLevel: level,
      })),
    }
  },
})
