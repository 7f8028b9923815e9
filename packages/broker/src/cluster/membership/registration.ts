/**
 * Registers this broker, maintains its session key in the metadata store, and performs its controlled shutdown.
 *
 * The broker writes its registration and its session key itself, so it can register while there is no controller. The
 * controller reads both documents. It unfences a broker that has a session, fences a broker that has none, and moves
 * leaderships off a broker that is stopping (liveness-plans.ts).
 *
 * The broker keeps running while the store is unreachable. If its session expires, it writes a new session key when the
 * store is available again. It releases the session itself while its disks hang (partition/health/disk-watch.ts).
 */
import { aborted, type Deferred, deferred } from '@ottla/base'
import { type Logger, taskFields } from '@ottla/base/logging'
import { type Clock, type Timers, withTimeout } from '@ottla/base/time'
import {
  type BrokerRegistration,
  brokerKey,
  type CommitOutcome,
  type CommitRequest,
  encodeBroker,
  encodeSession,
  endpointOf,
  isEligible,
  type Lease,
  type MetadataImage,
  type MetadataStore,
  type MetadataWatcher,
  retryWhileUnavailable,
  type SessionImage,
  type Snapshot,
  type StoreRetryOptions,
  sessionKey,
  type Uuid,
} from '@ottla/metadata'
import { oldBrokersError, runningOldBrokers } from '../../legacy/metadata-levels.ts'
import type { RegisterBroker } from '../commands/controller-client.ts'
import { planAdvertise, planRegisterBroker, planRetirement } from '../controller/broker-plans.ts'
import type { LeasedSession } from './broker-session.ts'
import { planRevocation } from './session-revocation.ts'

/**
 * - `impaired`: a log directory rejects or blocks producers, but the broker still follows the metadata. A broker
 *   without the object store that it needs reports the same state (`lifecycle/join-cluster.ts`).
 * - `hung`: the broker cannot store a change of the metadata, and so would not even learn that it was replaced as a
 *   leader.
 */
export type DiskState = 'writable' | 'impaired' | 'hung'

export interface RegistrationOptions {
  readonly store: MetadataStore
  readonly watcher: MetadataWatcher
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
  readonly diskWatchdog?: { readonly slowPath: string | null } | undefined
  readonly broker: RegisterBroker
  /**
   * The name of the inter-broker listener. Registration fails if another broker advertises the same address on this
   * listener.
   */
  readonly interBrokerListener: string
  /** The value of `broker.session.timeout.ms`. */
  readonly sessionMs: number
  readonly newClusterId: () => Uuid
  /**
   * The session, which is renewed once `serve` has been called. The caller disposes it after disposing the
   * registration.
   */
  readonly session: LeasedSession
  /** What the session key says about cut links. An unchanged state must be listed in the same order. */
  readonly cuts?: () => Pick<SessionImage, 'unreachable' | 'yielded'>
  /** Called each time the broker acquires a session. */
  readonly onSession: () => void
  /**
   * Called if the session can no longer be renewed, because the store has failed or because this process is no longer
   * the registered broker (DuplicateBrokerError, UnregisteredBrokerError).
   */
  readonly onFailure: (error: unknown) => void
}

/**
 * Matches loopback host names. They resolve to a different host on each machine, so a matching loopback address does
 * not prove that one process has replaced another.
 */
const LOCAL_NAMES = /^(localhost$|127\.|::1$)/i

/**
 * Thrown if another process uses this broker's id or address. The message tells the operator how to resolve the
 * conflict.
 */
export class DuplicateBrokerError extends Error {
  override readonly name = 'DuplicateBrokerError'
}

/** Thrown if the broker was unregistered while it had no session. The message tells the operator how to recover. */
export class UnregisteredBrokerError extends Error {
  override readonly name = 'UnregisteredBrokerError'
}

export class Registration implements AsyncDisposable {
  readonly session: LeasedSession
  readonly #options: RegistrationOptions
  readonly #stop = new AbortController()
  #isStopping = false
  #renewing: Promise<void> = Promise.resolve()
  #cannotWrite = false
  /** The update of the session key that is in flight, if any. */
  #updating: Promise<void> | null = null
  /** Resolves when the disks no longer hang. Null while they do not. */
  #suspension: Deferred<void> | null = null
  #onUnregistered: (() => void) | null = null

