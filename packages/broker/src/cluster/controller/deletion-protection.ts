/**
 * Pure checks for the topic setting `deletion.protection`. An operator must disable the setting in a separate step
 * before the topic's records can be deleted.
 */
import { isTieringWanted, topicSettingsWith } from '@ottla/config'
import { isInternalTopic, type TopicImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'

type Values = ReadonlyMap<string, string>
type Settings = Pick<TopicImage, 'configs' | 'defaults'>

const SETTING = 'deletion.protection'
const RETENTION_SETTINGS = topicSettingsWith('protected')

export function isProtected({ configs, defaults }: Settings): boolean {
  return (configs.get(SETTING) ?? defaults?.get(SETTING))?.trim().toLowerCase() === 'true'
}

/**
 * Returns the topic's defaults, with the protection of Kafka's internal topics. It is not stored, so it also covers the
 * topics of earlier releases. It guards only their deletion, because internal-topics.ts guards their settings.
 */
export function withInternalProtection({ name, defaults }: Pick<TopicImage, 'name' | 'defaults'>): Values | undefined {
  return isInternalTopic(name) ? new Map([...(defaults ?? []), [SETTING, 'true']]) : defaults
}

export function protectionError(action: string): ProtocolError {
  return new ProtocolError('POLICY_VIOLATION', `Cannot ${action}: the topic has ${SETTING}=true. Set it to false first`)
}

/**
 * Rejects a change that would delete records of a protected topic. The change is rejected even if the same request
 * removes the protection, as a non-incremental AlterConfigs does when it omits the setting.
 */
export function checkProtectedRetention(topic: Settings, after: Values): void {
  if (!isProtected(topic)) return
  const before = topic.configs
  const changed = RETENTION_SETTINGS.find((name) => before.get(name) !== after.get(name))
  if (changed !== undefined) throw protectionError(`change ${changed}`)
  if (isTieringWanted(before) && !isTieringWanted(after))
    throw protectionError('disable tiered storage, which deletes the records in the object store')
}
