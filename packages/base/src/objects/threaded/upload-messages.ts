/** The messages between threaded-uploads.ts and its thread (serve-uploads.ts). */

export interface UploadStart {
  readonly kind: 'start'
  readonly id: number
  readonly key: string
  /**
   * The object has the first `fileBytes` of this file, and then `rest`. The descriptor stays open until the thread has
   * responded.
   */
  readonly descriptor: number
  readonly fileBytes: number
  readonly rest: Uint8Array
}

export type UploadRequest = UploadStart | { readonly kind: 'abort'; readonly id: number }

export type UploadOutcome = { readonly version: string } | { readonly problem: string }

export interface UploadResponse {
  readonly id: number
  readonly outcome: UploadOutcome
}