  private constructor(options: RegistrationOptions, epoch: number) {
    this.#options = options
    this.session = options.session
    this.session.registered(epoch)
    this.#stop.signal.addEventListener('abort', () => this.#suspension?.resolve())
  }

  /**
   * Resolves once this broker's own image contains the registration. Rejects with DuplicateBrokerError or
   * UnsupportedFeatureError.
   */
  static async register(options: RegistrationOptions): Promise<Registration> {
    const { watcher, broker, newClusterId } = options
    await endPredecessor(options)
    for (;;) {
      await untilIdIsFree(options)
      await untilAddressIsFree(options)
      await untilOldBrokersAreGone(options)
      const plan = planRegisterBroker(watcher.image, broker, { newClusterId })
      const outcome = await settled({ ...options, signal: new AbortController().signal }, plan)
      const registered = registrationOf(watcher.image, broker)
      if (registered !== null) {
        const registration = new Registration(options, registered.epoch)
        registration.#endWhenReplaced()
        return registration
      }
      if (outcome.type === 'committed') throw duplicate(broker.id)
    }
  }

  /** Starts and maintains a session. Resolves when the controller has unfenced this broker. */
  async serve(): Promise<void> {
    await this.#writeSessionKey()
    this.#options.onSession()
    this.#renewing = this.#renewSessions()
    const { watcher, broker } = this.#options
    await watcher.until((image) => registrationOf(image, broker)?.fenced === false)
  }

  /**
   * Updates the listeners in the registration, which keeps its epoch. Resolves when this broker's image has them, or at
   * shutdown.
   */
  async advertise(current: () => Pick<RegisterBroker, 'listeners' | 'protection'>): Promise<void> {
    const { watcher, broker } = this.#options
    const { signal } = this.#stop
    while (!signal.aborted) {
      const plan = planAdvertise(watcher.image, { ...broker, ...current() })
      if (plan === null) return
      await settled({ ...this.#options, signal }, plan).catch((error) => {
        if (!signal.aborted) throw error
      })
    }
  }

