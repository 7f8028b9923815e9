/**
 * The port to an object store. s3-store.ts uses S3 and what speaks its protocol, directory-store.ts a directory, memory-object-store.ts
 * memory. All pass the tests of object-contract.ts. faulty-store.ts adds the faults of real stores, for the simulator.
 *
 * - An object is there whole, and durable, once `put` has resolved; every later call sees it. Nobody sees a part of it.
 * - A change that fails with `unavailable` may have happened, and may still happen later: a copy of its request can be under way for
 *   minutes. So give each object a key of its own, never use a key again after its deletion, and look for what is there (`list`).
 * - A key consists of names with a `/` between them. A key that has other keys below it (`a` and `a/b`) is no object.
 */
import { assert } from '../assert.ts'

export interface ObjectStore extends AsyncDisposable {
  /** Tests the store with real requests, if its kind needs that. Rejects with `denied` and the reason if a policy or a quirk is in the way. */
  probe?(): Promise<void>
  /**
   * Stores an object, and replaces the one that has this key. Rejects with `precondition-failed` if a condition does not hold. Resolves
   * with the version of the new object. Rejects with ObjectSourceError if the source fails.
   */
  put(key: string, source: ObjectSource, options?: PutOptions): Promise<string>
  /** Reads a part of an object. It is shorter than asked only at the end of the object. Rejects with `absent` if there is no object. */
  get(key: string, range: ObjectRange): Promise<ObjectPart>
  /** Deletes any number of objects. Keys without an object are no error. If it rejects, some may be deleted: call it again for all. */
  delete(keys: readonly string[]): Promise<void>
  /**
   * The first objects whose keys begin with `prefix` and come after the key `after`, in the order of the bytes of their keys. At most
   * `LIST_LENGTH_MAX`; an empty list says that there are no more.
   */
  list(prefix: string, options?: ListOptions): Promise<readonly ObjectEntry[]>
  /**
   * Removes what uploads have left that began before this time and did not end, as after a crash of their process. Ends those that
   * still run. The parts of such uploads cost as much as objects, and `list` does not show them. A bucket may also have uploads of other
   * programs: those of keys without `prefix` stay there.
   */
  removeUploads(options: { readonly beganBeforeMs: number; readonly prefix?: string }): Promise<void>
}

export const LIST_LENGTH_MAX = 1_000
const CHUNK_BYTES = 1_048_576

/** The content of a new object. An open file with its size is one. */
export interface ObjectSource {
  readonly size: number
  /**
   * Fills `into` with the bytes from `position` on. Never asks for more than there are. A part may be read several times, and several
   * parts at once. Resolves with the number of bytes, which must be all.
   */
  read(into: Uint8Array, position: number): Promise<number>
}

export interface PutOptions {
  /** Stores the object only if the key has none. */
  readonly onlyIfAbsent?: boolean
  /** Stores the object only if the key has this version now. */
  readonly ifMatch?: string
  /** A client waits for the object, which fits into memory. It is sent in one request, and does not queue behind other uploads. */
  readonly isUrgent?: boolean
  /** Ends the upload. The object may be there nevertheless. */
  readonly signal?: AbortSignal
}

export interface ObjectRange {
  readonly position: number
  /** At least 1. */
  readonly bytesMax: number
  readonly signal?: AbortSignal
}

export interface ListOptions {
  readonly after?: string
  /** Cancels a request that is in flight. */
  readonly signal?: AbortSignal
}

export interface ObjectPart {
  /** Belongs to the caller. */
  readonly content: Buffer
  /** The size of the whole object. */
  readonly size: number
  /** An object with other content under the same key has another version. */
  readonly version: string
}

export interface ObjectEntry {
  readonly key: string
  readonly size: number
  /** When it was stored, by the clock of the store. */
  readonly modifiedMs: number
}

/**
 * - `absent`: there is no such object.
 * - `precondition-failed`: the condition of a `put` does not hold. The store has not changed.
 * - `unavailable`: the store did not answer, or could not do it now. The same call may succeed later.
 * - `full`: the store has no room for the object. The same call may succeed when it has.
 * - `denied`: the store refuses this until an operator changes something: credentials, rights, the name of the bucket, a setting.
 */
export type ObjectFailure = 'absent' | 'precondition-failed' | 'unavailable' | 'full' | 'denied'

export class ObjectStoreError extends Error {
  readonly failure: ObjectFailure
  constructor(message: string, failure: ObjectFailure, options?: ErrorOptions) {
    super(message, options)
    this.name = 'ObjectStoreError'
    this.failure = failure
  }
}

/** Whether the call has failed in this way. */
export function hasFailed(error: unknown, failure: ObjectFailure): boolean {
  return error instanceof ObjectStoreError && error.failure === failure
}

export function bytesSource(content: Uint8Array): ObjectSource {
  return {
    size: content.length,
    read: async (into, position) => {
      const part = content.subarray(position, position + into.length)
      into.set(part)
      return part.length
    },
  }
}

/** The content of a new object could not be read. The cause is the error of its source. The store has no object then. */
export class ObjectSourceError extends Error {
  override readonly name = 'ObjectSourceError'
}

/** Reads a part of a source, all of it. */
export async function readSource(source: ObjectSource, into: Uint8Array, position: number): Promise<void> {
  const what = `Cannot read ${into.length} bytes at ${position} of ${source.size} that are to be stored`
  const count = await source.read(into, position).catch((error: Error) => {
    throw new ObjectSourceError(`${what}: ${error.message}`, { cause: error })
  })
  if (count !== into.length) throw new ObjectSourceError(`${what}: only ${count} are there`)
}

/** For stores in memory. Rejects with the signal's reason. */
export async function readWhole(source: ObjectSource, signal?: AbortSignal): Promise<Buffer> {
  signal?.throwIfAborted()
  const content = Buffer.alloc(source.size)
  for (let position = 0; position < content.length; position += CHUNK_BYTES) {
    await readSource(source, content.subarray(position, position + CHUNK_BYTES), position)
    signal?.throwIfAborted()
  }
  return content
}

/** Every store takes these names; a directory takes no longer ones. */
const NAME = /^(?!\.{1,2}$)[\w.=-]{1,200}$/
/** S3 allows 1,024 with the prefix of the store. */
const KEY_LENGTH_MAX = 800

export function assertKey(key: string): void {
  const isValid = key.length <= KEY_LENGTH_MAX && key.split('/').every((name) => NAME.test(name))
  assert(isValid, `"${key}" cannot be the key of an object`)
}

export function assertRange({ position, bytesMax }: ObjectRange): void {
  const isValid = Number.isSafeInteger(position) && position >= 0 && Number.isSafeInteger(bytesMax) && bytesMax >= 1
  assert(isValid, `Cannot read ${bytesMax} bytes at ${position} of an object`)
}
