/**
 * The controller is the only writer of topics, partitions, settings and producer ids, and it fences and unfences
 * brokers (ARCHITECTURE.md, decision 7). Each broker of a cluster has a Controller. The elected controller is active,
 * and the others return NOT_CONTROLLER. `controller-election.ts` runs the election, and `reconciler.ts` reacts to
 * brokers that join and leave.
 *
 * Operations run one at a time. Each operation computes a plan from the latest image with a pure function, commits the
 * plan, waits until the image reflects the change, and then responds.
 */

import { aborted, assert, deferred, type LimitUse, type Random } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { WithProbes } from '@ottla/base/probes'
import { type Clock, deletionTime, type Timers, withTimeout } from '@ottla/base/time'
import type { BrokerConfig } from '@ottla/config'
import {
  type ChangeSet,
  type CommitOutcome,
  type MetadataImage,
  type MetadataStore,
  type MetadataWatcher,
  newUuid,
  type SupportedFeature,
  type TokenImage,
  type Uuid,
} from '@ottla/metadata'
import { type Acl, type AclFilter, ProtocolError } from '@ottla/protocol'
import {
  type AlterConfig,
  type AlterQuotas,
  type AlterToken,
  type ControllerClient,
  type CreatedTopic,
  type CreatePartitions,
  type CreateToken,
  type CreateTopic,
  type ElectedPartition,
  type ElectLeaders,
  type FeatureUpdate,
  type MutationOptions,
  notController,
  type Outcome,
  type ProducerIdBlock,
  type QuotaEntityOptions,
  type ScramChange,
  timedOut,
} from '../commands/controller-client.ts'
import { type MutationQuotaEntity, type Paused, type QuotaUsage, withPause } from '../commands/mutation-quota.ts'
import type {
  AlteredPartition,
  AlteredReassignment,
  AlterPartitions,
  AlterReassignments,
  FailedLogs,
  RunningReassignment,
} from '../commands/partition-commands.ts'
import { planCreateAcls, planDeleteAcls } from './acl-plans.ts'
import { planProducerIds } from './broker-plans.ts'
import { planAlterConfig } from './config-plans.ts'
import { ControllerElection } from './controller-election.ts'
import type { DoubtedSessions } from './doubted-sessions.ts'
import { planFailedLogs } from './failed-log-plans.ts'
import { planUpdateFeatures } from './feature-plans.ts'
import { planAlterPartitions } from './isr-plans.ts'
import { IsrRequests } from './isr-requests.ts'
import { type ElectionOutlook, planBalanceLeaders, planElectLeaders, type Recovery } from './leader-election-plans.ts'
import type { LeaderTransfers } from './leader-transfers.ts'
import { planUnregisterBroker } from './liveness-plans.ts'
import { MetadataWriter } from './metadata-writer.ts'
import type { PartitionChangeCounters } from './partition-change-counters.ts'
import { type Plan, pack } from './plan.ts'
import { planAlterQuotas } from './quota-plans.ts'
import { planAlterReassignments, runningReassignments } from './reassignment-plans.ts'
import { Reconciler } from './reconciler.ts'
import type { ReplicaLogQueries } from './replica-log-queries.ts'
import { planScramChange } from './scram-plans.ts'
import { planAlterToken, planCreateToken, planRemoveExpiredTokens, type TokenPlanning } from './token-plans.ts'
import { planDeleteTopics, planRemoveGarbage } from './topic-deletion-plans.ts'
import { type PlanningContext, planCreatePartitions, planCreateTopics } from './topic-plans.ts'
import { electUncleanly } from './unclean-elections.ts'

