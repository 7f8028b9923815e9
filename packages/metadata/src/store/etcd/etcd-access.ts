/**
 * Checks, when the store is opened, that this broker can use the etcd cluster: its version, the user's permissions, and
 * whether the user may compact the history.
 */
import type { Logger } from '@ottla/base/logging'
import { StoreBroken } from '../metadata-store.ts'
import type { EtcdChannel } from './etcd-channel.ts'
import { EtcdError } from './etcd-errors.ts'
import * as api from './etcd-messages.ts'

export interface AccessOptions {
  /** The common prefix of the store's keys. */
  readonly root: string
  readonly compacts: boolean
  readonly logger: Logger
}

/** This timeout is short because a running member returns its version immediately. */
const VERSION_TIMEOUT = { timeoutMs: 5_000 }
/** This timeout is longer because the members may have just started, and may still be electing a leader. */
const TIMEOUT = { timeoutMs: 10_000 }
const OLDEST_VERSION = [3, 4] as const
const NEVER = Number.MAX_SAFE_INTEGER

/** Rejects with StoreUnavailable or StoreBroken, or with EtcdError if etcd rejects a request for another reason. */
export async function checkAccess(
  channel: Pick<EtcdChannel, 'call' | 'endpoints'>,
  options: AccessOptions,
): Promise<void> {
  const { root, compacts, logger } = options
  const version = await versionOf(channel)
  if (version !== null && !isRecent(version)) {
    throw new StoreBroken(
      `Cannot use etcd at ${channel.endpoints}: it is version ${version}, but 3.4 or later is required`,
    )
  }
  await checkPermissions(channel, root)
  if (compacts && !(await mayCompact(channel)))
    logger.error(CANNOT_COMPACT, { event: 'etcd.compaction-denied', endpoints: channel.endpoints })
}

/** Compaction requires the root role since etcd 3.4.42, 3.5.28, 3.6.9 and 3.7. */
export const CANNOT_COMPACT =
  'This etcd user cannot compact the history, which requires the root role, so etcd will run out of space. Set --auto-compaction-mode and --auto-compaction-retention on etcd, and remove compact=true from metadata.store: see docs/operate/etcd.md'

/**
 * Returns null if only an administrator may read the version, as in later patch releases of 3.4 and 3.5, and early
 * patch releases of 3.6.
 */
async function versionOf(channel: Pick<EtcdChannel, 'call'>): Promise<string | null> {
  try {
    return (await channel.call(api.STATUS, {}, VERSION_TIMEOUT)).version
  } catch (error) {
    if (isForbidden(error)) return null
    throw error
  }
}

/**
 * Checks the permissions without writing, using a transaction whose comparison always fails. etcd still authorizes each
 * operation.
 */
async function checkPermissions(channel: Pick<EtcdChannel, 'call'>, root: string): Promise<void> {
  const key = `${root}~`
  const compare = [{ result: api.COMPARE_EQUAL, target: api.COMPARE_MOD_REVISION, key, modRevision: NEVER }]
  try {
    await channel.call(api.TXN, { compare, success: [{ put: { key, value: '', lease: 0n } }] }, TIMEOUT)
  } catch (error) {
    if (error instanceof EtcdError && (error.isOutOfSpace || error.isCorrupt)) return
    if (!isForbidden(error)) throw error
    const missing = `the user has no permission to read and write keys with the prefix "${root}"`
    throw new StoreBroken(`Cannot use the metadata store: ${missing}: ${error.message}`, { cause: error })
  }
}

/** Tests whether the user may compact, by compacting up to the first revision, which removes nothing. */
async function mayCompact(channel: Pick<EtcdChannel, 'call'>): Promise<boolean> {
  try {
    await channel.call(api.COMPACT, { revision: 1 }, TIMEOUT)
    return true
  } catch (error) {
    return !isForbidden(error)
  }
}

export function isForbidden(error: unknown): error is EtcdError {
  return error instanceof EtcdError && error.isForbidden
}

function isRecent(version: string): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number)
  return major > OLDEST_VERSION[0] || (major === OLDEST_VERSION[0] && minor >= OLDEST_VERSION[1])
}
