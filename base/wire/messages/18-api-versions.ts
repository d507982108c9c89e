// ApiVersions, v0-5
// v1 throttle time; v3 flexible, software name and version (KIP-511), features (KIP-584);
// v4 features whose minimum is 0 are shown (KAFKA-17011);
// v5 the cluster and node that the client means to reach (KIP-1242)

import { defineApiSchema } from '../api-schema.ts'
import { array, bool, int16, int32, int64, nullableString, string, struct } from '../schema.ts'

/** The `clientSoftwareName` of Odradek's client. */
export const OWN_SOFTWARE = 'odradek'

const request = struct({
  clientSoftwareName: string({ since: 3, ignorable: true, default: '' }),
  clientSoftwareVersion: string({ since: 3, ignorable: true, default: '' }),
  clusterId: nullableString({ since: 5, ignorable: true, default: null }),
  nodeId: int32({ since: 5, ignorable: true, default: -1 }),
})

const response = struct({
  errorCode: int16(),
  apiKeys: array({ apiKey: int16(), minVersion: int16(), maxVersion: int16() }),
  throttleTimeMs: int32({ since: 1, ignorable: true, default: 0 }),
  supportedFeatures: array(
    { name: string(), minVersion: int16(), maxVersion: int16() },
    { since: 3, tag: 0, ignorable: true },
  ),
  finalizedFeaturesEpoch: int64({ since: 3, tag: 1, default: -1, ignorable: true }),
  finalizedFeatures: array(
    { name: string(), maxVersionLevel: int16(), minVersionLevel: int16() },
    { since: 3, tag: 2, ignorable: true },
  ),
  zkMigrationReady: bool({ since: 3, tag: 3, ignorable: true }),
})

export const apiVersions = defineApiSchema({
  key: 18,
  name: 'ApiVersions',
  versions: [0, 5],
  flexibleSince: 3,
  hasPlainResponseHeader: true,
  request,
  response,
})
