/**
 * Creates each long-lived component of a broker once, and wires the components together. At this point no listener is
 * bound, no log is open, and the broker is not registered. `lifecycle/startup.ts` performs those steps.
 *
 * Some components depend on each other. For example, partitions call the controller, and the controller queries
 * replicas. In such a cycle, the component that is created first receives a function that returns the other. No
 * component calls such a function before all components exist.
 */

import { ByteBudget, randomUuid } from '@ottla/base'
import type { BrokerConfig } from '@ottla/config'
import { type ChangeSet, DeletedTopics, endpointOf, MetadataWatcher, partitionCounter } from '@ottla/metadata'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { DescribeClock } from '@ottla/protocol/apis/10021-describe-clock.ts'
import { PrepareLeaderTransfer } from '@ottla/protocol/apis/10022-prepare-leader-transfer.ts'
import { DescribeRevision } from '@ottla/protocol/apis/10023-describe-revision.ts'
import {
  BatchDecoder,
  IdleLogUnloader,
  OPEN_SEGMENTS_MAX,
  OpenSegments,
  ProducerBudget,
  type TailBudget,
} from '@ottla/storage'
import { ClientActivity } from '../clients/client-activity.ts'
import { EventHistory } from '../clients/event-history.ts'
import { OutOfRangeReports } from '../clients/out-of-range.ts'
import { ClockExchange } from '../cluster/clock/clock-exchange.ts'
import { DeletionClock } from '../cluster/clock/deletion-clock.ts'
import type { ControllerClient } from '../cluster/commands/controller-client.ts'
import { ForwardingClient } from '../cluster/commands/forwarding-client.ts'
import { ProducerIds } from '../cluster/commands/producer-ids.ts'
import { Controller } from '../cluster/controller/controller.ts'
import { LeaderTransfers } from '../cluster/controller/leader-transfers.ts'
import { ReplicaLogQueries } from '../cluster/controller/replica-log-queries.ts'
import { LeasedSession } from '../cluster/membership/broker-session.ts'
import { PeerFailures } from '../cluster/membership/peer-failures.ts'
import { PeerNetwork } from '../cluster/membership/peer-network.ts'
import { PeerWatch } from '../cluster/membership/peer-watch.ts'
import { confirmSession, ImageFreshness } from '../cluster/membership/session-confirmation.ts'
import { SessionRevocation } from '../cluster/membership/session-revocation.ts'
import { confirmSettings } from '../cluster/membership/settings-confirmation.ts'
import { UnresponsiveLeaders } from '../cluster/membership/unresponsive-leaders.ts'
import { GroupCoordinator } from '../coordinator/group/group-coordinator.ts'
import { ShareOffsets } from '../coordinator/group/share/share-offsets.ts'
import { BrokerConnections } from '../coordinator/runtime/broker-connections.ts'
import type { CoordinatorEvent } from '../coordinator/runtime/events.ts'
import { LeaderOffsets } from '../coordinator/runtime/leader-offsets.ts'
import { ShareCoordinator } from '../coordinator/share/share-coordinator.ts'
import { ShareStates } from '../coordinator/share/share-states.ts'
import { Transactions } from '../coordinator/transaction/broker-transactions.ts'
import { ChangeLog } from '../handlers/dispatch/change-log.ts'
import { RequestDispatcher } from '../handlers/dispatch/dispatcher.ts'
import { type LazyParts, lazyParts } from '../handlers/dispatch/lazy-parts.ts'
import { withObserver } from '../handlers/dispatch/observed-responses.ts'
import { servedApis } from '../handlers/dispatch/served.ts'
import { FetchSessions } from '../handlers/fetch-session/fetch-sessions.ts'
import type { BrokerParts } from '../handlers/request/broker-parts.ts'
import type { RequestContext } from '../handlers/request/handler.ts'
import { deadlineOf, respondOnceOpened } from '../handlers/request/usable-topics.ts'
import { publishMissingDefaults } from '../legacy/unpublished-defaults.ts'
import { ConnectionLimits } from '../network/connection-limits.ts'
import type { RangeSending } from '../network/range-sending.ts'
import { BatchInspector } from '../partition/leader/batch-inspector.ts'
import { drainForTransfer } from '../partition/leader/transfer-hold.ts'
import { LogCleaner } from '../partition/maintenance/log-cleaner.ts'
import { ownReplicaLog } from '../partition/own-replica-log.ts'
import { Partitions, type PartitionsOptions } from '../partition/partitions.ts'
import type { ObjectRemoteStorage, ObjectRemoteStorageOptions } from '../partition/remote-storage.ts'
import { ClientQuotas } from '../quotas/client-quotas.ts'
import { MutationQuotas } from '../quotas/mutation-quotas.ts'
import { SessionCapacity } from '../quotas/session-capacity.ts'
import { AclAuthorizer } from '../security/acl-authorizer.ts'
import { type Authorizer, allowAll } from '../security/authorizer.ts'
import { type BrokerPorts, bracketed, type HttpServices } from '../start-options.ts'
import type { BrokerAudit } from './broker-audit.ts'
import { CurrentImage, type ImageReceiver } from './current-image.ts'
import { openSends } from './file-sending.ts'
import { BrokerLinks } from './lazy-links.ts'
import type { BrokerLifetime } from './lifetime.ts'
import type { ListenerChanges, ListenerChangesOptions } from './listener-changes.ts'
import { BrokerListeners } from './listeners.ts'
import {
  clientEntriesMax,
  eventRowsMax,
  guardedProducersMax,
  idleProducerLimits,
  memoryPools,
  rejectedBatchesMax,
} from './memory-pools.ts'
import type { BrokerStorage } from './open-storage.ts'
import { previousReplicas } from './previous-replicas.ts'
import { restartProblemOf } from './restart-problem.ts'
import { readPem, storeFilesOf } from './store-certificates.ts'

