/**
 * Decides which of the hosts in the URL is the primary. A lineage is `SYSTEM/TIMELINE`, or null if the server does not
 * reveal it.
 */

export interface Candidate {
  readonly lineage: string | null
  /** When the server process started. Two hosts with the same value lead to one server, as two poolers do. */
  readonly started: string
}

export type PrimaryChoice<Host> =
  | { readonly type: 'chosen'; readonly primary: Host; readonly former: readonly Host[] }
  | { readonly type: 'none' }
  | { readonly type: 'several' }

/** `writable` are the hosts that accept writes, in the order of preference. Each promotion starts a higher timeline. */
export function choosePrimary<Host extends Candidate>(writable: readonly Host[]): PrimaryChoice<Host> {
  const former = writable.filter((host) => writable.some(({ lineage }) => supersedes(lineage, host.lineage)))
  const [primary, ...others] = writable.filter((host) => !former.includes(host))
  if (primary === undefined) return { type: 'none' }
  return others.every(({ started }) => started === primary.started)
    ? { type: 'chosen', primary, former }
    : { type: 'several' }
}

/**
 * Returns the lineage to remember after a server has shown `found`. A restored dump or an upgrade has another system,
 * and starts again.
 */
export function newestLineage(known: string | null, found: string | null): string | null {
  return found === null || supersedes(known, found) ? known : found
}

function supersedes(newer: string | null, older: string | null): boolean {
  if (newer === null || older === null) return false
  const [left, right] = [partsOf(newer), partsOf(older)]
  return left.system === right.system && left.timeline > right.timeline
}

function partsOf(lineage: string): { readonly system: string; readonly timeline: number } {
  const [system, timeline] = lineage.split('/')
  return { system: system!, timeline: Number(timeline) }
}
