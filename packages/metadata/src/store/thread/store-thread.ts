/**
 * The thread that owns the metadata store's SQLite file. SQLite blocks on the disk in each commit, so it must not run
 * on a broker's event loop. The client side is threaded-store.ts.
 */
import { NodeDisk } from '@ottla/base/disk'
import { serveBackgroundThread } from '@ottla/base/threads'
import { systemTimers } from '@ottla/base/time'
import { openSqliteStore, type SqliteStore } from '../sqlite-store.ts'
import type { StoreReply, StoreRequest } from './store-calls.ts'
import { StoreServer } from './store-server.ts'

/** The first message that the thread receives. */
export interface OpenStoreFile {
  readonly path: string
  readonly historyRevisionsMax: number | undefined
}

export type ToStoreThread = OpenStoreFile | StoreRequest | 'close'

/**
 * The thread first sends `opened`, or an error if it cannot open the file. It then responds to requests, and finally
 * sends `closed`.
 */
export type FromStoreThread = StoreReply | 'opened' | 'closed' | { readonly cannotOpen: string }

serveBackgroundThread((host) => {
  const send = (message: FromStoreThread): void => host.post(message)
  host.onMessage = (message) => {
    try {
      const store = openSqliteStore({ ...(message as OpenStoreFile), disk: new NodeDisk() })
      host.onMessage = serve(store, send)
      send('opened')
    } catch (error) {
      send({ cannotOpen: (error as Error).message })
    }
  }
})

function serve(store: SqliteStore, send: (message: FromStoreThread) => void): (message: unknown) => void {
  const server = new StoreServer({ store, timers: systemTimers, reply: send })
  const close = async (): Promise<void> => {
    await server[Symbol.asyncDispose]()
    await store[Symbol.asyncDispose]()
    send('closed')
  }
  return (message) => {
    if (message === 'close') void close()
    else server.handle(message as StoreRequest)
  }
}