/**
 * The fraction of the process's file descriptors that idle segments may keep, unless connections or other files need
 * them.
 */
const OPEN_FILES_SHARE = 1 / 2
/** The fraction of the response memory that is used to cache records from the object store. */
const OBJECTS_SHARE = 1 / 3

type ServedApis = ReturnType<typeof servedApis>

/** The dependencies that any component may need. */
interface CommonParts {
  readonly services: Pick<HttpServices, 'schemaIds' | 'balancerStatus'> | undefined
  /** Replaces the APIs of a broker that is on hold. */
  readonly restrict?: ((served: ServedApis) => ServedApis) | undefined
  readonly ports: BrokerPorts
  /** The clock of `ports` and its exchange with the other brokers, or null if the given clock needs no check. */
  readonly checked: { readonly clock: DeletionClock; readonly exchange: ClockExchange } | null
  readonly lifetime: BrokerLifetime
  readonly storage: BrokerStorage
  readonly current: CurrentImage
  readonly sends: RangeSending
  readonly brokerId: number
  /** The unique id of this broker process in the cluster metadata. */
  readonly incarnation: string
  readonly config: () => CurrentImage['config']
  readonly image: () => CurrentImage['image']
}

/** The request dispatcher, and the memory budgets of requests and responses. */
interface Handling {
  readonly requests: RequestDispatcher
  /** Sends this broker's own commands to the controller. */
  readonly commands: ControllerClient
  readonly producerIds: ProducerIds
  readonly groups: GroupCoordinator
  readonly transactions: Transactions
  readonly shares: ShareCoordinator
  readonly shareStates: ShareStates
  readonly shareOffsets: ShareOffsets
  /** The inter-broker connections used by coordinators and partition leaders. */
  readonly lines: BrokerConnections
  readonly leaders: LeaderOffsets
  readonly links: BrokerLinks
  readonly fetchSessions: FetchSessions
  readonly deletedTopics: DeletedTopics
  readonly clients: ClientActivity
  readonly events: EventHistory
  readonly late: LazyParts
  readonly frames: ByteBudget
  /** Null without `audit.enable`, and while the cluster is on hold. */
  readonly audit: BrokerAudit | null
}

interface Logs {
  readonly partitions: Partitions
  /** The remote storage, or null if tiered storage is disabled. */
  readonly remoteStorage: ObjectRemoteStorage | null
  readonly cleaner: LogCleaner
  readonly tail: TailBudget
  readonly openSegments: OpenSegments
  readonly producerBudget: ProducerBudget
  readonly replyBytes: ByteBudget
}

