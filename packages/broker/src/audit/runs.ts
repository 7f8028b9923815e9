/**
 * The run documents in the metadata store, which reveal events that were lost with a process. A broker writes its
 * document before it serves clients, and deletes it once all its events are stored. A document whose broker is gone
 * therefore marks a possible gap.
 */
import type { Clock, Timer, Timers } from '@ottla/base/time'
import {
  type AuditRun,
  auditRunKey,
  type ChangeSet,
  encodeAuditRun,
  type MetadataImage,
  type MetadataStore,
} from '@ottla/metadata'

/**
 * A run without a session is reported after this time. The other brokers revoke the session of a stopping broker as
 * soon as it closes its listeners, which is before it can delete its document.
 */
export const UNRESPONSIVE_MS = 10_000
const COMMIT_RETRY_MS = 500

type Image = Pick<MetadataImage, 'auditRuns' | 'brokers' | 'sessions'>

/** An `unresponsive` run has no session, and may return. An `ended` run has lost its registration, which is final. */
type RunState = 'live' | 'unresponsive' | 'ended'

export interface RunsOptions {
  readonly own: AuditRun
  readonly store: Pick<MetadataStore, 'commit'>
  readonly clock: Clock
  readonly timers: Timers
  /** Stores an event about a run that is not live, and then calls `onStored`. */
  readonly report: (gone: { run: AuditRun; state: Exclude<RunState, 'live'> }, onStored: () => void) => void
}

function stateOf({ brokers, sessions }: Image, { brokerId, incarnation }: AuditRun): RunState {
  if (brokers.get(brokerId)?.incarnation !== incarnation) return 'ended'
  return sessions.get(brokerId)?.incarnation === incarnation ? 'live' : 'unresponsive'
}

export class Runs implements Disposable {
  readonly #options: RunsOptions
  readonly #stop = new AbortController()
  /** The runs that are not live, by id. */
  #absences = new Map<string, { readonly state: RunState; readonly dueMs: number; isReported: boolean }>()
  #nextCheck: Timer | null = null
  #seen: Image | null = null

  constructor(options: RunsOptions) {
    this.#options = options
  }

  /** Resolves once this run's document is durable. */
  async begin(): Promise<void> {
    const { own } = this.#options
    await this.#commit({
      ifRevision: [],
      puts: [{ key: auditRunKey(own.id), value: encodeAuditRun(own) }],
      deletes: [],
    })
  }

  /** Call this only when all events of this run are stored. */
  async end(): Promise<void> {
    await this.#remove(this.#options.own)
  }

  publish({ auditRuns, brokers, sessions }: Image): void {
    const seen = this.#seen
    if (auditRuns === seen?.auditRuns && brokers === seen.brokers && sessions === seen.sessions) return
    this.#seen = { auditRuns, brokers, sessions }
    this.#check()
  }

  [Symbol.dispose](): void {
    this.#stop.abort()
    this.#nextCheck?.cancel()
  }

  /** Reports the runs that are gone, if this is the live run with the lowest broker id. */
  #check(): void {
    if (this.#stop.signal.aborted) return
    const { own, clock, timers, report } = this.#options
    const [image, before, nowMs] = [this.#seen!, this.#absences, clock.monotonicMs()]
    const runs = Array.from(image.auditRuns.values(), (run) => ({ run, state: stateOf(image, run) }))
    const [reporter] = runs.filter(({ state }) => state === 'live').sort((a, b) => a.run.brokerId - b.run.brokerId)
    this.#absences = new Map()
    let nextMs = Number.POSITIVE_INFINITY
    for (const { run, state } of runs) {
      if (state === 'live') continue
      const known = before.get(run.id)
      const dueMs = state === 'ended' ? nowMs : nowMs + UNRESPONSIVE_MS
      const absence = known?.state === state ? known : { state, dueMs, isReported: false }
      this.#absences.set(run.id, absence)
      if (absence.isReported || reporter?.run.id !== own.id) continue
      absence.isReported = absence.dueMs <= nowMs
      // The document outlives the report, so another broker repeats the report if this one fails first.
      if (absence.isReported)
        report({ run, state }, () => void (state === 'ended' && this.#remove(run).catch(() => {})))
      else nextMs = Math.min(nextMs, absence.dueMs)
    }
    this.#nextCheck?.cancel()
    if (Number.isFinite(nextMs)) this.#nextCheck = timers.after(nextMs - nowMs, () => this.#check())
  }

  #remove({ id }: AuditRun): Promise<void> {
    return this.#commit({ ifRevision: [], puts: [], deletes: [auditRunKey(id)] })
  }

  /** The changes are idempotent, so a commit with an unknown outcome is retried. */
  async #commit(changes: ChangeSet): Promise<void> {
    const { store, timers } = this.#options
    while ((await store.commit(changes)).type !== 'committed')
      await timers.sleep(COMMIT_RETRY_MS, { signal: this.#stop.signal })
  }
}
