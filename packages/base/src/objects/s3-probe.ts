/**
 * Tests a bucket before the first upload, with the code and the headers of real uploads. Some stores silently ignore the conditions by which
 * brokers fence each other, Ceph rejects a matching ETag in quotes, and a bucket policy may deny requests that lack a header.
 */
import { hasFailed, ObjectStoreError } from './object-store.ts'
import type { S3Place } from './s3-client.ts'
import { failureOf, reasonOf } from './s3-failure.ts'
import type { UploadOptions } from './s3-upload.ts'

/** No key of the port contains it. Earlier releases have left the object `~conditions`. */
export const PROBE_PREFIX = '~'
const NO_VERSION = '"00000000000000000000000000000000"'
/** Of S3 Express One Zone, and of its access points. */
const DIRECTORY_BUCKET = /--xa?-s3$/

/** Turns a version into the value of If-Match that the store understands. */
export type MatchFormat = (version: string) => string

const AS_RETURNED: MatchFormat = (version) => version
const UNQUOTED: MatchFormat = (version) => version.replaceAll('"', '')

export interface WriteProbeOptions {
  readonly place: Pick<S3Place, 'bucket' | 'encryption'>
  /** Uploads the probe object, whose key no other process uses. Resolves with its version. */
  readonly put: (condition: UploadOptions['condition']) => Promise<string>
}

/** Rejects with `denied` and the reason if brokers cannot write to the bucket safely, or with the error of a request. */
export async function probeWrites({ place, put }: WriteProbeOptions): Promise<MatchFormat> {
  const unusable = (reason: string, cause?: unknown): ObjectStoreError =>
    new ObjectStoreError(`Cannot use bucket "${place.bucket}": ${reason}`, 'denied', { cause })
  if (DIRECTORY_BUCKET.test(place.bucket)) {
    throw unusable('a directory bucket (S3 Express) does not list keys in order. Use a general purpose bucket')
  }
  const accepts = async (condition: UploadOptions['condition']): Promise<boolean> => {
    try {
      await put(condition)
      return true
    } catch (error) {
      if (hasFailed(error, 'precondition-failed')) return false
      throw error
    }
  }
  const ignored = (header: string): ObjectStoreError =>
    unusable(`its store ignores ${header}, which brokers need so that they do not overwrite each other's objects`)
  try {
    const version = await put({})
    for (const format of [AS_RETURNED, UNQUOTED]) {
      if (await accepts({ ifMatch: format(NO_VERSION) })) throw ignored('If-Match')
      if (!(await accepts({ ifMatch: format(version) }))) continue
      if (await accepts({ onlyIfAbsent: true })) throw ignored('If-None-Match')
      return format
    }
    throw unusable('its store rejects If-Match with the current ETag, both with and without quotes')
  } catch (error) {
    if (error instanceof ObjectStoreError || failureOf(error) !== 'denied') throw error
    throw unusable(`a test upload was rejected: ${reasonOf(error)}. ${adviceFor(place)}`, error)
  }
}

function adviceFor({ encryption }: WriteProbeOptions['place']): string {
  const check = 'Check the credentials and the bucket policy'
  return encryption === null
    ? `${check}; if it requires an encryption header, add the option "encryption" to object.store`
    : `${check}, and that they allow encryption=${encryption.algorithm}`
}
