/**
 * UpdateFeatures (57): upgrades and downgrades finalized feature levels, atomically for the whole request. Responds
 * once this broker has applied the new levels. Versions 0 and 1 have a result for each feature on success. A downgrade
 * requires version 1 or later, because Kafka's controller ignores `allowDowngrade` in version 0.
 */

import { errorCode, ProtocolError } from '@ottla/protocol'
import { UpdateFeatures } from '@ottla/protocol/apis/57-update-features.ts'
import type { FeatureUpdate } from '../cluster/commands/controller-client.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'
import { errorFields } from './request/reply-errors.ts'

const DIRECTIONS: readonly FeatureUpdate['direction'][] = ['unknown', 'upgrade', 'safe downgrade', 'unsafe downgrade']
const NAMES_FEATURES_UNTIL = 1
const KRAFT_VERSION_MAX = 1
/** On success, Kafka sends "NONE" as the error message in this response, whereas it sends null in other responses. */
const DONE = { errorCode: errorCode('NONE'), errorMessage: 'NONE' }

export function updateFeatures(parts: Pick<BrokerParts, 'controllerAs'>): ServedApi<typeof UpdateFeatures> {
  const handle: Handler<typeof UpdateFeatures> = async (context, { featureUpdates, validateOnly, timeoutMs }) => {
    if (!mayOnCluster(context, 'alter')) return errorFields(new ProtocolError('CLUSTER_AUTHORIZATION_FAILED'))
    const requested = featureUpdates.map(({ feature, maxVersionLevel, upgradeType }) => ({
      name: feature,
      level: maxVersionLevel,
      direction: DIRECTIONS[upgradeType] ?? 'unknown',
    }))
    const updates = withoutKraftVersion(requested)
    const outcome = await parts.controllerAs(context, { timeoutMs }).updateFeatures(updates, { validateOnly })
    const isDone = !(outcome instanceof ProtocolError)
    const named = isDone && context.apiVersion <= NAMES_FEATURES_UNTIL ? featureUpdates : []
    return { ...errorFields(outcome), results: named.map(({ feature }) => ({ feature, ...DONE })) }
  }
  return serve(UpdateFeatures, handle, (_, { code, message }) => ({ errorCode: code, errorMessage: message }))
}

/**
 * `kafka-features.sh --release-version` names every feature of a Kafka release. One is `kraft.version`, the version of
 * a Raft protocol that Ottla does not have, so it is skipped and never finalized. A request without `metadata.version`
 * is not for a release, and is rejected.
 */
function withoutKraftVersion(updates: readonly FeatureUpdate[]): readonly FeatureUpdate[] {
  if (!updates.some(({ name }) => name === 'metadata.version')) return updates
  return updates.filter(({ name, level }) => name !== 'kraft.version' || level < 0 || level > KRAFT_VERSION_MAX)
}
