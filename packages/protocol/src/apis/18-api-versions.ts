/**
 * ApiVersions (18). Returns the APIs and versions that a broker supports. The response uses header v0 in every version.
 */
import { api } from '../codec.ts'
import { array, bool, bytes, int16, int32, int64, string } from '../types.ts'

export const ApiVersions = api(18, 'ApiVersions', {
  versions: [0, 5], flexible: 3, listeners: ['broker', 'controller'],
}, {
  request: {
    clientSoftwareName:    string.since(3).default('').ignorable(),
    clientSoftwareVersion: string.since(3).default('').ignorable(),
    clusterId:             string.since(5).nullable().default(null).ignorable(),
    nodeId:                int32.since(5).default(-1).ignorable(),
    // An Ottla extension: the principal on whose behalf a broker's console connects.
    forwardedPrincipal:            bytes.tag(1000, 3).ignorable(),
  },
  response: {
    errorCode:              int16,
    apiKeys:                array({ apiKey: int16, minVersion: int16, maxVersion: int16 }),
    throttleTimeMs:         int32.since(1).default(0).ignorable(),
    supportedFeatures:      array({ name: string, minVersion: int16, maxVersion: int16 }).tag(0, 3).ignorable(),
    finalizedFeaturesEpoch: int64.tag(1, 3).default(-1).ignorable(),
    finalizedFeatures:      array({
      name:            string,
      maxVersionLevel: int16,
      minVersionLevel: int16,
    }).tag(2, 3).ignorable(),
    zkMigrationReady:       bool.tag(3, 3).default(false).ignorable(),
    // An Ottla extension: whether the broker has accepted the principal that the request forwarded.
    knowsCaller:            bool.tag(1000, 3).default(false).ignorable(),
    // An Ottla extension, only for Ottla's client: the value of `socket.request.max.bytes`.
    requestBytesMax:        int32.tag(1001, 3).default(-1).ignorable(),
  },
})