/** All components of a broker. */
export interface Assembly extends CommonParts, Handling, Logs {
  readonly listeners: BrokerListeners
  readonly limits: ConnectionLimits
  readonly quotas: ClientQuotas
  readonly session: LeasedSession
  readonly watcher: MetadataWatcher
  readonly controller: Controller
  readonly peerFailures: PeerFailures
  readonly peerWatch: PeerWatch
  /** Whether the broker authorizes clients. */
  readonly controlsAccess: boolean
  readonly restartProblem: (asker: { readonly isProbe: boolean }) => string | null
  /**
   * This stack is disposed after all client-facing components and before the controller, so that the broker has a
   * session while it serves requests.
   */
  readonly afterClients: AsyncDisposableStack
  /** The components that receive metadata images from the beginning of startup. */
  readonly withoutLogs: readonly ImageReceiver[]
  /**
   * The components that start to receive metadata images once the log directories are known to belong to this broker.
   */
  readonly withLogs: readonly ImageReceiver[]
}

/**
 * Creates the broker's components. Rejects with StoreUnavailable, StoreBroken, DocumentError or
 * UnsupportedFeatureError.
 */
export async function assemble(
  storage: BrokerStorage,
  { ports: given, lifetime, services, restrict }: Pick<CommonParts, 'ports' | 'lifetime' | 'services' | 'restrict'>,
): Promise<Assembly> {
  const { store } = storage
  const isAudited = storage.config.boolean('audit.enable') && restrict === undefined
  const Audit = isAudited ? (await import('./broker-audit.ts')).BrokerAudit : null
  const { ports, checked } = withCheckedClock(given, {
    storage,
    image: () => image(),
    lines: () => handling.lines,
  })
  // The clock stores its times last, so that a hung disk does not delay the handover of the partitions.
  lifetime.parts.use(checked?.clock)
  const { clock, timers, logger } = ports
  const incarnation = randomUuid(ports.random)
  const current = new CurrentImage({ ...ports, config: storage.config, incarnation })
  const config = () => current.config
  const image = () => current.image
  const { nodeId: brokerId } = storage.config
  const basis: CommonParts = {
    sends: openSends(storage.config, ports),
    ports,
    checked,
    lifetime,
    services,
    restrict,
    storage,
    current,
    brokerId,
    incarnation,
    config,
    image,
  }
  const limits = new ConnectionLimits()
  const quotas = new ClientQuotas({ windows: () => current.config.clientQuotaWindows })
  const acls = AclAuthorizer.for(storage.config, logger)
  const authorizer = acls ?? allowAll
  // Certificates and tokens expire by the machine's clock, which no other broker can move.
  const listeners = new BrokerListeners({ ...basis, ports: given, limits, authorizer, isAlone: storage.isAlone })
  const peerFailures = new PeerFailures({ clock, logger, brokerId, image })
  const network: PeerNetwork = new PeerNetwork({
    ...ports,
    failures: {
      connected: (peer) => peerFailures.connected(peer),
      failed: (peer, error) => {
        peerFailures.failed(peer, error)
        peerWatch.doubt(peer.id)
      },
    },
    image,
    brokerId: () => brokerId,
    tls: (listener) => listeners.peerTlsFor(listener),
    login: (listener) => listeners.credentialsFor(listener),
  })
  basis.lifetime.parts.use(network)
  const peerWatch = lifetime.parts.use(new PeerWatch({ ...ports, brokerId, image, config, network }))
  const onExpired = (): void => {
    ports.probes?.reach('broker.session-expired')
    for (const { leaderRole } of partitions.all()) leaderRole?.sessionExpired()
  }
  const session = new LeasedSession({ clock, timers, onExpired })
  const confirm = (): Promise<boolean> => confirmSession(brokerId, { store, watcher, session })
  const logs: Logs = makeLogs(basis, {
    makeRemoteStorage: await loadRemoteStorage(storage.config, ports),
    isController: () => controller.isActive,
    advanceHistory: () => controller.advanceHistory(),
    commit: (changes) => commitAndApply(changes, { store, watcher }),
    session: { isLive: () => session.isLive, confirm },
    queryLeaders: async (topicPartitions, which) => {
      const byTopic = Map.groupBy(topicPartitions, ({ topicId }) => topicId)
      const requested = new Map(Array.from(byTopic, ([topicId, own]) => [topicId, own.map(({ index }) => index)]))
      const offsetOf = await handling.leaders.of(requested, which)
      return ({ topicId, index }) => {
        const offset = offsetOf(topicId, index)
        return typeof offset === 'number' ? offset : null
      }
    },
    cluster: {
      network,
      session,
      confirm,
      hasAllDefaults: () =>
        publishMissingDefaults({
          image,
          ask: (id, request) => handling.lines.send(id, DescribeConfigs, request),
          commit: (changes) => commitAndApply(changes, { store, watcher }),
        }),
      confirmByPeers: () =>
        confirmSettings(brokerId, { image: image(), ask: (id) => handling.lines.send(id, DescribeRevision, {}) }),
      imageFreshness: new ImageFreshness(confirm, clock),
      controller: {
        alterPartitions: (request) => forwarding.client.alterPartitions(request),
        reportFailedLogs: (failed) => forwarding.client.reportFailedLogs(failed),
      },
      compareClocks: checked?.clock.compareWith.bind(checked.clock),
      onRefused: (id) => void revocation.connectionRefused(id),
      onUnresponsive: (id) => unresponsiveLeaders.report(id),
      onResponsive: (id) => unresponsiveLeaders.withdraw(id),
      peers: peerWatch,
    },
    onOpened: (partition) => {
      handling.groups.opened(partition)
      handling.transactions.coordinator.opened(partition)
      handling.shares.opened(partition)
    },
  })
  const { partitions, remoteStorage } = logs
  const watcher = await lifetime.open(openWatcher(basis))
  // Deletion stops before the watcher, because the rest of a shutdown can take seconds, during which a limit may be
  // raised.
  lifetime.parts.defer(() => partitions.stopDeleting())
  const controller = lifetime.parts.use(
    makeController(basis, { watcher, quotas, network, partitions, lines: () => handling.lines }),
  )
  const revocation = new SessionRevocation({ store, watcher, logger, isStopping: () => lifetime.isStopping })
  const unresponsiveLeaders = new UnresponsiveLeaders({ brokerId, store, watcher, logger, lease: () => session.lease })
  lifetime.parts.use(session)
  const afterClients = lifetime.parts.use(new AsyncDisposableStack())
  const forwarding: ForwardingClient = lifetime.parts.use(
    makeForwarding(basis, { watcher, controller, network, peerWatch }),
  )
  const addressProblem = () => peerFailures.problem() ?? checked?.exchange.problem(checked.clock) ?? null
  const restartProblem: Assembly['restartProblem'] = (asker) =>
    restartProblemOf({ brokerId, image, session, remoteStorage, addressProblem, listeners }, asker)
  const made = { ...logs, listeners, controller, forwarding, network, quotas, authorizer, given, Audit, restartProblem }
  const handling: Handling = makeHandling(basis, { ...made, watcher, peerWatch })
  const { groups, transactions, shares, links } = handling
  // Links to other clusters run only while the broker is serving.
  const linksOfServing: ImageReceiver = {
    publish: (newest) => {
      if (lifetime.isServing) links.publish(newest)
    },
  }
  const aclReceivers: ImageReceiver[] = [
    { publish: (newest) => quotas.publish(newest.quotas) },
    {
      publish: (newest) => {
        if (acls?.publish(newest)) for (const partition of partitions.all()) partition.waiters.wake()
      },
    },
  ]
  return {
    ...basis,
    ...handling,
    ...logs,
    listeners,
    limits,
    quotas,
    session,
    watcher,
    controller,
    peerFailures,
    peerWatch,
    controlsAccess: acls !== null,
    restartProblem,
    afterClients,
    withoutLogs: [listeners, ...aclReceivers],
    withLogs: [
      ...[listeners, partitions, groups, transactions.coordinator, shares],
      ...(remoteStorage === null ? [] : [remoteStorage]),
      ...(handling.audit === null ? [] : [handling.audit.trail]),
      ...[linksOfServing, unresponsiveLeaders, handling.deletedTopics, handling.clients, ...aclReceivers],
    ],
  }
}

