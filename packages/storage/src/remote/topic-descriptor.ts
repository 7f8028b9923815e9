/**
 * Reads and writes `<cluster id>/<folder>/topic.json`, from which a new cluster can recreate a tiered topic. It is one
 * line of JSON with `version` 1 and the fields of `TopicDescriptor`. Readers ignore other fields.
 *
 * Earlier releases neither read nor write it, and delete it with the other objects of a deleted topic.
 */
import { hasFailed } from '@ottla/base/objects'
import type { TimedStore } from './timed-store.ts'

type Settings = { readonly [name: string]: string }

export interface TopicDescriptor {
  readonly name: string
  /** The topic's id, if the folder is named after a `tierId` instead. */
  readonly topicId?: string
  /** `removed`: the topic was deleted, is not tiered any more, or is missing from restored metadata. */
  readonly state: 'active' | 'removed'
  readonly partitions: number
  readonly replicationFactor: number
  /** The topic-level configuration overrides. */
  readonly configs: Settings
  /** The cluster's defaults for settings that decide which records a topic accepts and retains. */
  readonly defaults: Settings
  /**
   * When the descriptor was written, by the controller's clock. If two active topics have the same name, the topic with
   * the later descriptor has replaced the other.
   */
  readonly writtenMs: number
}

export const DESCRIPTOR_NAME = 'topic.json'
/**
 * The marker object in the folder of a topic that `ottla bucket attach` has copied (packages/bucket/src/staging.ts).
 */
export const ORIGIN_NAME = 'attach.json'
const TOPIC_ID = /^[\w-]{22}$/
const VERSION = 1
const BYTES_MAX = 4 * 1024 * 1024

export interface StoredDescriptor {
  /** Null if the object is corrupt. */
  readonly descriptor: TopicDescriptor | null
  readonly version: string
}

export function formatDescriptor(descriptor: TopicDescriptor): Buffer {
  return Buffer.from(`${JSON.stringify({ version: VERSION, ...descriptor })}\n`)
}

/**
 * Reads the descriptor in `folder`, which must end with a slash. Returns null if there is none. Rejects with
 * ObjectStoreError.
 */
export async function readDescriptor(store: Pick<TimedStore, 'get'>, folder: string): Promise<StoredDescriptor | null> {
  try {
    const { content, version } = await store.get(folder + DESCRIPTOR_NAME, { position: 0, bytesMax: BYTES_MAX })
    return { descriptor: parseDescriptor(content), version }
  } catch (error) {
    if (hasFailed(error, 'absent')) return null
    throw error
  }
}

function parseDescriptor(bytes: Buffer): TopicDescriptor | null {
  try {
    const { version, name, state, partitions, replicationFactor, configs, defaults, writtenMs, topicId } = JSON.parse(
      `${bytes}`,
    )
    const areCounts = [partitions, replicationFactor].every((count) => Number.isSafeInteger(count) && count > 0)
    const isKnown = version === VERSION && typeof name === 'string' && ['active', 'removed'].includes(state)
    const isValid = isKnown && areCounts && areSettings(configs) && areSettings(defaults) && Number.isFinite(writtenMs)
    return isValid
      ? {
          name,
          ...(typeof topicId === 'string' && { topicId }),
          state,
          partitions,
          replicationFactor,
          configs,
          defaults,
          writtenMs,
        }
      : null
  } catch {
    return null
  }
}

function areSettings(value: unknown): boolean {
  return typeof value === 'object' && value !== null && Object.values(value).every((one) => typeof one === 'string')
}

/**
 * Yields the ids of the cluster's topics that have objects. Ignores other folders, such as an operator's. Rejects with
 * ObjectStoreError.
 */
export async function* topicIdsIn(store: Pick<TimedStore, 'list'>, clusterId: string): AsyncGenerator<string> {
  for await (const folder of foldersIn(store, `${clusterId}/`)) if (TOPIC_ID.test(folder)) yield folder
}

/**
 * Yields the names of the folders directly below `prefix`, using at most one request per folder. Rejects with
 * ObjectStoreError.
 */
export async function* foldersIn(store: Pick<TimedStore, 'list'>, prefix: string): AsyncGenerator<string> {
  for (let after = prefix; ;) {
    const page = await store.list(prefix, after === '' ? {} : { after })
    if (page.length === 0) return
    for (const { key } of page) {
      const [name, below] = key.slice(prefix.length).split('/')
      const folder = `${prefix}${name}/`
      if (below !== undefined && !after.startsWith(folder)) yield name!
      const last = afterFolder(folder)
      after = below === undefined || key > last ? key : last
    }
  }
}

/**
 * Returns a key that sorts after all valid keys in the folder, whose name ends with a slash. The key lies inside the
 * folder, because SeaweedFS skips a whole folder whose name equals the start key of a listing. Otherwise the key after
 * "1/…" would be "10", and folder "10" would be skipped.
 */
export function afterFolder(folder: string): string {
  return `${folder}~`
}
