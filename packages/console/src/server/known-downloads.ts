/**
 * The progress of recent downloads. The browser saves a download without the page's help, so the page learns the
 * progress, and cancels, through a random id that it has given to the download.
 */
import { HttpError } from '@ottla/service'
import type { DownloadProgress } from '../api.ts'

export interface Download {
  readonly progress: { -readonly [Name in keyof DownloadProgress]: DownloadProgress[Name] }
  readonly cancelled: AbortController
}

/** Older downloads are forgotten. They still run to their end. */
const DOWNLOADS_MAX = 1_000

export class KnownDownloads {
  readonly #byId = new Map<string, Download>()

  /** A download without an id is not remembered. Throws HttpError. */
  add(id: string | null): Download {
    const progress = { state: 'running', share: 0, records: 0, leftOut: 0, changedCells: 0 } as const
    const download = { progress, cancelled: new AbortController() }
    if (id === null) return download
    if (!/^[\w-]{16,64}$/.test(id)) throw new HttpError(400, 'The id must have 16 to 64 letters and digits')
    // A browser repeats the request of a download whose connection broke.
    this.#byId.get(id)?.cancelled.signal.throwIfAborted()
    this.#byId.set(id, download)
    if (this.#byId.size > DOWNLOADS_MAX) this.#byId.delete(this.#byId.keys().next().value!)
    return download
  }

  get(id: string): Download {
    const found = this.#byId.get(id)
    if (found === undefined) throw new HttpError(404, 'This console knows no download with that id')
    return found
  }

  cancel(id: string): void {
    const { progress, cancelled } = this.get(id)
    if (progress.state !== 'running') return
    progress.state = 'stopped'
    cancelled.abort(new HttpError(410, 'The download was cancelled'))
  }
}