function withCheckedClock(
  ports: BrokerPorts,
  { storage, image, lines }: Pick<CommonParts, 'storage' | 'image'> & { lines: () => BrokerConnections },
): Pick<CommonParts, 'ports' | 'checked'> {
  if (ports.clock.mayBeWrong !== true) return { ports, checked: null }
  const { directories, syncs, config } = storage
  const exchange = new ClockExchange({
    ...ports,
    brokerId: config.nodeId,
    listener: config.interBrokerListenerName,
    image,
    ask: async (id) => {
      const response = await lines()
        .send(id, DescribeClock, {})
        .catch(() => null)
      return response?.errorCode === 0 ? response : null
    },
  })
  const clock = new DeletionClock({
    ...ports,
    syncs,
    directories: directories.map(({ path }) => path),
    peers: () => exchange.peers(),
    timeOf: (id) => exchange.timeOf(id),
  })
  return { ports: { ...ports, clock }, checked: { clock, exchange } }
}

function makeLogs(
  { ports, lifetime, storage, sends, brokerId, incarnation, config, image }: CommonParts,
  {
    makeRemoteStorage,
    isController,
    advanceHistory,
    commit,
    session,
    queryLeaders,
    ...links
  }: Pick<PartitionsOptions, 'cluster' | 'onOpened'> &
    Pick<ObjectRemoteStorageOptions, 'isController' | 'advanceHistory' | 'commit' | 'session' | 'queryLeaders'> & {
      readonly makeRemoteStorage: MakeRemoteStorage | null
    },
): Logs {
  const { disk, clock, timers, random, logger, probes } = ports
  const { directories, syncs, isAlone } = storage
  const shares = memoryPools(config(), ports.memoryBytesMax())
  const tail = ports.openTail(shares.newestRecordBytes)
  const filesMax =
    ports.probes?.knob('limit.open-segments') ??
    Math.min(OPEN_SEGMENTS_MAX, Math.ceil(ports.openFilesMax() * OPEN_FILES_SHARE))
  // The cache of object store reads uses part of the response memory.
  const cacheBytesMax = makeRemoteStorage === null ? 0 : Math.floor(shares.replyBytes * OBJECTS_SHARE)
  const replyBytes = new ByteBudget('replies', shares.replyBytes - cacheBytesMax)
  const { descriptors = null } = ports
  const openSegments = new OpenSegments({ filesMax, descriptors, replyBytes, fileSender: sends.files })
  lifetime.parts.use(descriptors?.onScarce(() => openSegments.freeDescriptors()))
  const producerBudget = new ProducerBudget({
    clock,
    timers,
    logger,
    limits: () => idleProducerLimits(config(), ports.memoryBytesMax()),
  })
  const decoder = new BatchDecoder(lifetime.parts.use(ports.openThreads(ports)))
  const partitions: Partitions = lifetime.parts.use(
    new Partitions({
      ...links,
      disk,
      clock,
      timers,
      random,
      logger,
      probes,
      brokerId,
      directories,
      syncs,
      tail,
      openSegments,
      producerBudget,
      guardedProducersMax: guardedProducersMax(ports.memoryBytesMax()),
      rejectedBatchesMax: rejectedBatchesMax(ports.memoryBytesMax()),
      decoder,
      onLogClosed: () => lifetime.onShutdownStep?.('the logs to close'),
      remoteStorage: () => remoteStorage,
      metadataDirectory: isAlone ? storage.metadataDirectory : undefined,
      wasReplica: previousReplicas(storage.previousMetadata, brokerId),
      onGone: (partition) => cleaner.forget(partition),
      onFailure: (error) =>
        lifetime.fail(
          'This broker cannot continue because its log directories have failed. Check the disk, and restart the broker',
          error,
        ),
    }),
  )
  const remoteStorage: ObjectRemoteStorage | null =
    makeRemoteStorage?.({
      brokerId,
      directory: directories[0]!.path,
      openSegments,
      cacheBytesMax,
      config,
      image,
      incarnation,
      isController,
      advanceHistory,
      commit,
      session,
      queryLeaders,
      partitions: () => partitions.all(),
      deleteRecords: (topicId, index, offset) => partitions.deleteRecords(partitions.find(topicId, index)!, offset),
    }) ?? null
  if (remoteStorage !== null) lifetime.parts.use(remoteStorage)
  lifetime.parts.use(new IdleLogUnloader({ timers, openSegments, tail, producerBudget }))
  const threads = lifetime.parts.use(ports.openThreads(ports, { isBackground: true }))
  const mapBytesMax = (): number => memoryPools(config(), ports.memoryBytesMax()).compactionBytes
  const cleaner: LogCleaner = lifetime.parts.use(
    new LogCleaner({ partitions, threads, clock, timers, logger, probes, config, mapBytesMax }),
  )
  return { partitions, remoteStorage, cleaner, tail, replyBytes, openSegments, producerBudget }
}