export interface ControllerOptions extends WithProbes {
  readonly store: MetadataStore
  readonly watcher: MetadataWatcher
  readonly brokerId: number
  /** The feature levels that this process supports. */
  readonly features: readonly SupportedFeature[]
  /** Whether the file system is case-insensitive. Default: false. */
  readonly ignoresCase?: boolean
  /** Charges a client's quota for the partitions of one request. If omitted, there are no quotas. */
  readonly usageOf?: (quotaEntity: MutationQuotaEntity) => QuotaUsage
  /** Returns the broker configuration, including the dynamic settings of the latest image. */
  readonly config: () => BrokerConfig
  /** Queries brokers for the state of their replicas' logs, before an unclean recovery or election. */
  readonly replicaLogs: Pick<ReplicaLogQueries, 'query'>
  /** Prepares planned changes of leader. */
  readonly transfers: Pick<LeaderTransfers, 'prepare'> & Partial<Pick<LeaderTransfers, 'undrained'>>
  readonly random: Random
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
  /** Called if elections cannot continue because the store has failed. */
  readonly onFailure: (error: unknown) => void
}

interface OperationOptions extends MutationOptions {
  /** Whether the operation may take partitions from a working leader. Its planner may then be called twice. */
  readonly transfersLeaders?: boolean
}

const TRANSFERRING: OperationOptions = { validateOnly: false, transfersLeaders: true }
const OPERATIONS_WAITING_MAX = 1000
/** The maximum delay of a timer: 24 days. */
const TIMER_MS_MAX = 2 ** 31 - 1
const CONFLICT: CommitOutcome = { type: 'conflict' }

export class Controller implements ControllerClient, AsyncDisposable {
  readonly #options: ControllerOptions
  readonly #stop = new AbortController()
  readonly #writer: MetadataWriter
  readonly #election: ControllerElection
  readonly #isrRequests: IsrRequests
  /** The reconciler of the current term, or null between terms. */
  #term: Reconciler | null = null
  #elected = deferred<void>()
  #lastOperation: Promise<unknown> = Promise.resolve()
  #operationsWaiting = 0
  #electing: Promise<void> = Promise.resolve()

