/** The handler and required ACLs of ApiVersions. */
import { INVALID_REQUEST, NONE, REBOOTSTRAP_REQUIRED } from '../../base/wire/errors.ts'
import { apiVersions as schema } from '../../base/wire/messages/18-api-versions.ts'
import type { Infer } from '../../base/wire/schema.ts'
import { defineApi, type RequestContext } from './define.ts'

type Request = Infer<typeof schema.request>

/** The valid form of a client's software name and version (KIP-511). */
const SOFTWARE = /^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$/
/** Longer names are valid, but are not shown in metrics and logs. */
const SOFTWARE_CHARACTERS_MAX = 100

const isSoftware = (text: string): boolean => SOFTWARE.test(text)

/** Returns the software that an ApiVersions request names, if it can be shown. */
export function softwareOf(request: unknown): RequestContext['software'] {
  const { clientSoftwareName: name, clientSoftwareVersion: version } = request as Request
  const isShown = (text: string) => text.length <= SOFTWARE_CHARACTERS_MAX && isSoftware(text)
  return isShown(name) && isShown(version) ? { name, version } : undefined
}

export const apiVersions = defineApi(schema, {
  requiredAcls: 'anybody',
  handle(context, request) {
    const { apiVersion } = context
    const { clientSoftwareName, clientSoftwareVersion, clusterId, nodeId } = request
    const isNamed = isSoftware(clientSoftwareName) && isSoftware(clientSoftwareVersion)
    if ((apiVersion >= 3 && !isNamed) || (clusterId === null) !== (nodeId === -1)) {
      return { errorCode: INVALID_REQUEST, apiKeys: [] }
    }
    const { cluster } = context.broker
    // The address that the client has for a node now belongs to another one (KIP-1242).
    if (clusterId !== null && (clusterId !== cluster.clusterId || nodeId !== cluster.nodeId)) {
      return { errorCode: REBOOTSTRAP_REQUIRED, apiKeys: [] }
    }
    const features = cluster.features()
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