/** Resolves to whether the changes are committed, and then only once the image has them or the broker is stopping. */
async function commitAndApply(
  changes: ChangeSet,
  { store, watcher }: Pick<BrokerStorage, 'store'> & Pick<Assembly, 'watcher'>,
): Promise<boolean> {
  const outcome = await store.commit(changes)
  if (outcome.type === 'committed') await Promise.allSettled([watcher.reached(outcome.revision)])
  return outcome.type === 'committed'
}

function openWatcher({ ports, lifetime, storage, current }: CommonParts): Promise<MetadataWatcher> {
  return MetadataWatcher.open({
    store: storage.store,
    keeper: storage.copy,
    scheduler: ports.timers.scheduler,
    onImage: (image) => current.publish(image),
    onFailure: (error) =>
      lifetime.fail(
        'This broker cannot continue because it cannot apply the cluster metadata. Restart the broker',
        error,
      ),
  })
}

function makeController(
  { ports, lifetime, storage, brokerId, config, image }: CommonParts,
  {
    watcher,
    quotas,
    network,
    partitions,
    lines,
  }: Pick<Assembly, 'watcher' | 'partitions'> & Peers & { quotas: ClientQuotas; lines: () => BrokerConnections },
): Controller {
  const mutations = new MutationQuotas({ quotas, windows: () => config().mutationQuotaWindows, clock: ports.clock })
  return new Controller({
    ...ports,
    store: storage.store,
    watcher,
    brokerId,
    config,
    ignoresCase: storage.directories.some(({ ignoresCase }) => ignoresCase),
    usageOf: (quotaEntity) => mutations.usageOf(quotaEntity),
    transfers: new LeaderTransfers({
      ...ports,
      drain: async (id, request) =>
        id === brokerId
          ? await drainForTransfer(request, { ...ports, partitions })
          : (await lines().send(id, PrepareLeaderTransfer, request)).isDrained,
    }),
    replicaLogs: new ReplicaLogQueries({
      ...ports,
      brokerId,
      own: (query) => ownReplicaLog(partitions, query),
      image,
      listener: () => config().interBrokerListenerName,
      network,
    }),
    onFailure: (error) =>
      lifetime.fail(
        'This broker cannot continue because the metadata store has failed. Check the store, and restart the broker',
        error,
      ),
  })
}

