/**
 * ApiVersions (18): lists the APIs and versions that this broker supports, as defined by the API schemas.
 *
 * An unknown version of this request receives a version 0 response with UNSUPPORTED_VERSION and the version range of
 * this API only (KIP-511). `handlers/dispatch/dispatcher` sends that response before it parses anything else.
 */

import { type ErrorName, errorCode, type RequestOf, type ResponseInputOf, type VersionRange } from '@ottla/protocol'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { verifyPrincipal } from './request/forwarded-principal.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'

type Request = RequestOf<typeof ApiVersions>
type Response = ResponseInputOf<typeof ApiVersions>
type Versions = Pick<ServedApi, 'api' | 'versions'>

/** Kafka's pattern for the client software name and version. */
const SOFTWARE = /^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$/
/** Responses below version 4 cannot include a feature with a minimum level of 0 (KIP-584). */
const ZERO_LEVELS_FROM = 4
const API_VERSIONS_KEY = 18
/** The node id that a client sends if it does not know which broker it has connected to (KIP-1242). */
const NO_NODE = -1
/** Ottla's own APIs have keys above this value, well beyond any key that Kafka may assign. */
const KAFKA_KEY_MAX = 9_999
const OWN_CLIENT = 'ottla-client'
/**
 * librdkafka before 1.9 does not produce to a broker that does not advertise Produce version 0, so versions 0 to 2 are
 * advertised but rejected.
 */
const PRODUCE_KEY = 0
const PRODUCE_ADVERTISED_FROM = 0

export function apiVersions(
  parts: Pick<BrokerParts, 'brokerId' | 'config' | 'image' | 'features'>,
  served: () => readonly Versions[],
): ServedApi<typeof ApiVersions> {
  const handle: Handler<typeof ApiVersions> = (context, request) => {
    if (context.apiVersion >= 3) {
      const { clientSoftwareName: name, clientSoftwareVersion: version } = request
      if (!SOFTWARE.test(name) || !SOFTWARE.test(version)) {
        return { errorCode: errorCode('INVALID_REQUEST'), apiKeys: [] }
      }
      context.identify(name, version)
    }
    const mismatch = addressMismatch(parts, request)
    if (mismatch !== null) return { errorCode: errorCode(mismatch), apiKeys: [] }
    const { forwardedPrincipal } = request
    const caller = forwardedPrincipal.length === 0 ? null : verifyPrincipal(parts.image(), forwardedPrincipal)
    if (caller !== null) context.impersonate(caller)
    const { features } = parts.image()
    return {
      errorCode: 0,
      apiKeys: advertised(served(), context.clientSoftwareName),
      supportedFeatures: parts.features
        .filter(({ minVersion }) => minVersion > 0 || context.apiVersion >= ZERO_LEVELS_FROM)
        .map(({ name, minVersion, maxVersion }) => ({ name, minVersion, maxVersion })),
      finalizedFeaturesEpoch: features.epoch,
      finalizedFeatures: [...features.levels]
        .filter(([, level]) => level > 0)
        .map(([name, level]) => ({ name, maxVersionLevel: level, minVersionLevel: level })),
      knowsCaller: caller !== null,
      ...(context.clientSoftwareName === OWN_CLIENT && {
        requestBytesMax: parts.config().int('socket.request.max.bytes'),
      }),
    }
  }
  // ApiVersions is exempt from quotas, because other brokers also send it before they can be distinguished from
  // clients.
  return { ...serve(ApiVersions, handle, (_, { code }) => ({ errorCode: code, apiKeys: [] })), bytesQuota: () => null }
}

/** Whether the client expected a different cluster or broker at this address. */
function addressMismatch(
  { brokerId, image }: Pick<BrokerParts, 'brokerId' | 'image'>,
  { clusterId, nodeId }: Request,
): ErrorName | null {
  if (clusterId === null && nodeId === NO_NODE) return null
  if (clusterId === null || nodeId === NO_NODE) return 'INVALID_REQUEST'
  return clusterId === image().clusterId && nodeId === brokerId ? null : 'REBOOTSTRAP_REQUIRED'
}

/**
 * Returns the APIs to advertise. Inter-broker APIs are omitted, and Ottla's own APIs are included only for Ottla's
 * client.
 */
function advertised(served: readonly Versions[], software: string): Response['apiKeys'] {
  const keyMax = software === OWN_CLIENT ? Number.POSITIVE_INFINITY : KAFKA_KEY_MAX
  const forClients = served.filter(({ api }) => api.listeners.includes('broker') && api.key <= keyMax)
  return forClients.map(({ api, versions: [first, last] }) => ({
    apiKey: api.key,
    minVersion: api.key === PRODUCE_KEY ? PRODUCE_ADVERTISED_FROM : first,
    maxVersion: last,
  }))
}

export function unsupportedApiVersions([minVersion, maxVersion]: VersionRange): Response {
  return {
    errorCode: errorCode('UNSUPPORTED_VERSION'),
    apiKeys: [{ apiKey: API_VERSIONS_KEY, minVersion, maxVersion }],
  }
}
