/**
 * Most runs emphasize one area: they always have its features, and lack those that would undo its states before they matter. If all
 * features were drawn independently, hardly any run would have the five or six that a rare state needs.
 */
import type { Trial } from '../search/trial.ts'

/** Like `Trial.has`. A feature of one topic (`a/diskless`) is emphasized by the name after the slash. */
export type HasFeature = (feature: string, oneIn?: number) => boolean

interface Emphasis {
  readonly always: readonly string[]
  /** In every second run. */
  readonly often?: readonly string[]
  readonly never: readonly string[]
}

const DISRUPTIVE = ['diskless', 'unclean-elections', 'store-quirk', 'disasters', 'always-slow-list', 'retention']
const DISRUPTIVE_OPERATIONS = ['operation:topic-replaced', 'operation:reassignment', 'operation:delete-records']
const EMPHASES: { readonly [name: string]: Emphasis } = {
  'new diskless topics': {
    always: ['diskless', 'created-later', 'large-segments'],
    often: ['always-slow-get', 'always-slow-list'],
    never: ['unclean-elections'],
  },
  'damaged and restored data': {
    always: [],
    often: ['disaster:restored-backup', 'disaster:manifest-rollback', 'disaster:lost-manifest', 'disaster:lost-object'],
    never: [...DISRUPTIVE_OPERATIONS, 'unclean-elections', 'always-slow-list', 'tiered-later', 'created-later'],
  },
  'existing topics that become tiered': {
    always: ['tiered-later', 'replica-added', 'operation:preferred-election', 'frequent-operations'],
    never: [...DISRUPTIVE, ...DISRUPTIVE_OPERATIONS, 'operation:tiering-disabled'],
  },
  'settings that change during uploads': {
    always: ['operation:tiering-disabled', 'slow-uploads'],
    never: [...DISRUPTIVE, ...DISRUPTIVE_OPERATIONS, 'operation:preferred-election', 'tiered-later', 'created-later'],
  },
}
/** Two runs in six have no emphasis. */
const CHOICES = [null, null, ...Object.keys(EMPHASES)]

export function drawEmphasis(trial: Trial): HasFeature {
  const name = CHOICES[trial.random('emphasis').below(CHOICES.length)] ?? null
  if (name !== null) trial.log(`this run emphasizes ${name}`)
  const { always, often = [], never }: Emphasis = name === null ? { always: [], never: [] } : EMPHASES[name]!
  return (feature, oneIn) => {
    const isIn = (names: readonly string[]): boolean => names.includes(feature.slice(feature.indexOf('/') + 1))
    return !isIn(never) && trial.has(feature, isIn(always) ? 1 : isIn(often) ? 2 : oneIn)
  }
}
