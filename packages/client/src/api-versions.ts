/**
 * API version negotiation (KIP-35, KIP-511): the first exchange on a connection, and the choice of a version for each
 * later request.
 */

import { VERSION } from '@ottla/base'
import { type AnyApi, errorCode, errorName, type RequestInputOf, type ResponseOf } from '@ottla/protocol'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { AuthenticationError, BrokenProtocolError, UnsupportedVersionError } from './errors.ts'

export const CLIENT_SOFTWARE_NAME = 'ottla-client'
export const CLIENT_SOFTWARE_VERSION = VERSION

/**
 * The ApiVersions version to try first. Version 5 adds only the expected cluster id and broker id, which this client
 * does not send.
 */
const INITIAL_VERSION = 4
const UNSUPPORTED_VERSION = errorCode('UNSUPPORTED_VERSION')
/** ApiVersions is retried once, with the version that the broker returned. */
const ATTEMPTS_MAX = 2

/** The principal on whose behalf a broker-hosted service connects. */
export interface Caller {
  /**
   * The forwarded principal, signed by the broker that hosts the service (see handlers/request/forwarded-principal.ts).
   */
  readonly signed: Buffer
  /**
   * Whether the broker must support forwarded principals. A broker without that support would grant the caller the
   * permissions of this client.
   */
  readonly isRequired: boolean
}

/** The lowest and highest version of each API that the broker supports. */
export class ApiVersionTable {
  static readonly unknown = new ApiVersionTable(new Map(), new Map())

  readonly #ranges: ReadonlyMap<number, readonly [min: number, max: number]>
  /** Finalized levels by feature name. */
  readonly features: ReadonlyMap<string, number>
  /** The broker closes the connection on a larger request. Only Ottla reports this limit. */
  readonly requestBytesMax: number

  constructor(
    ranges: ReadonlyMap<number, readonly [min: number, max: number]>,
    features: ReadonlyMap<string, number>,
    requestBytesMax = Number.POSITIVE_INFINITY,
  ) {
    this.requestBytesMax = requestBytesMax
    this.#ranges = ranges
    this.features = features
  }

  /** Returns the highest version within the bounds that both sides support. Throws UnsupportedVersionError. */
  choose(api: AnyApi, bounds: { versionMin?: number; versionMax?: number; address: string }): number {
    const range = this.#ranges.get(api.key)
    if (range === undefined)
      throw new UnsupportedVersionError(`The broker at ${bounds.address} does not support ${api.name}`)
    const ourMax = api.unstableLast ? api.versions[1] - 1 : api.versions[1]
    const min = Math.max(range[0], api.versions[0], bounds.versionMin ?? 0)
    const max = Math.min(range[1], ourMax, bounds.versionMax ?? ourMax)
    if (min <= max) return max
    const ours = `${Math.max(api.versions[0], bounds.versionMin ?? 0)} to ${Math.min(ourMax, bounds.versionMax ?? ourMax)}`
    const theirs = `${range[0]} to ${range[1]}`
    throw new UnsupportedVersionError(
      `No common version of ${api.name} with ${bounds.address}: the broker supports ${theirs}, this client needs ${ours}`,
    )
  }
}

/** Sends ApiVersions in the given version, before versions are negotiated. */
export type RequestVersions = (
  version: number,
  value: RequestInputOf<typeof ApiVersions>,
) => Promise<ResponseOf<typeof ApiVersions>>

/**
 * Sends ApiVersions in the newest version that this client needs. A broker that does not support it responds in version
 * 0 with its own newest version, and the request is retried in that version. Rejects with BrokenProtocolError.
 */
export async function negotiateVersions(
  address: string,
  requestVersions: RequestVersions,
  caller: Caller | undefined,
): Promise<ApiVersionTable> {
  let version = INITIAL_VERSION
  for (let attempt = 1; ; attempt++) {
    const response = await requestVersions(version, {
      ...softwareAt(version),
      ...(caller && { forwardedPrincipal: caller.signed }),
    })
    if (response.errorCode === 0 && caller?.isRequired === true && !response.knowsCaller) {
      throw new AuthenticationError(`The broker at ${address} does not support forwarded principals`)
    }
    if (response.errorCode === 0) return tableOf(response)
    if (response.errorCode !== UNSUPPORTED_VERSION || attempt === ATTEMPTS_MAX) {
      throw new BrokenProtocolError(`Cannot negotiate API versions with ${address}: ${errorName(response.errorCode)}`)
    }
    const named = response.apiKeys.find((range) => range.apiKey === ApiVersions.key)
    version = Math.min(INITIAL_VERSION, Math.max(0, named?.maxVersion ?? 0))
  }
}

/**
 * Returns the version in which to decode a response. A broker that does not support the version of an ApiVersions
 * request responds in version 0 (KIP-511). That case is detected by the error code, which directly follows the
 * correlation id.
 */
export function responseVersion(sent: { readonly api: AnyApi; readonly version: number }, frame: Buffer): number {
  const isUnsupported =
    sent.api.key === ApiVersions.key && frame.length >= 6 && frame.readInt16BE(4) === UNSUPPORTED_VERSION
  return isUnsupported ? 0 : sent.version
}

function softwareAt(version: number) {
  if (version < 3) return {}
  return { clientSoftwareName: CLIENT_SOFTWARE_NAME, clientSoftwareVersion: CLIENT_SOFTWARE_VERSION }
}

function tableOf(response: ResponseOf<typeof ApiVersions>): ApiVersionTable {
  const ranges = new Map(response.apiKeys.map((range) => [range.apiKey, [range.minVersion, range.maxVersion] as const]))
  const features = new Map(response.finalizedFeatures.map((feature) => [feature.name, feature.maxVersionLevel]))
  return new ApiVersionTable(ranges, features, response.requestBytesMax > 0 ? response.requestBytesMax : undefined)
}
