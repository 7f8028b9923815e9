/** Pure functions that decide the settings of a topic while it is served and copied, and after its restore. */
import { mirrorSettings } from '@ottla/broker/mirror-settings'
import type { ConfigEntry } from '@ottla/client/admin'
import { topicSettingsWith } from '@ottla/config'
import type { Settings, TopicDefinition } from './manifest.ts'

/** These settings are not given to a mirror, but a restored topic needs them. */
const TIERING = /^(remote|local)\./
const PROTECTION = 'deletion.protection'
/** It names the group of a queue, which does not read a copy under another name. */
const QUEUE = 'retention.share.group'
/** These describe what the original topic was doing, and mean nothing for the restored one. */
const TRANSIENT = /^mirror\.|throttled\.replicas$/

/**
 * The settings of the served topic, and therefore of the mirror that copies it. They are all overrides, so that no
 * default of either cluster applies, and retention deletes nothing.
 */
export function servedSettings(topic: TopicDefinition): Settings {
  const names = topicSettingsWith('mirrored')
  const values = Object.entries(mirrorSettings(entriesOf(topic), new Map()).values)
  return {
    ...Object.fromEntries(values.filter(([name]) => names.includes(name))),
    'retention.ms': '-1',
    'retention.bytes': '-1',
  }
}

/**
 * Returns the overrides of the restored topic, and a sentence for each setting that is not restored as it was. A value
 * that the topic has inherited becomes an override if the cluster's `defaults` differ.
 */
export function restoredSettings(
  topic: TopicDefinition,
  { defaults, isRenamed }: { readonly defaults: ReadonlyMap<string, string | null>; readonly isRenamed: boolean },
): { settings: Settings; adjustments: string[] } {
  const isKept = (name: string) => TIERING.test(name) || name === PROTECTION || (name === QUEUE && !isRenamed)
  const entries = entriesOf(topic).filter(({ name }) => !isKept(name) && !TRANSIENT.test(name))
  const here = new Map(Array.from(defaults, ([name, value]) => [name, new Set([value ?? ''])]))
  const { values, adjustments, pinned } = mirrorSettings(entries, here)
  const kept = Object.entries(topic.settings).filter(([name]) => isKept(name))
  return {
    settings: { ...values, ...Object.fromEntries(kept) },
    adjustments: [
      ...adjustments.map((text) => text.replace('the mirror', 'the restored topic')),
      ...pinned.map(
        (name) => `${name}=${values[name]} becomes a setting of the topic, because this cluster has another default`,
      ),
    ],
  }
}

/** The settings that apply during the copy already, so that a large tiered topic need not fit on the brokers' disks. */
export function tieringSettings(settings: Settings): Settings {
  return Object.fromEntries(Object.entries(settings).filter(([name]) => TIERING.test(name)))
}

function entriesOf({ settings, inherited }: TopicDefinition): ConfigEntry[] {
  const entries = (values: Settings, source: ConfigEntry['source']) =>
    Object.entries(values).map(([name, value]): ConfigEntry => {
      return { name, value, source, isReadOnly: false, isSensitive: false, defaultValue: null, documentation: null }
    })
  return [...entries(settings, 'topic'), ...entries(inherited, 'default')]
}
