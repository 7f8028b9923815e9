/** Reads the share group settings that partition leaders need: the group's overrides, or else the broker defaults. */

import type { BrokerConfig } from '@ottla/config'
import { GROUP_RESOURCE_KEYS, groupValue } from '@ottla/config'
import { dynamicConfig, type MetadataImage } from '@ottla/metadata'
import type { DeliveryRules } from './delivery-types.ts'

export interface ShareSettings extends DeliveryRules {
  /** Duration of the acquisition lock, in ms. */
  readonly lockMs: number
  /** Whether a consumer may renew an acquisition lock. */
  readonly mayRenew: boolean
  /** Whether records of aborted transactions are skipped. */
  readonly isReadCommitted: boolean
  /** The dead-letter topic for archived records. Empty if there is none. */
  readonly deadLetterTopic: string
  /** Whether dead letters include the key, value and headers of the original record. */
  readonly copiesDeadLetters: boolean
  /** Where a new group starts: `latest`, `earliest`, or a duration in ms before the current time. */
  readonly offsetReset: 'latest' | 'earliest' | number
}

export function shareSettings(image: MetadataImage, config: BrokerConfig, groupId: string): ShareSettings {
  const { values } = dynamicConfig(image, 'group', groupId)
  const text = (name: string): string => groupValue(GROUP_RESOURCE_KEYS.get(name)!, values, config)
  const hasDeadLetters = text('errors.deadletterqueue.topic.name') !== ''
  const isLimitSet = values.has('share.delivery.count.limit') || config.isSet('group.share.delivery.count.limit')
  return {
    deliveriesMax: Number(text('share.delivery.count.limit')),
    repeatsLast: !hasDeadLetters && !isLimitSet,
    recordsInFlightMax: Number(text('share.partition.max.record.locks')),
    mayRenew: text('share.renew.acknowledge.enable') === 'true',
    lockMs: Number(text('share.record.lock.duration.ms')),
    isReadCommitted: text('share.isolation.level') === 'read_committed',
    deadLetterTopic: text('errors.deadletterqueue.topic.name'),
    hasDeadLetters,
    copiesDeadLetters: text('errors.deadletterqueue.copy.record.enable') === 'true',
    offsetReset: offsetReset(text('share.auto.offset.reset')),
  }
}

const DURATION = /^by_duration:P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d+)?)S)?)?$/i

function offsetReset(text: string): ShareSettings['offsetReset'] {
  if (text === 'latest' || text === 'earliest') return text
  const [, days = 0, hours = 0, minutes = 0, seconds = 0] = DURATION.exec(text)!
  return (((Number(days) * 24 + Number(hours)) * 60 + Number(minutes)) * 60 + Number(seconds)) * 1000
}
