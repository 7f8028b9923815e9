/** Hashes the content of uploads, so that the service rejects bytes that were changed on the way. */
import { createHash, getFips, type Hash } from 'node:crypto'
import { systemTimers } from '../../time/node-timers.ts'

const SLICE_BYTES = 1_048_576

/** Hashes in slices, because several parts in a row would block the event loop for tens of milliseconds. */
export async function updateInSlices(hash: Hash, content: Uint8Array): Promise<Hash> {
  for (let at = 0; at < content.length; at += SLICE_BYTES) {
    if (at > 0) await systemTimers.scheduler.next('requests')
    hash.update(content.subarray(at, at + SLICE_BYTES))
  }
  return hash
}

/** Returns null in FIPS mode, which forbids MD5. */
export function createMd5(): Hash | null {
  return getFips() === 1 ? null : createHash('md5')
}

/** Returns the MD5 in Base64, or undefined in FIPS mode. */
export async function md5Of(content: Uint8Array): Promise<string | undefined> {
  const hash = createMd5()
  return hash === null ? undefined : (await updateInSlices(hash, content)).digest('base64')
}