/** The connections to other brokers. */
interface Peers {
  readonly network: PeerNetwork
}

function makeForwarding(
  { ports, storage, brokerId, config }: CommonParts,
  { watcher, controller, network, peerWatch }: Pick<Assembly, 'watcher' | 'controller' | 'peerWatch'> & Peers,
): ForwardingClient {
  return new ForwardingClient({
    ...ports,
    store: storage.store,
    watcher,
    network,
    brokerId,
    local: controller,
    onDoubt: (id) => peerWatch.doubt(id),
    isController: () => controller.isActive,
    listener: config().interBrokerListenerName,
  })
}

function makeHandling(
  { ports, checked, lifetime, storage, services, restrict, current, brokerId, incarnation, config, image }: CommonParts,
  parts: Logs &
    Pick<Assembly, 'listeners' | 'controller' | 'restartProblem' | 'watcher' | 'peerWatch'> &
    Peers & {
      forwarding: ForwardingClient
      quotas: ClientQuotas
      authorizer: Authorizer
      given: BrokerPorts
      Audit: typeof BrokerAudit | null
    },
): Handling {
  const { partitions, replyBytes, controller: localController, forwarding, network, quotas, authorizer } = parts
  const frames = new ByteBudget('request frames', memoryPools(config(), ports.memoryBytesMax()).requestBytes)
  const clusterPartitions = partitionCounter(image)
  const shareCapacity = new SessionCapacity(clusterPartitions)
  const fetchSessions = new FetchSessions({
    ...ports,
    slotsMax: config().fetchSessionsMax,
    clusterPartitions,
    shareCapacity,
  })
  const deletedTopics = new DeletedTopics()
  const clients = new ClientActivity({
    clock: ports.clock,
    image,
    entriesMax: clientEntriesMax(ports.memoryBytesMax()),
    controlsAccess: authorizer !== allowAll,
    onOutOfRange: (fetch) => outOfRange.report(fetch),
  })
  const events = new EventHistory({ ...ports, rowsMax: eventRowsMax(ports.memoryBytesMax()) })
  const onEvent = (event: CoordinatorEvent): void => events.record(event)
  const connect = (clientId: string): BrokerConnections =>
    new BrokerConnections({
      ...ports,
      network,
      clientId: `broker-${brokerId}-${clientId}`,
      peers: parts.peerWatch,
      addressOf: (id) => {
        const broker = image().brokers.get(id)
        // A broker that is starting has had no session yet.
        const hasEnded = !image().sessions.has(id) && parts.watcher.seenSessions.get(id) === broker?.incarnation
        if (hasEnded || parts.peerWatch.unreachable.includes(id)) return undefined
        const endpoint = broker && endpointOf(broker, config().interBrokerListenerName)
        return endpoint && { ...endpoint, incarnation: broker.incarnation }
      },
    })
  const unaudited = respondOnceOpened(forwarding.client, { ...ports, partitions })
  const identity = { brokerId, incarnation, config, image, store: storage.store }
  const audit =
    parts.Audit &&
    new parts.Audit({ ...ports, ...identity, partitions, controller: unaudited, lines: connect('audit') })
  const controller = audit?.requests.controller(unaudited, null) ?? unaudited
  const controllerAs = (
    context: RequestContext,
    request?: { readonly timeoutMs: number },
    isAutomatic = false,
  ): ControllerClient => {
    const { principal, groups, clientAddress: address, brokerId: sender } = context
    const deadlineMs = deadlineOf(request, ports.clock)
    const client = forwarding.clientFor(sender === null ? { principal, groups, address } : null, deadlineMs)
    const audited = audit?.requests.controller(client, context, isAutomatic) ?? client
    return respondOnceOpened(audited, { ...ports, partitions, deadlineMs })
  }
  const producerIds = new ProducerIds(controller)
  const shared = { ...ports, brokerId, config, image, partitions, controller, producerIds, quotas }
  const links = new BrokerLinks({
    ...ports,
    brokerId,
    partitions,
    isController: () => localController.isActive,
    peers: network,
    serveLoopback: (connection) => parts.listeners.serveLoopback(connection),
    ownAddress: () => {
      const { host, port } = endpointOf(image().brokers.get(brokerId)!, config().interBrokerListenerName)!
      return `${bracketed(host)}:${port}`
    },
  })
  const groups = new GroupCoordinator({
    ...shared,
    onEvent,
    initializeShares: (initialization) => shareOffsets.initialize(initialization),
  })
  const lines = connect('coordinators')
  const transactions = new Transactions({ ...shared, groups, lines, onEvent })
  const outOfRange: OutOfRangeReports = new OutOfRangeReports({
    ...shared,
    clients: clients.table,
    groups,
    lines,
    events,
  })
  const shares = new ShareCoordinator(shared)
  const shareStates = new ShareStates({
    ...shared,
    coordinator: shares,
    lines,
    isLeader: ({ topicId, partition }) => partitions.find(topicId, partition)?.isLeader === true,
  })
  const leaders = new LeaderOffsets({ ...shared, lines })
  const shareOffsets: ShareOffsets = new ShareOffsets({ ...shared, groups, states: shareStates, leaders })
  const newestImage = () => forwarding.caughtUp().then(image)
  const late = lazyParts({ ...shared, persister: shareStates, shareCapacity, lines, newestImage, onEvent })
  partitions.onExpired = (partition, endOffset) => {
    const expiry = { endOffset, rules: partition.rules, leaderEpoch: partition.leaderEpoch }
    void late.shareDelivery.use().then(({ retention }) => retention.expire(partition, expiry))
  }
  lifetime.parts.defer(() => late.shareDelivery.made?.sessions.stop())
  const autoCreations = new ChangeLog(ports)
  const served = servedApis({
    ...shared,
    late,
    checkedClock: checked && {
      report: () => {
        checked.exchange.reached()
        return checked.clock.report()
      },
      trust: () => checked.clock.trust(),
    },
    inspector: lifetime.parts.use(
      new BatchInspector({ ...ports, schemaIds: services?.schemaIds, threads: ports.openThreads(ports) }),
    ),
    replyBytes,
    fetchSessions,
    deletedTopics,
    clients,
    events,
    outOfRange,
    mirrors: () => links.mirrors(),
    verifyLink: (request) => links.verify(request),
    electionOutlooks: () => localController.electionOutlooks(),
    health: lifetime.health,
    restartProblem: () => parts.restartProblem({ isProbe: false }),
    eventLoopBusyMs: ports.eventLoopBusyMs,
    balancerStatus: () => services?.balancerStatus?.() ?? null,
    controllerAs,
    creatorAs: (context) => autoCreations.withAutoCreations(controllerAs(context, undefined, true), context),
    recordFailed: audit?.requests.failedChange,
    groups,
    transactions: transactions.coordinator,
    leaderTransactions: transactions.leader,
    shares,
    shareOffsets,
    newestImage,
    confirmedImage: async () => ((await forwarding.caughtUp()) ? image() : null),
    settingsRevision: () => current.settingsRevision,
    revisionOf: async (id) => {
      const response = await lines.send(id, DescribeRevision, {}).catch(() => null)
      return response?.errorCode === 0 ? response.revision : null
    },
    ...listenerParts({ ...parts, ports: parts.given, config, image, lines, caughtUp: () => forwarding.caughtUp() }),
    // Another broker has recorded the commands that it forwards.
    localControllerAs: (context) =>
      (context.brokerId === null ? audit?.requests.controller(localController, context) : null) ?? localController,
    authorizer,
  })
  const offered = restrict?.(served) ?? served
  const requests = new RequestDispatcher({
    ...shared,
    served: ports.onResponse === undefined ? offered : withObserver(offered, ports.onResponse),
    audit: audit?.requests,
    clients,
    events,
    access: audit?.access,
    clusterPartitions,
    topicName: (id) => image().topicsById.get(id)?.name ?? null,
  })
  const coordinators = { groups, transactions, shares, shareStates, shareOffsets }
  return {
    requests,
    commands: controller,
    producerIds,
    ...coordinators,
    lines,
    leaders,
    links,
    fetchSessions,
    deletedTopics,
    clients,
    events,
    frames,
    late,
    audit,
  }
}

