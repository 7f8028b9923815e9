/**
 * Checks that the cluster has the level of `ottla.metadata` that a setting declares, so that no broker that can join
 * would ignore it.
 */
import { assert } from '@ottla/base'
import { type ConfigKey, canonical } from '@ottla/config'
import { levelToRaise, type MetadataImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'

type Values = ReadonlyMap<string, string>

interface SettingsChange {
  readonly before: Values
  /** The new settings, which must be valid. */
  readonly after: Values
  readonly keyOf: (name: string) => ConfigKey | undefined
}

/**
 * Throws UNSUPPORTED_VERSION with the highest level that is missing. A default needs no level, because it is how
 * earlier releases behave. Neither does an unchanged value, which an earlier release may have stored at a lower level.
 */
export function checkSettingLevels(
  { features }: Pick<MetadataImage, 'features'>,
  { before, after, keyOf }: SettingsChange,
): void {
  const needs = [...after].flatMap(([name, value]) => {
    if (before.get(name) === value) return []
    const key = keyOf(name)
    assert(key?.level !== undefined, `The stored setting ${name} must declare a level`)
    return canonical(key, value) === key.defaultValue ? [] : [{ name, level: key.level }]
  })
  const [highest] = needs.toSorted((a, b) => b.level - a.level)
  if (highest === undefined) return
  const level = levelToRaise(features, highest.level)
  if (level === null) return
  const reason = 'it requires a higher feature level in this cluster, because earlier releases would ignore it'
  const advice = `Upgrade all brokers, then run: ottla cluster features --set ${level}`
  throw new ProtocolError('UNSUPPORTED_VERSION', `Cannot set ${highest.name}: ${reason}. ${advice}`)
}