  constructor(options: ControllerOptions) {
    const stopping = this.#stop.signal
    this.#options = options
    this.#writer = new MetadataWriter({ ...options, stopping })
    this.#election = new ControllerElection({
      ...options,
      stopping,
      catchUp: () => this.#writer.catchUp(),
      serve: (epoch, ended) => this.#serve(epoch, ended),
    })
    this.#isrRequests = new IsrRequests({ timers: options.timers, alter: (requests) => this.#alterIsr(requests) })
  }

  /**
   * Starts participating in controller elections. Called once, when this broker is, or is about to be, reachable by
   * other brokers.
   */
  joinElection(isShuttingDown?: () => boolean, doubted?: DoubtedSessions): void {
    this.#electing = this.#election.run(isShuttingDown, doubted).catch((error) => this.#failed(error))
  }

  /** Lets another broker become the controller. This broker takes part in later elections. */
  resign(): void {
    if (this.#options.watcher.image.controllerId === this.#options.brokerId) this.#election.resign()
  }

  /** See `ControllerElection.setSuspended`. */
  setSuspended(isSuspended: boolean): void {
    this.#election.setSuspended(isSuspended)
  }

  /** The metrics counters for the partition changes made by this controller. */
  get changes(): PartitionChangeCounters {
    return this.#writer.changes
  }

  /** The operations that are queued or in progress. */
  get limit(): LimitUse {
    return { name: 'controller_operations', used: this.#operationsWaiting, max: OPERATIONS_WAITING_MAX }
  }

  get undrainedTransfers(): number {
    return this.#options.transfers.undrained?.value ?? 0
  }

  get isActive(): boolean {
    return this.#term !== null
  }

  /** Empty unless this broker is the controller. */
  electionOutlooks(): ElectionOutlook[] {
    return this.#term?.electionOutlooks() ?? []
  }

  /** Resolves when this broker becomes the controller. */
  elected(): Promise<void> {
    return this.#elected.promise
  }

  createTopics(commands: readonly CreateTopic[], options: MutationOptions): Promise<Outcome<CreatedTopic>[]> {
    return this.#withMutationQuota(options, (bill) =>
      this.#operate(commands, (image) => planCreateTopics(image, commands, this.#planning(bill)), options),
    )
  }

  deleteTopics(ids: readonly Uuid[], options: QuotaEntityOptions = {}): Promise<Outcome<Paused | null>[]> {
    return this.#withMutationQuota(options, (bill) => this.#operate(ids, (image) => planDeleteTopics(image, ids, bill)))
  }

  createPartitions(commands: readonly CreatePartitions[], options: MutationOptions): Promise<Outcome<Paused | null>[]> {
    return this.#withMutationQuota(options, (bill) => {
      const planning = this.#planning(bill)
      const plan = (image: MetadataImage) => planCreatePartitions(image, commands, planning)
      return this.#operate(commands, plan, options)
    })
  }

  alterConfigs(commands: readonly AlterConfig[], options: MutationOptions): Promise<Outcome<null>[]> {
    const { config, random } = this.#options
    const context = () => ({ config: config(), newTierId: () => newUuid(random) })
    return this.#operate(commands, (image) => commands.map((one) => planAlterConfig(image, one, context())), options)
  }

  createAcls(acls: readonly Acl[]): Promise<Outcome<null>[]> {
    return this.#operate(acls, (image) => planCreateAcls(image, acls))
  }

  deleteAcls(filters: readonly AclFilter[]): Promise<Outcome<Acl[][]>> {
    return this.#operateOne((image) => planDeleteAcls(image, filters))
  }

  alterScramUsers(changes: readonly ScramChange[]): Promise<Outcome<null>[]> {
    return this.#operate(changes, (image) => changes.map((change) => planScramChange(image, change)))
  }

  createToken(command: CreateToken): Promise<Outcome<TokenImage>> {
    return this.#operateOne((image) => planCreateToken(image, command, this.#tokenPlanning()))
  }

  alterToken(command: AlterToken): Promise<Outcome<number>> {
    return this.#operateOne((image) => planAlterToken(image, command, this.#tokenPlanning()))
  }

  alterQuotas(alterations: readonly AlterQuotas[], options: MutationOptions): Promise<Outcome<null>[]> {
    return this.#operate(alterations, (image) => planAlterQuotas(image, alterations), options)
  }

  updateFeatures(updates: readonly FeatureUpdate[], options: MutationOptions): Promise<Outcome<null>> {
    const { features } = this.#options
    return this.#operateOne((image) => planUpdateFeatures(image, updates, features), options)
  }

  allocateProducerIds(): Promise<Outcome<ProducerIdBlock>> {
    return this.#operateOne((image) => planProducerIds(image, this.#options.clock.wallMs()))
  }

  /** Commits nothing but the next position of the history, which no backup has yet. */
  advanceHistory(): Promise<Outcome<null>> {
    const empty = { ifRevision: [], puts: [], deletes: [] }
    return this.#operateOne(() => ({ sets: [empty], success: null }))
  }

  electLeaders(elections: ElectLeaders): Promise<Outcome<ElectedPartition[]>> {
    if (elections.election === 'unclean') {
      return this.#electUncleanly(elections.partitions, { recovery: 'unclean', ended: this.#stop.signal })
    }
    const config = this.#options.config
    return this.#operateOne((image) => planElectLeaders(image, elections, { config: config() }), TRANSFERRING)
  }

  alterReassignments(command: AlterReassignments): Promise<Outcome<AlteredReassignment[]>> {
    const config = this.#options.config
    return this.#operateOne((image) => planAlterReassignments(image, command, config()), TRANSFERRING)
  }

  /**
   * This operation is read-only, but it is queued like the others, so that its result reflects all earlier operations.
   */
  listReassignments(requested: ElectLeaders['partitions']): Promise<Outcome<RunningReassignment[]>> {
    return this.#operateOne((image) => ({ sets: [], success: runningReassignments(image, requested) }))
  }

  unregisterBroker(brokerId: number): Promise<Outcome<null>> {
    const config = this.#options.config
    return this.#operateOne((image) => planUnregisterBroker(image, brokerId, config()))
  }

  reportFailedLogs(failed: FailedLogs): Promise<Outcome<null>> {
    const config = this.#options.config
    return this.#operateOne((image) => planFailedLogs(image, failed, config()))
  }

  alterPartitions(request: AlterPartitions): Promise<Outcome<AlteredPartition[]>> {
    return this.#isrRequests.submit(request)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort()
    await this.#electing
    await this.#lastOperation
  }

  #electUncleanly(
    partitions: ElectLeaders['partitions'],
    how: { recovery: Recovery; ended: AbortSignal },
  ): Promise<Outcome<ElectedPartition[]>> {
    return electUncleanly(partitions, {
      ...this.#options,
      ...how,
      image: () => this.#options.watcher.image,
      counters: this.changes,
      operate: (plan) => this.#operateOne(plan),
    })
  }

  #alterIsr(requests: readonly AlterPartitions[]): Promise<Outcome<Outcome<AlteredPartition[]>[]>> {
    const config = this.#options.config
    return this.#operateOne((image) => planAlterPartitions(image, requests, config()), TRANSFERRING)
  }

  /**
   * Runs an operation that is charged to the client's mutation quota. The throttle time is computed after the operation
   * has completed.
   */
  async #withMutationQuota<Success>(
    { quotaEntity }: QuotaEntityOptions,
    operate: (bill: QuotaUsage | undefined) => Promise<Outcome<Success>[]>,
  ): Promise<Outcome<Success>[]> {
    const bill = quotaEntity && this.#options.usageOf?.(quotaEntity)
    const outcomes = await operate(bill)
    return bill === undefined ? outcomes : withPause(outcomes, bill.pauseMs)
  }

  async #operateOne<Success>(
    plan: (image: MetadataImage) => Plan<Success> | ProtocolError,
    options?: OperationOptions,
  ): Promise<Outcome<Success>> {
    const [outcome] = await this.#operate([null], (image) => [plan(image)], options)
    return outcome!
  }

  /**
   * Returns the outcomes in the order of `commands`. `plan` is called when the operation reaches the head of the queue.
   */
  async #operate<Success>(
    commands: readonly unknown[],
    plan: (image: MetadataImage) => (Plan<Success> | ProtocolError)[],
    { validateOnly, transfersLeaders }: OperationOptions = { validateOnly: false },
  ): Promise<Outcome<Success>[]> {
    if (this.#operationsWaiting >= OPERATIONS_WAITING_MAX) return commands.map(timedOut)
    return this.#serialized(async () => {
      if (this.#writer.isStale && !(await this.#writer.catchUpInTime())) return commands.map(timedOut)
      const term = this.#term
      if (term === null) return commands.map(notController)
      // Reconcile first, so that a leaderless partition waits for at most one operation, however many operations are
      // queued.
      if (term.isDue && !(await term.reconcile())) return commands.map(timedOut)
      const { watcher, transfers } = this.#options
      let plans = plan(watcher.image)
      const preparing = transfersLeaders ? transfers.prepare(watcher.image, plans.flatMap(setsOf)) : null
      if (preparing !== null) {
        await preparing
        // A broker may have failed during the wait, and must then not be elected.
        if (term.isDue && !(await term.reconcile())) return commands.map(timedOut)
        plans = plan(watcher.image)
      }
      assert(plans.length === commands.length, 'The planner must return a plan or an error for each command')
      return validateOnly ? plans.map(successOf) : this.#commitPlans(plans, term)
    })
  }

  #serialized<Result>(operation: () => Promise<Result>): Promise<Result> {
    this.#operationsWaiting += 1
    const result = this.#lastOperation.then(operation).finally(() => {
      this.#operationsWaiting -= 1
    })
    // Ignore a failure here, so that the next operation still starts. The caller receives the error through `result`.
    this.#lastOperation = result.catch(() => undefined)
    return result
  }

  /**
   * Commits the plans, but only during the term in which they were computed. If a plan is left unfinished, the next
   * term begins by removing its partial writes.
   */
  async #commitPlans<Success>(
    plans: readonly (Plan<Success> | ProtocolError)[],
    term: Reconciler,
  ): Promise<Outcome<Success>[]> {
    const outcomes = plans.map(successOf)
    const waiting = new Set<number>()
    const commits = pack(plans.map(setsOf))
    for (const { finishes } of commits) for (const i of finishes) waiting.add(i)
    for (const { set, finishes } of commits) {
      const outcome = term.isOver ? CONFLICT : await this.#writer.commit(set, term.epoch)
      if (outcome.type !== 'committed') {
        for (const i of waiting) outcomes[i] = outcome.type === 'unknown' ? timedOut() : notController()
        return outcomes
      }
      for (const i of finishes) waiting.delete(i)
    }
    return outcomes
  }

  async #serve(epoch: number, ended: AbortSignal): Promise<void> {
    const { watcher, logger, probes } = this.#options
    probes?.reach('controller.elected')
    // Orphaned documents must be removed before the first operation, because the writes of a multi-commit operation
    // look orphaned until its last commit.
    for (const set of planRemoveGarbage(watcher.image)) await this.#writer.commit(set, epoch)
    const term = new Reconciler({
      ...this.#options,
      epoch,
      ended,
      writer: this.#writer,
      stopping: this.#stop.signal,
      serialized: (operation) => this.#serialized(operation),
      electUncleanly: (partitions, recovery) => this.#electUncleanly(partitions, { recovery, ended }),
      onFailure: (error) => this.#failed(error),
    })
    this.#term = term
    this.#elected.resolve()
    logger.debug('Elected controller', { event: 'controller.elected', controllerEpoch: epoch })
    const maintenance = [this.#balanceLeaders(ended), this.#removeTokens(ended)].map((work) =>
      work.catch((error) => this.#failed(error)),
    )
    const reconciling = term.run()
    await aborted(ended)
    this.#term = null
    this.#elected = deferred()
    await Promise.all([reconciling, ...maintenance])
    logger.debug('No longer controller', { event: 'controller.resigned', controllerEpoch: epoch })
  }

  /** Periodically elects preferred leaders during the term. A failed election is retried at the next interval. */
  async #balanceLeaders(ended: AbortSignal): Promise<void> {
    const { config } = this.#options
    if (!config().boolean('auto.leader.rebalance.enable')) return
    const intervalMs = config().int('leader.imbalance.check.interval.seconds') * 1000
    const plan = (image: MetadataImage) => ({ sets: planBalanceLeaders(image, config()), success: null })
    await this.#atIntervals(intervalMs, ended, () => this.#operateOne(plan, TRANSFERRING))
  }

  async #removeTokens(ended: AbortSignal): Promise<void> {
    const { config, clock } = this.#options
    const intervalMs = config().int('delegation.token.expiry.check.interval.ms')
    const plan = (image: MetadataImage) => ({
      sets: planRemoveExpiredTokens(image, deletionTime(clock)),
      success: null,
    })
    await this.#atIntervals(intervalMs, ended, () => this.#operateOne(plan))
  }

  async #atIntervals(intervalMs: number, ended: AbortSignal, operate: () => Promise<unknown>): Promise<void> {
    const { timers } = this.#options
    while (!ended.aborted) {
      await withTimeout(() => aborted(ended), { timers, timeoutMs: Math.min(intervalMs, TIMER_MS_MAX) })
      if (ended.aborted) return
      await operate()
    }
  }

  /** Reports a fatal error. Errors during shutdown are ignored, because the shutdown itself causes them. */
  #failed(error: unknown): void {
    if (!this.#stop.signal.aborted) this.#options.onFailure(error)
  }

  #tokenPlanning(): TokenPlanning {
    const { config, clock, random } = this.#options
    return { config: config(), nowMs: clock.wallMs(), newId: () => newUuid(random) }
  }

  #planning(bill?: QuotaUsage): PlanningContext {
    const { config, random, ignoresCase = false } = this.#options
    const planning = {
      config: config(),
      ignoresCase,
      newTopicId: () => newUuid(random),
      random: (below: number) => random.below(below),
    }
    return bill === undefined ? planning : { ...planning, bill }
  }
}

function setsOf(plan: Plan<unknown> | ProtocolError): readonly ChangeSet[] {
  return plan instanceof ProtocolError ? [] : plan.sets
}

function successOf<Success>(plan: Plan<Success> | ProtocolError): Outcome<Success> {
  return plan instanceof ProtocolError ? plan : plan.success
}
