/**
 * The owner object, which says whose history a cluster's objects belong to. It is only written conditionally.
 *
 *   leases/<cluster id>   { "version": 1, "write": "…", "durationMs": 90000, "members": ["process id", …], "position": "0:term id:17" }
 *
 * `position` is the timeline, the controller term and the counter of the writer's metadata. It is absent below level 5
 * of `ottla.metadata`. The key and the other fields are those of the lease of earlier releases, which therefore see
 * that the bucket is in use. `write` differs in each write. An object that cannot be parsed has no position and no
 * members.
 */
import { bytesSource, hasFailed } from '@ottla/base/objects'
import type { TimedStore } from './timed-store.ts'

export const OWNER_PREFIX = 'leases/'
const DURATION_MS_MAX = 90_000
/** The maximum size of the object, which is enough for 10,000 members. */
const BYTES_MAX = 256 * 1024

export interface OwnerPosition {
  readonly timeline: number
  readonly term: string
  readonly counter: number
}

export interface Owner {
  readonly write: string
  /** An object without a position expires if it is unchanged for this long. */
  readonly durationMs: number
  readonly members: readonly string[]
  readonly position: OwnerPosition | null
}

export interface StoredOwner extends Owner {
  /** The version of the object. */
  readonly version: string
}

/** Resolves to null if there is no owner object. Rejects with ObjectStoreError. */
export async function readOwner(store: Pick<TimedStore, 'get'>, clusterId: string): Promise<StoredOwner | null> {
  try {
    const { content, version } = await store.get(OWNER_PREFIX + clusterId, { position: 0, bytesMax: BYTES_MAX })
    return { version, ...parse(content.toString()) }
  } catch (error) {
    if (hasFailed(error, 'absent')) return null
    throw error
  }
}

/** Replaces `before`. Rejects with ObjectStoreError. */
export async function writeOwner(
  store: Pick<TimedStore, 'put'>,
  { clusterId, owner, before }: { clusterId: string; owner: Owner; before: StoredOwner | null },
): Promise<StoredOwner> {
  const fields = {
    version: 1,
    ...owner,
    position: owner.position === null ? undefined : formatPosition(owner.position),
  }
  const content = bytesSource(Buffer.from(JSON.stringify(fields)))
  const condition = before === null ? { onlyIfAbsent: true } : { ifMatch: before.version }
  return { ...owner, version: await store.put(OWNER_PREFIX + clusterId, content, condition) }
}

export function formatPosition({ timeline, term, counter }: OwnerPosition): string {
  return `${timeline}:${term}:${counter}`
}

/** Returns null if the text is not a position. */
export function parsePosition(text: string): OwnerPosition | null {
  const [, timeline, term, counter] = /^(\d{1,15}):([\w-]{22}):(\d{1,15})$/.exec(text) ?? []
  return term === undefined ? null : { timeline: Number(timeline), term, counter: Number(counter) }
}

function parse(text: string): Owner {
  try {
    const { write, durationMs, members, position } = JSON.parse(text)
    if (durationMs > 0 && Array.isArray(members)) {
      const lease = { write: String(write), durationMs: Math.min(durationMs, DURATION_MS_MAX), members }
      return { ...lease, position: parsePosition(String(position)) }
    }
  } catch {
    // The text is not JSON, or has other types.
  }
  return { write: '', durationMs: DURATION_MS_MAX, members: [], position: null }
}
