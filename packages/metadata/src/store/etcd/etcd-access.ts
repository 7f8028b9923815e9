/**
 * Checks, when the store is opened, that this broker can use the etcd: its version, the rights of the account, and whether the
 * account may compact the history.
 */
import type { Logger } from '@ottla/base/logging'
import { StoreBroken } from '../metadata-store.ts'
import type { EtcdChannel } from './etcd-channel.ts'
import { EtcdError } from './etcd-errors.ts'
import * as api from './etcd-messages.ts'

export interface AccessOptions {
  /** What the store's keys start with. */
  readonly root: string
  readonly compacts: boolean
  readonly logger: Logger
}

/** A running member returns its version at once. */
const VERSION_TIMEOUT = { timeoutMs: 5_000 }
/** Longer, because the members may have just started, and may still elect a leader. */
const TIMEOUT = { timeoutMs: 10_000 }
const OLDEST_VERSION = [3, 4] as const
const NEVER = Number.MAX_SAFE_INTEGER

/** Rejects with StoreUnavailable or StoreBroken, or with the EtcdError of another refusal. */
export async function checkAccess(
  channel: Pick<EtcdChannel, 'ask' | 'endpoints'>,
  options: AccessOptions,
): Promise<void> {
  const { root, compacts, logger } = options
  const version = await versionOf(channel)
  if (version !== null && !isRecent(version)) {
    throw new StoreBroken(`Cannot use etcd at ${channel.endpoints}: it is version ${version}, 3.4 is the oldest`)
  }
  await checkRights(channel, root)
  if (compacts && !(await mayCompact(channel))) logger.error(CANNOT_COMPACT, { endpoints: channel.endpoints })
}

/** Compaction needs the role root from etcd 3.4.42, 3.5.28, 3.6.9 and 3.7 on. */
export const CANNOT_COMPACT =
  'etcd does not let this account compact its history, which takes the role root, and will run full: set --auto-compaction-mode and --auto-compaction-retention there, and leave compact=true out of metadata.store: see docs/operate/etcd.md'

/** Null if only an administrator may read it: in later patch releases of 3.4 and 3.5, and in early ones of 3.6. */
async function versionOf(channel: Pick<EtcdChannel, 'ask'>): Promise<string | null> {
  try {
    return (await channel.ask(api.STATUS, {}, VERSION_TIMEOUT)).version
  } catch (error) {
    if (isForbidden(error)) return null
    throw error
  }
}

/** Sends a transaction whose compare always fails. etcd still checks the rights for all its operations. */
async function checkRights(channel: Pick<EtcdChannel, 'ask'>, root: string): Promise<void> {
  const key = `${root}~`
  const compare = [{ result: api.COMPARE_EQUAL, target: api.COMPARE_MOD_REVISION, key, modRevision: NEVER }]
  try {
    await channel.ask(api.TXN, { compare, success: [{ put: { key, value: '', lease: 0n } }] }, TIMEOUT)
  } catch (error) {
    if (error instanceof EtcdError && (error.isOutOfSpace || error.isCorrupt)) return
    if (!isForbidden(error)) throw error
    const missing = `the account may not read and write the keys that start with "${root}"`
    throw new StoreBroken(`Cannot use the metadata store: ${missing}: ${error.message}`, { cause: error })
  }
}

/** Compacts up to the first revision, which removes nothing. */
async function mayCompact(channel: Pick<EtcdChannel, 'ask'>): Promise<boolean> {
  try {
    await channel.ask(api.COMPACT, { revision: 1 }, TIMEOUT)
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
