/**
 * The audit trail of one run of a broker. It decides which events are stored singly and which are counted. README.md
 * has the invariant.
 */
import { assert, type Random, randomUuid, truncatedText } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import { type Clock, type Timer, type Timers, withTimeout } from '@ottla/base/time'
import type { AuditRun, MetadataImage } from '@ottla/metadata'
import { type EventClass, EventQueue, type EventQueueOptions } from './event-queue.ts'
import type { Action, Actor, AuditEvent, Login, Occurrence } from './events.ts'
import { Runs, type RunsOptions } from './runs.ts'
import { Tally } from './tally.ts'

export const INTERVAL_MS = 60_000
/** How long each of the steps of a shutdown waits for the topic or the metadata store. */
export const FLUSH_MS_MAX = 2_000
/** The length of the texts that a client without any permission can choose. */
const TEXT_LENGTH_MAX = 256
/** The subject of a certificate can be longer than other names. */
const PRINCIPAL_LENGTH_MAX = 1024
/** A token can have hundreds of groups, which would multiply the size of every event. */
export const SHOWN_GROUPS_MAX = 20

type TallyName = 'logins' | 'failedLogins' | 'attempts' | 'denials' | 'commits' | 'console'

export interface AuditTrailOptions extends Pick<EventQueueOptions, 'write' | 'bytesMax'>, Pick<RunsOptions, 'store'> {
  readonly brokerId: number
  readonly incarnation: string
  readonly image: () => MetadataImage
  readonly clock: Clock
  readonly timers: Timers
  readonly random: Random
  readonly logger: Logger
}

/** Records what a request has done. It must be called exactly once. */
export type Finish = (actions: Iterable<Action>) => void

export class AuditTrail implements AsyncDisposable {
  readonly queue: EventQueue
  readonly #options: AuditTrailOptions
  readonly #runs: Runs
  /** Each kind has its own limit, so that a flood of one kind does not hide the others. */
  readonly #tallies: Readonly<Record<TallyName, Tally>>
  /** The requests that may have changed something, and have no event yet. */
  #unfinishedCount = 0
  #isStopQueued = false
  #interval: Timer | null = null
  #state: 'starting' | 'started' | 'disposed' = 'starting'

  constructor(options: AuditTrailOptions) {
    const { brokerId, incarnation, image, clock, random } = options
    // The incarnation is a secret of the brokers, so it cannot identify the run in events.
    const run: AuditRun = { id: randomUuid(random), brokerId, incarnation, startedMs: Math.floor(clock.wallMs()) }
    this.#options = options
    this.queue = new EventQueue({ ...options, run, clusterId: () => image().clusterId })
    this.#runs = new Runs({ ...options, own: run, report: (gone, onStored) => this.#reportGone(gone, onStored) })
    this.#tallies = {
      logins: new Tally('logins', run),
      failedLogins: new Tally('failed logins', run),
      attempts: new Tally('denied or failed changes', run),
      denials: new Tally('denied requests', run),
      commits: new Tally('offset commits from outside a group', run),
      console: new Tally('reads and sends in the console', run),
    }
    this.queue.add(this.#event({ kind: 'start' }))
  }

  /** Whether a change that begins now is covered by the invariant. */
  get isRecording(): boolean {
    return this.#state === 'started'
  }

