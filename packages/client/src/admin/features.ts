/** Describes, upgrades and downgrades the feature levels of a cluster (KIP-584). */

import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { UpdateFeatures } from '@ottla/protocol/apis/57-update-features.ts'
import { CLIENT_SOFTWARE_NAME, CLIENT_SOFTWARE_VERSION } from '../api-versions.ts'
import type { Client } from '../client.ts'
import { type AdminOptions, adminRequest, controllerRequest, errorOf } from './call.ts'
import { checkCall, checkItems } from './option-names.ts'

export interface FeatureUpdate {
  readonly name: string
  /** Level 0 disables the feature. */
  readonly level: number
  /** Default: `upgrade`. An `unsafe downgrade` may lose metadata. */
  readonly direction?: 'upgrade' | 'safe downgrade' | 'unsafe downgrade'
}

const UPGRADE_TYPES = { upgrade: 1, 'safe downgrade': 2, 'unsafe downgrade': 3 } as const
/** The first API version that supports downgrades. */
const DOWNGRADES_FROM = 1

export interface FeatureLevel {
  readonly name: string
  /** The finalized level of the cluster, or 0 if the feature is disabled. */
  readonly level: number
  /** The range of levels that the responding broker supports. */
  readonly levelMin: number
  readonly levelMax: number
}

/** The first version of ApiVersions that returns features. */
const FEATURES_VERSION_MIN = 3

/** Returns the features known to the cluster or the responding broker, with their levels, sorted by name. */
export async function describeFeatures(client: Client, options: AdminOptions = {}): Promise<FeatureLevel[]> {
  checkCall('describeFeatures', options)
  const request = { clientSoftwareName: CLIENT_SOFTWARE_NAME, clientSoftwareVersion: CLIENT_SOFTWARE_VERSION }
  const response = await adminRequest(
    client,
    { api: ApiVersions, request, reads: true, versionMin: FEATURES_VERSION_MIN },
    options,
  )
  const error = errorOf('describe the features', response.errorCode)
  if (error !== null) throw error
  const levels = new Map(response.finalizedFeatures.map(({ name, maxVersionLevel }) => [name, maxVersionLevel]))
  return response.supportedFeatures
    .map(({ name, minVersion: levelMin, maxVersion: levelMax }) => {
      return { name, level: levels.get(name) ?? 0, levelMin, levelMax }
    })
    .sort((a, b) => (a.name < b.name ? -1 : 1))
}

/**
 * Updates the features atomically. Rejects with ProtocolError INVALID_UPDATE_VERSION, whose message names a broker that
 * does not support the requested level.
 */
export async function updateFeatures(
  client: Client,
  updates: readonly FeatureUpdate[],
  options: AdminOptions & { readonly validateOnly?: boolean } = {},
): Promise<void> {
  checkCall('updateFeatures', options)
  checkItems('A feature update', updates)
  const featureUpdates = updates.map(({ name, level, direction = 'upgrade' }) => ({
    feature: name,
    maxVersionLevel: level,
    upgradeType: UPGRADE_TYPES[direction],
  }))
  const request = { featureUpdates, validateOnly: options.validateOnly ?? false }
  const codes = ({ errorCode }: { readonly errorCode: number }) => [errorCode]
  const call = { api: UpdateFeatures, request, reads: false, versionMin: DOWNGRADES_FROM, codes }
  const response = await controllerRequest(client, call, options)
  // Before version 2, a broker may report a failure only for the feature.
  for (const { errorCode, errorMessage } of [response, ...response.results]) {
    const error = errorOf('update the features', errorCode, errorMessage)
    if (error !== null) throw error
  }
}
