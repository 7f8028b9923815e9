/**
 * Brokers that take no new replicas, because each of their log directories is cordoned (KIP-1066). Replicas that they have already
 * stay, and serve as before.
 */

import { items } from '@ottla/config'
import { dynamicConfig, type MetadataImage } from '@ottla/metadata'

export const CORDONED_SETTING = 'cordoned.log.dirs'
/** In the setting: all log directories of the broker. */
export const EVERY_DIRECTORY = '*'

export function isCordoned(image: MetadataImage, brokerId: number): boolean {
  const dynamic = dynamicConfig(image, 'broker', String(brokerId)).values.get(CORDONED_SETTING)
  // Otherwise the broker's own file decides, of which the broker has told the others.
  const cordoned = dynamic === undefined ? (image.supports.get(brokerId)?.cordoned ?? []) : items(dynamic)
  if (cordoned.includes(EVERY_DIRECTORY)) return true
  const directories = [...(image.brokerData.get(brokerId)?.directories.values() ?? [])]
  return directories.length > 0 && directories.every((path) => cordoned.includes(path))
}
