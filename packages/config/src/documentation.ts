/**
 * The documentation of settings, for DescribeConfigs and docs/reference/settings.md. Only loaded when it is requested.
 */
import { BROKER_DESCRIPTIONS } from './documentation-broker.ts'
import { GROUP_DESCRIPTIONS } from './documentation-group.ts'
import { GROUP_RESOURCE_KEYS, TOPIC_KEYS } from './tables.ts'
import { reasonGroupSettingIgnored, reasonIgnored, reasonTopicSettingIgnored } from './unsupported.ts'

/**
 * Returns a setting's documentation, or null for an unknown setting. If the setting has no effect with this value, the
 * text includes a note to that effect, which `ottla broker alter` prints.
 */
export function documentationOf(kind: string, { name, value }: { name: string; value: string | null }): string | null {
  const reason = ignoredReason(kind, { name, value: value ?? '' })
  return reason === null ? descriptionOf(kind, name) : `Has no effect: ${reason}`
}

/** Returns why a broker, topic or group setting is ignored with this value, or null if it takes effect. */
export function ignoredReason(kind: string, { name, value }: { name: string; value: string }): string | null {
  const reasons = { broker: reasonIgnored, topic: reasonTopicSettingIgnored, group: reasonGroupSettingIgnored }
  return reasons[kind as keyof typeof reasons]?.(name, value) ?? null
}

export function descriptionOf(kind: string, name: string): string | null {
  if (kind === 'topic') return TOPIC_KEYS.get(name)?.description ?? null
  if (kind === 'group') return GROUP_DESCRIPTIONS[name] ?? null
  return kind === 'broker' ? (BROKER_DESCRIPTIONS[name] ?? topicDefault(name) ?? groupDefaultOrLimit(name)) : null
}

function topicDefault(name: string): string | null {
  for (const { name: setting, brokerSynonyms, description } of TOPIC_KEYS.values()) {
    const index = brokerSynonyms.findIndex((synonym) => synonym.name === name)
    if (index < 0) continue
    const { unit } = brokerSynonyms[index]!
    const start = `The default of the topic setting ${setting}${unit === undefined ? '' : `, in ${unit}`}`
    if (index === 0) return `${start}. ${description}`
    const preferred = brokerSynonyms.slice(0, index).map((synonym) => synonym.name)
    return `${start}, unless ${preferred.join(' or ')} is set.`
  }
  return null
}

function groupDefaultOrLimit(name: string): string | null {
  for (const { name: setting, defaultFrom, minFrom, maxFrom } of GROUP_RESOURCE_KEYS.values()) {
    if (name === defaultFrom) return `The default of the group setting ${setting}. ${GROUP_DESCRIPTIONS[setting]}`
    if (name === minFrom) return `The minimum of the group setting ${setting}.`
    if (name === maxFrom) return `The maximum of the group setting ${setting}.`
  }
  return null
}
