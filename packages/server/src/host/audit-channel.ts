/**
 * Both ends of the channel between a service's thread and the audit trail of the broker in its process. The host knows
 * each change before the thread attempts it, so a thread that dies in between leaves an event with an unknown outcome.
 */
import { type Deferred, deferred } from '@ottla/base'
import type { ServiceTrail } from '@ottla/broker/options'
import {
  type AuditedAccess,
  type AuditedCaller,
  type AuditedChange,
  type AuditedRejection,
  type AuditPort,
  type ChangeResult,
  HttpError,
} from '@ottla/service/host'

export type AuditFromThread = { readonly kind: 'audit' } & (
  | {
      readonly step: 'begin'
      readonly id: number
      readonly caller: AuditedCaller
      readonly changes: readonly AuditedChange[]
    }
  | { readonly step: 'end'; readonly id: number; readonly result: ChangeResult }
  | { readonly step: 'accessed'; readonly caller: AuditedCaller; readonly access: AuditedAccess }
  | { readonly step: 'rejected'; readonly rejection: AuditedRejection }
)

/** The host's response to `begin`. */
export interface AuditToThread {
  readonly kind: 'audit'
  readonly id: number
  readonly isRecorded: boolean
}

/** The thread's end. */
export class AuditSender implements AuditPort {
  readonly #post: (message: AuditFromThread) => void
  readonly #beginning = new Map<number, Deferred<boolean>>()
  #lastId = 0

  constructor(post: (message: AuditFromThread) => void) {
    this.#post = post
  }

  async begin(caller: AuditedCaller, changes: readonly AuditedChange[]): ReturnType<AuditPort['begin']> {
    const id = ++this.#lastId
    const recorded = deferred<boolean>()
    this.#beginning.set(id, recorded)
    this.#post({ kind: 'audit', step: 'begin', id, caller, changes })
    if (await recorded.promise) return (result) => this.#post({ kind: 'audit', step: 'end', id, result })
    const advice = "send the request to a running broker's listener"
    throw new HttpError(
      503,
      `Cannot record this change in the audit trail, because no broker serves this address: ${advice}`,
    )
  }

  accessed(caller: AuditedCaller, access: AuditedAccess): void {
    this.#post({ kind: 'audit', step: 'accessed', caller, access })
  }

  rejected(rejection: AuditedRejection): void {
    this.#post({ kind: 'audit', step: 'rejected', rejection })
  }

  receive({ id, isRecorded }: AuditToThread): void {
    this.#beginning.get(id)?.resolve(isRecorded)
    this.#beginning.delete(id)
  }
}

export interface AuditReceiverOptions {
  readonly service: string
  /** Returns null if no broker serves in this process. */
  readonly trail: () => ServiceTrail | null
}

/** The host's end, for one run of the thread. */
export class AuditReceiver implements Disposable {
  readonly #options: AuditReceiverOptions
  /** Each function ends a change. Without a result, its outcome is unknown. */
  readonly #unfinished = new Map<number, (result?: ChangeResult) => void>()
  #isDisposed = false

  constructor(options: AuditReceiverOptions) {
    this.#options = options
  }

  /** Returns the response, if the message has one. */
  receive(message: AuditFromThread): AuditToThread | null {
    if (message.step === 'begin') return { kind: 'audit', id: message.id, isRecorded: this.#begin(message) }
    if (message.step === 'rejected') recordRejection(message.rejection, this.#options)
    else if (message.step === 'accessed') {
      const { service, trail } = this.#options
      trail()?.accessedInConsole(actorOf(message.caller), { ...message.access, service })
    } else {
      this.#unfinished.get(message.id)?.(message.result)
      this.#unfinished.delete(message.id)
    }
    return null
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true
    for (const end of this.#unfinished.values()) end()
    this.#unfinished.clear()
  }

  #begin({ id, caller, changes: announced }: AuditFromThread & { step: 'begin' }): boolean {
    const { service } = this.#options
    const trail = this.#options.trail()
    if (trail?.isRecording !== true || this.#isDisposed) return false
    const finish = trail.begin(actorOf(caller))
    this.#unfinished.set(id, ({ changes, ...outcome } = { changes: announced, status: 'unknown' }) =>
      finish(changes.map((change) => ({ ...change, ...outcome, service }))),
    )
    return true
  }
}

export function recordRejection(
  { caller, status, method, path, topic, permission }: AuditedRejection,
  { service, trail }: AuditReceiverOptions,
): void {
  const actor = actorOf(caller)
  if (status === 401) trail()?.login(actor, { mechanism: 'HTTP', service, failure: 'the credentials were rejected' })
  else {
    const denied =
      topic === undefined
        ? { resource: { type: 'route', name: path } }
        : { resource: { type: 'topic', name: topic, ...(permission && { data: { permission } }) }, route: path }
    const isRoutine = method === 'GET' || method === 'HEAD' || service === 'gateway'
    const denial = { activity: 'denied', status: 'failure', code: '403', isRoutine } as const
    trail()?.failed(actor, { ...denial, service, operation: method, ...denied })
  }
}

function actorOf({ user, fullName, groups, address, listener }: AuditedCaller): Parameters<ServiceTrail['begin']>[0] {
  return { principal: `User:${user ?? 'ANONYMOUS'}`, fullName, groups, address, port: 0, clientId: '', listener }
}
