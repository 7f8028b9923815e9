/** Decides which responses continue the history that this process has seen. */
import type { Head, Mark } from './postgres-requests.ts'

export interface Seen {
  readonly mark: Mark
  /** The server of the last accepted response. */
  readonly server: string
}

export function serverOf({ lineage, started }: Pick<Head, 'lineage' | 'started'>): string {
  return `${lineage} ${started}`
}

/**
 * Returns the state after a response, or null if the response must be discarded. The server has verified `sent`, the
 * mark in the request. If another server has advanced the mark meanwhile, the two may have different revisions after
 * `sent`. A generation that has changed during the request is never adopted, so the next request is refused.
 */
export function afterResponse(
  current: Seen | null,
  { sent, response }: { sent: Mark | null; response: Seen },
): Seen | null {
  if (current === null) return response
  if (response.mark.generation !== current.mark.generation) return null
  if (current.server !== response.server && current.mark.token !== sent?.token) return null
  return {
    server: response.server,
    mark: response.mark.revision > current.mark.revision ? response.mark : current.mark,
  }
}