  /**
   * Publishes the state of the disks, and that of the links. The caller repeats the call every second, which
   * retries a failed update, and releases a lease that was still being granted when the disks began to hang.
   */
  setDiskState(state: DiskState): void {
    this.#cannotWrite = state !== 'writable'
    if (state === 'hung') return this.#suspend()
    this.#suspension?.resolve()
    this.#suspension = null
    this.#updating ??= this.#updateSessionKey().finally(() => {
      this.#updating = null
    })
  }

  /**
   * Ends the session, as if the broker were cut off from the store. That takes no write to a disk, and no current
   * image.
   */
  #suspend(): void {
    const { logger, broker } = this.#options
    if (this.#suspension === null)
      logger.error(
        'This broker has released its session because its disks hang, and its partitions fail over to other brokers. Check the disks; the broker rejoins automatically when they respond',
        { event: 'session.suspended', brokerId: broker.id },
      )
    this.#suspension ??= deferred()
    void this.session.lease?.release()
  }

  /**
   * Makes one attempt to correct the session key. The write is conditional on the key's revision, so it never revives
   * an ended session.
   */
  async #updateSessionKey(): Promise<void> {
    const { store, watcher, broker, logger } = this.#options
    const stored = watcher.image.sessions.get(broker.id)
    if (stored?.incarnation !== broker.incarnation || !this.session.isLive || this.#isStopping) return
    if (encodeSession(stored) === this.#sessionText) return
    try {
      await store.commit(this.#sessionWrite(this.session.lease!, stored.revision))
    } catch (error) {
      // An embedded store may be on the disk that is full.
      logger.debug('Cannot update the session key; retrying', { event: 'session.update-failed', error })
    }
  }

  /**
   * Performs a controlled shutdown. Waits up to `timeoutMs` until other brokers have taken over every partition that
   * another replica can lead. The wait also ends if the session is lost: either the controller fences this broker
   * anyway, or the store is unreachable and nothing can move. Otherwise the session ends only when the registration is
   * disposed.
   */
  async leave(timeoutMs: number): Promise<void> {
    const { watcher, timers, broker } = this.#options
    this.#isStopping = true
    const { lease } = this.session
    if (lease?.isLive() !== true || !hasTransferableLeadership(watcher.image, broker.id)) return
    const move = (): Promise<void> => {
      const moved = this.#untilMoved().catch(() => undefined)
      this.#renewing = Promise.all([this.#renewing, moved]).then(() => undefined)
      return Promise.race([moved, aborted(lease.lost)])
    }
    await withTimeout(move, { timers, timeoutMs })
  }

  async #untilMoved(): Promise<void> {
    const { watcher, broker } = this.#options
    await this.#writeSessionKey()
    await watcher.until((image) => !hasTransferableLeadership(image, broker.id), { signal: this.#stop.signal })
  }

  /**
   * Makes the shutdown unregister this broker, if it has no replicas then. `onUnregistered` is called if that has
   * succeeded.
   */
  unregisterAtShutdown(onUnregistered: () => void): void {
    this.#onUnregistered = onUnregistered
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort()
    // Wait for the renewal to finish, because a write in flight could recreate the session key after it has been
    // removed.
    await this.#renewing
    if (this.#isStopping && this.session.lease?.isLive() === true && !(await this.#unregister()))
      await this.#fenceItself()
    await this.session.lease?.release()
  }

  /** Returns whether this broker has unregistered itself. */
  async #unregister(): Promise<boolean> {
    const { store, watcher, broker } = this.#options
    const removal = this.#onUnregistered && planRetirement(watcher.image, broker)
    if (removal === null || (await store.commit(removal)).type !== 'committed') return false
    this.#onUnregistered!()
    return true
  }

  /**
   * Fences this broker directly, which saves the controller a commit. If this commit fails, the controller fences the
   * broker when its session ends.
   */
  async #fenceItself(): Promise<void> {
    const { store, watcher, broker } = this.#options
    const registered = registrationOf(watcher.image, broker)
    const session = watcher.image.sessions.get(broker.id)
    if (registered === null || registered.fenced || session?.incarnation !== broker.incarnation) return
    await store.commit({
      ifRevision: [
        { key: brokerKey(broker.id), revision: registered.revision },
        { key: sessionKey(broker.id), revision: session.revision },
      ],
      puts: [{ key: brokerKey(broker.id), value: encodeBroker({ ...registered, fenced: true }) }],
      deletes: [sessionKey(broker.id)],
    })
  }

  /**
   * Stops the broker with an error when its registration is removed or replaced. The controller never unfences an
   * unregistered broker. If the registration was replaced, a session key from this process would make the controller
   * fence the new process.
   */
  #endWhenReplaced(): void {
    const { watcher, broker, onFailure } = this.#options
    const isGone = (image: MetadataImage): boolean => registrationOf(image, broker) === null
    const end = ({ brokers }: MetadataImage): void => {
      if (this.#stop.signal.aborted) return
      this.#stop.abort()
      onFailure(brokers.has(broker.id) ? duplicate(broker.id) : unregistered(broker.id))
    }
    watcher.until(isGone, { signal: this.#stop.signal }).then(end, () => undefined)
  }

  #logEnded(): void {
    const { logger, broker, diskWatchdog } = this.#options
    // Other brokers revoke the session of a broker whose listeners have closed.
    if (this.#isStopping)
      return logger.info('The session of this broker ended during its shutdown. No action is needed', {
        event: 'session.ended-at-shutdown',
        brokerId: broker.id,
      })
    const path = diskWatchdog?.slowPath ?? null
    const cause = this.session.lease!.isLive()
      ? 'Another broker has revoked it. If this recurs, check that the other brokers can reach its advertised.listeners'
      : 'It could not renew it in time. If this recurs, check the metadata store, and the network between them'
    const advice = path === null ? cause : `The disk of "${path}" had blocked it`
    logger.warn(
      `This broker lost its session. Other live brokers take over its partitions, and it rejoins automatically. ${advice}`,
      { event: 'session.ended', brokerId: broker.id },
    )
  }

  /** Starts a new session whenever the current session ends. The controller then unfences this broker again. */
  async #renewSessions(): Promise<void> {
    try {
      while (!this.#stop.signal.aborted) {
        const round = new AbortController()
        await aborted(AbortSignal.any([this.session.lease!.lost, this.#stop.signal, this.#revoked(round.signal)]))
        round.abort()
        if (this.#stop.signal.aborted) return
        this.session.ended()
        if (this.#suspension === null) this.#logEnded()
        await this.#writeSessionKey()
        if (this.session.isLive) this.#options.onSession()
      }
    } catch (error) {
      if (!this.#stop.signal.aborted) this.#options.onFailure(error)
    }
  }

  /**
   * Returns a signal that aborts when another broker revokes the session, which removes the session key while its lease
   * is still live.
   */
  #revoked(signal: AbortSignal): AbortSignal {
    const revoked = new AbortController()
    const { watcher, broker } = this.#options
    watcher
      .until((image) => !image.sessions.has(broker.id), { signal })
      .then(
        () => revoked.abort(),
        () => undefined,
      )
    return revoked.signal
  }

  /**
   * Writes the session key, and attaches it to the current lease, or to a new lease if the current lease has expired.
   */
  async #writeSessionKey(): Promise<void> {
    const { watcher, broker } = this.#options
    while (!this.#stop.signal.aborted) {
      if (this.#suspension !== null) {
        await this.#suspension.promise
        continue
      }
      const lease = await this.#liveLease()
      await untilIdIsFree(this.#options)
      const before = watcher.image.sessions.get(broker.id)
      const request = this.#sessionWrite(lease, before?.revision ?? 0)
      const outcome = await settled({ ...this.#options, signal: this.#stop.signal }, request)
      if (outcome.type === 'committed') return this.session.shown()
    }
  }

  #sessionWrite(lease: Lease, revision: number): CommitRequest {
    const key = sessionKey(this.#options.broker.id)
    return { ifRevision: [{ key, revision }], puts: [{ key, value: this.#sessionText }], deletes: [], lease }
  }

  get #sessionText(): string {
    const { broker, cuts } = this.#options
    return encodeSession({
      incarnation: broker.incarnation,
      stopping: this.#isStopping,
      cannotWrite: this.#cannotWrite,
      ...cuts?.(),
    })
  }

  async #liveLease(): Promise<Lease> {
    const held = this.session.lease
    if (held?.isLive() === true) return held
    const { store, sessionMs, logger } = this.#options
    const { signal } = this.#stop
    // The outage of the store is reported from here, because it matters once a broker cannot get a session.
    const logFields = taskFields('metadata-store')
    let attempts = 0
    const request = (): Promise<Lease> => {
      attempts++
      return store.lease(sessionMs, { signal })
    }
    const lease = await retryWhileUnavailable(request, { ...this.#options, signal, logFields })
    if (attempts > 1)
      logger.info('The metadata store is reachable again', { event: 'metadata-store.reachable', ...logFields })
    this.session.renew(lease)
    return lease
  }
}

/**
 * Commits the changes and waits until the metadata image has caught up, even if the outcome of the commit is unknown.
 */
export async function settled(
  options: Pick<RegistrationOptions, 'store' | 'watcher'> & StoreRetryOptions,
  request: CommitRequest,
): Promise<CommitOutcome> {
  const { store, watcher, signal } = options
  const outcome = await store.commit(request)
  const newest = (): Promise<Snapshot> => store.read('brokers/', { signal })
  const { revision } = outcome.type === 'committed' ? outcome : await retryWhileUnavailable(newest, options)
  await watcher.reached(revision, { signal })
  return outcome
}

/**
 * Revokes the session of this broker's previous process if that process was killed. Otherwise the cluster would have to
 * wait until the session expires. The previous process is known to have exited, because this process holds the locks of
 * the same log directories and has the same address.
 */
async function endPredecessor(options: RegistrationOptions): Promise<void> {
  const { watcher, broker, logger } = options
  const { image } = watcher
  const session = image.sessions.get(broker.id)
  if (session === undefined || !isSuccessor(image.brokers.get(broker.id), options)) return
  logger.info('The previous process of this broker did not shut down cleanly; revoking its session', {
    event: 'session.predecessor-revoked',
    brokerId: broker.id,
  })
  await settled(
    { ...options, signal: new AbortController().signal },
    planRevocation(image, broker.id, session.revision),
  )
}

function isSuccessor(
  before: BrokerRegistration | undefined,
  { broker, interBrokerListener }: RegistrationOptions,
): boolean {
  if (before === undefined || before.directories.length === 0) return false
  const own = broker.listeners.find(({ name }) => name === interBrokerListener)
  const its = endpointOf(before, interBrokerListener)
  if (own === undefined || LOCAL_NAMES.test(own.host)) return false
  const hasItsAddress = own.host === its?.host && own.port === its.port
  return hasItsAddress && before.directories.every((id) => broker.directories.includes(id))
}

async function untilIdIsFree(options: RegistrationOptions): Promise<void> {
  const { watcher, broker, logger } = options
  const isFree = (image: MetadataImage): boolean => {
    const session = image.sessions.get(broker.id)
    return session === undefined || session.incarnation === broker.incarnation
  }
  if (isFree(watcher.image)) return
  logger.info('Another process still holds the session for this broker id; waiting for the session to end', {
    event: 'registration.id-in-use',
    brokerId: broker.id,
  })
  await untilSessionEnds(options, isFree, () => duplicate(broker.id))
}

/** The sessions of brokers that were killed for the upgrade end by themselves. */
async function untilOldBrokersAreGone(options: RegistrationOptions): Promise<void> {
  const running = (): number[] => runningOldBrokers(options.watcher.image, options.broker.features)
  if (running().length === 0) return
  await untilSessionEnds(
    options,
    () => running().length === 0,
    () => oldBrokersError(running()),
  )
}

/**
 * Waits until no other live broker advertises this broker's address. If two brokers advertise the same address, clients
 * and brokers reach only one of them. This happens if brokers on several machines advertise `localhost`.
 */
async function untilAddressIsFree(options: RegistrationOptions): Promise<void> {
  const { watcher, logger } = options
  const holder = holderOfAddress(watcher.image, options)
  if (holder === null) return
  logger.info('Another broker advertises the same address; waiting for its session to end', {
    event: 'registration.address-in-use',
    brokerId: holder.id,
  })
  const isFree = (image: MetadataImage): boolean => holderOfAddress(image, options) === null
  await untilSessionEnds(options, isFree, () => {
    const { id, host, port } = holder
    return new DuplicateBrokerError(
      `Cannot advertise ${host}:${port}: broker ${id} already advertises this address. Set advertised.listeners to an address of this machine.`,
    )
  })
}

function holderOfAddress(
  image: MetadataImage,
  { broker, interBrokerListener }: RegistrationOptions,
): { readonly id: number; readonly host: string; readonly port: number } | null {
  const own = broker.listeners.find(({ name }) => name === interBrokerListener)
  for (const other of image.brokers.values()) {
    if (other.id === broker.id || !image.sessions.has(other.id)) continue
    const reached = endpointOf(other, interBrokerListener)
    if (reached !== undefined && reached.host === own?.host && reached.port === own.port) {
      return { id: other.id, host: reached.host, port: reached.port }
    }
  }
  return null
}

/**
 * Rejects with the given error after two session timeouts, because the session of a dead process would have expired by
 * then.
 */
async function untilSessionEnds(
  { watcher, timers, sessionMs }: RegistrationOptions,
  isFree: (image: MetadataImage) => boolean,
  timeoutError: () => Error,
): Promise<void> {
  const onTimeout = (): never => {
    throw timeoutError()
  }
  await withTimeout(() => watcher.until(isFree), { timers, timeoutMs: sessionMs * 2, onTimeout })
}

function registrationOf(image: MetadataImage, broker: RegisterBroker): BrokerRegistration | null {
  const found = image.brokers.get(broker.id)
  return found?.incarnation === broker.incarnation ? found : null
}

/** Whether the broker leads a partition that another broker could lead. */
function hasTransferableLeadership(image: MetadataImage, brokerId: number): boolean {
  for (const topic of image.topicsById.values()) {
    for (const { leader, isr } of topic.partitions) {
      if (leader === brokerId && isr.some((id) => id !== brokerId && isEligible(image, id))) return true
    }
  }
  return false
}

function duplicate(id: number): DuplicateBrokerError {
  return new DuplicateBrokerError(
    `Cannot register as broker ${id}: another process is using this id. Stop that process first, or set a different node.id.`,
  )
}

function unregistered(id: number): UnregisteredBrokerError {
  return new UnregisteredBrokerError(
    `Cannot continue: broker ${id} was unregistered after it lost its session. Restart it to rejoin the cluster.`,
  )
}