/** What handlers need of the listeners. The code that changes them is loaded with the first change. */
function listenerParts(
  options: ListenerChangesOptions,
): Pick<BrokerParts, 'alterListeners' | 'certificatesOf' | 'ownIdentity'> {
  let changes: ListenerChanges | null = null
  return {
    alterListeners: async (command, request) => {
      const { ListenerChanges: Loaded } = await import('./listener-changes.ts')
      changes ??= new Loaded(options)
      return await changes.alter(command, request)
    },
    certificatesOf: (name) => {
      const settings = options.listeners.tlsOf(name)?.settings
      return settings === undefined ? null : { chain: settings.identity!.chain, trusted: settings.trusted }
    },
    ownIdentity: () => {
      const { listeners, ports, config } = options
      const login = listeners.credentialsFor(config().interBrokerListenerName)
      const { cert, ca } = storeFilesOf(config())
      const read = (path: string | null) => (path === null ? null : readPem(ports.certificateFiles, path)) ?? ''
      return { user: 'username' in login ? login.username : '', storeChain: read(cert), storeTrusted: read(ca) }
    },
  }
}

type MakeRemoteStorage = (
  parts: Omit<ObjectRemoteStorageOptions, 'store' | 'clock' | 'timers' | 'random' | 'disk' | 'logger'>,
) => ObjectRemoteStorage

/**
 * Loads tiered storage only if it is enabled, because most brokers have no object store. Returns null if it is
 * disabled. Rejects with ConfigError.
 */
async function loadRemoteStorage(config: BrokerConfig, ports: BrokerPorts): Promise<MakeRemoteStorage | null> {
  if (!config.hasTieredStorage) return null
  const { ObjectRemoteStorage: Loaded } = await import('../partition/remote-storage.ts')
  const store = await ports.openObjects(config.text('object.store')!)
  return (parts) => new Loaded({ ...ports, ...parts, store })
}