  /** The broker must have a session, and must serve no client before this resolves. It does not wait for the topic. */
  async start(): Promise<void> {
    await this.#runs.begin()
    if (this.#state === 'disposed') return
    this.#state = 'started'
    this.queue.start()
    this.#endIntervalLater()
  }

  publish(image: MetadataImage): void {
    this.#runs.publish(image)
  }

  /**
   * Call this before a change is attempted. `repeatKey` is for requests that an application may send continuously:
   * equal actions with the same key are counted.
   */
  begin(sender: Actor, repeatKey?: string): Finish {
    const actor = copyOf(sender)
    this.#unfinishedCount++
    let isFinished = false
    return (actions) => {
      assert(!isFinished, 'A change may be finished only once')
      for (const action of actions) {
        if (action.status === 'failure') this.failed(actor, action)
        else if (repeatKey === undefined) this.queue.offer(this.#event({ kind: 'action', actor, action }), 'change')
        else this.#count('commits', [repeatKey, ...keyOf(action)], { kind: 'action', actor, action })
      }
      isFinished = true
      this.#unfinishedCount--
    }
  }

  /** Records a read or a write of records. The caller limits how often it reports the same one. */
  accessed(sender: Actor, action: Action): void {
    this.queue.offer(this.#event({ kind: 'action', actor: copyOf(sender), action }), 'access')
  }

  /** Records what a person has done with records in the console. Repetitions are counted. */
  accessedInConsole(actor: Actor, action: Action): void {
    this.#count('console', keyOf(action), { kind: 'action', actor, action })
  }

  /** Records an action that was denied, or has failed without any effect. */
  failed(actor: Actor, { resource: { type, name, data }, route, ...others }: Action): void {
    const resource = {
      type,
      name: truncatedText(name, TEXT_LENGTH_MAX),
      ...(others.activity === 'denied' && data && { data }),
    }
    const action = { ...others, resource, ...(route !== undefined && { route: truncatedText(route, TEXT_LENGTH_MAX) }) }
    this.#count(tallyOf(action), keyOf(action), { kind: 'action', actor, action })
  }

  /** Reports denials like this one as a gap, because one request has caused too many to record each. */
  omitted(sender: Actor, { action, count }: { readonly action: Action; readonly count: number }): void {
    const actor = copyOf(sender)
    this.#tallies[tallyOf(action)].omit({ ...this.#event({ kind: 'action', actor, action }), count }, actor.principal)
  }

  login(actor: Actor, { failure, ...others }: Login): void {
    const login = { ...others, failure: failure && truncatedText(failure, TEXT_LENGTH_MAX) }
    const key = [login.mechanism, login.service]
    this.#count(failure === null ? 'logins' : 'failedLogins', key, { kind: 'login', actor, login })
  }

  /** Stores what is known at the beginning of a shutdown, while the topic still has its leader and its replicas. */
  async announceStop(): Promise<void> {
    this.#endInterval()
    this.#isStopQueued = true
    this.queue.add(this.#event({ kind: 'stop' }), () => (this.#isStopQueued = false))
    await this.#within(this.queue.emptied())
  }

  /** Call this after the last request, and before the broker's session ends. */
  async [Symbol.asyncDispose](): Promise<void> {
    const wasStarted = this.#state === 'started'
    this.#state = 'disposed'
    this.#interval?.cancel()
    using _queue = this.queue
    using runs = this.#runs
    if (!wasStarted) return
    this.#endInterval()
    // The last broker of a cluster may be unable to store its stop. That alone is no gap.
    const isStored = (): boolean => this.queue.length === Number(this.#isStopQueued) && !this.queue.hasUnreportedLoss
    if (!isStored()) await this.#within(this.queue.emptied())
    if (isStored() && this.#unfinishedCount === 0) return await this.#within(runs.end())
    this.#options.logger.error(
      'Stopping with audit events that are not stored. The trail will report the gap. Check the audit topic',
      { event: 'audit.events-abandoned', queued: this.queue.length, unfinished: this.#unfinishedCount },
    )
  }

  #count(tally: TallyName, key: readonly unknown[], what: Extract<Occurrence, { readonly actor: Actor }>): void {
    const actor = copyOf(what.actor)
    const { principal, address, listener } = actor
    const event = this.#event({ ...what, actor })
    // A client can claim any number of names in failed authentications.
    const owner = tally === 'failedLogins' ? address : principal
    const isFirst = this.#tallies[tally].note(event, {
      key: JSON.stringify([principal, address, listener, key]),
      owner,
    })
    if (isFirst) this.queue.offer(event, classOf(tally))
  }

  #endIntervalLater(): void {
    this.#interval = this.#options.timers.after(INTERVAL_MS, () => {
      this.#endInterval()
      this.#endIntervalLater()
    })
  }

  #endInterval(): void {
    for (const [name, tally] of Object.entries(this.#tallies))
      for (const event of tally.drain()) this.queue.offer(event, classOf(name))
  }

  #reportGone(...[{ run, state }, onStored]: Parameters<RunsOptions['report']>): void {
    const cause =
      state === 'ended' ? 'stopped without confirming that it had stored its events' : 'has lost its session'
    const message = `Broker ${run.brokerId} ${cause}. Events after the last one of its run may be missing`
    this.#options.logger.warn(`The audit trail may have a gap: ${message}`, {
      event: 'audit.gap-reported',
      run: run.id,
    })
    const event = this.#event({ kind: 'gap', gap: { code: 'EVENTS_MAY_BE_LOST', message, run } })
    this.queue.add({ ...event, sinceMs: Math.min(run.startedMs, event.timeMs), count: null }, onStored)
  }

  #event(what: Occurrence): AuditEvent {
    return { what, timeMs: Math.floor(this.#options.clock.wallMs()) }
  }

  /** Resolves when the step has ended, or after FLUSH_MS_MAX. */
  async #within(step: Promise<void>): Promise<void> {
    await withTimeout(() => step.catch(() => {}), { timers: this.#options.timers, timeoutMs: FLUSH_MS_MAX })
  }
}

/** Returns a copy of bounded size. A connection's identity changes when it authenticates again. */
function copyOf({ principal, fullName, groups, address, port, clientId, listener }: Actor): Actor {
  const shown = Iterator.from(groups ?? []).take(SHOWN_GROUPS_MAX)
  return {
    principal: truncatedText(principal, PRINCIPAL_LENGTH_MAX),
    ...(fullName !== undefined && { fullName: truncatedText(fullName, TEXT_LENGTH_MAX) }),
    groups: Array.from(shown, (group) => truncatedText(group, TEXT_LENGTH_MAX)),
    address,
    port,
    clientId: truncatedText(clientId, TEXT_LENGTH_MAX),
    listener,
  }
}

function tallyOf({ isRoutine }: Action): TallyName {
  return isRoutine === true ? 'denials' : 'attempts'
}

function classOf(tally: string): EventClass {
  if (tally === 'console') return 'access'
  return tally === 'attempts' ? 'attempt' : 'routine'
}

function keyOf({ service, operation, code, resource, route }: Action): unknown[] {
  return [service, operation, code, resource.type, resource.name, route]
}
