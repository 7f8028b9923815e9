/** The thread's side of threaded-uploads.ts. */
import { assert } from '../../assert.ts'
import { readOnce } from '../../disk/node-disk.ts'
import type { BackgroundThreadHost } from '../../threads/background-thread.ts'
import { errorMessageOf } from '../../thrown.ts'
import type { ObjectSource, ObjectStore } from '../object-store.ts'
import type { UploadOutcome, UploadRequest, UploadResponse, UploadStart } from './upload-messages.ts'

interface Read {
  readonly into: Uint8Array
  readonly position: number
}

/** Performs the host's uploads in the store. If `opening` rejects, the thread fails. */
export function serveUploads(host: BackgroundThreadHost, opening: Promise<Pick<ObjectStore, 'put'>>): void {
  const running = new Map<number, AbortController>()
  const run = async (upload: UploadStart): Promise<void> => {
    const { id } = upload
    const aborting = new AbortController()
    running.set(id, aborting)
    const outcome = await outcomeOf(await opening, { upload, signal: aborting.signal })
    running.delete(id)
    host.post({ id, outcome } satisfies UploadResponse)
  }
  host.onMessage = (message) => {
    const request = message as UploadRequest
    if (request.kind === 'start') void run(request)
    else running.get(request.id)?.abort()
  }
}

async function outcomeOf(
  store: Pick<ObjectStore, 'put'>,
  { upload, signal }: { readonly upload: UploadStart; readonly signal: AbortSignal },
): Promise<UploadOutcome> {
  let hasEnded = false
  const read: ObjectSource['read'] = async (into, position) => {
    assert(!hasEnded, 'A file must not be read after its upload, because its descriptor may belong to another file')
    return await readAt(upload, { into, position })
  }
  const source = { size: upload.fileBytes + upload.rest.length, read }
  try {
    return { version: await store.put(upload.key, source, { signal }) }
  } catch (error) {
    return { problem: errorMessageOf(error) }
  } finally {
    hasEnded = true
  }
}

/** Resolves with less if the file has been truncated. */
async function readAt({ descriptor, fileBytes, rest }: UploadStart, { into, position }: Read): Promise<number> {
  const fromFile = Math.max(0, Math.min(into.length, fileBytes - position))
  for (let done = 0; done < fromFile;) {
    // A blocking read of a disk that hangs would also stop the uploads from all other disks.
    const count = await readOnce(descriptor, into.subarray(done, fromFile), position + done)
    if (count === 0) return done
    done += count
  }
  const restAt = Math.max(0, position - fileBytes)
  const fromRest = rest.subarray(restAt, restAt + into.length - fromFile)
  into.set(fromRest, fromFile)
  return fromFile + fromRest.length
}
