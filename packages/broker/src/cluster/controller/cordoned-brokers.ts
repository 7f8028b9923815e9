/**
 * Brokers that accept no new replicas, because all their log directories are cordoned (KIP-1066). Their existing
 * replicas are not affected.
 */

import { items } from '@ottla/config'
import { dynamicConfig, type MetadataImage } from '@ottla/metadata'

export const CORDONED_SETTING = 'cordoned.log.dirs'
/** The wildcard value that cordons all log directories of the broker. */
export const EVERY_DIRECTORY = '*'

export function isCordoned(image: MetadataImage, brokerId: number): boolean {
  const dynamic = dynamicConfig(image, 'broker', String(brokerId)).values.get(CORDONED_SETTING)
  // If there is no dynamic value, use the value from the broker's configuration file, which the broker has published in
  // the metadata.
  const cordoned = dynamic === undefined ? (image.supports.get(brokerId)?.cordoned ?? []) : items(dynamic)
  if (cordoned.includes(EVERY_DIRECTORY)) return true
  const directories = [...(image.brokerData.get(brokerId)?.directories.values() ?? [])]
  return directories.length > 0 && directories.every((path) => cordoned.includes(path))
}
