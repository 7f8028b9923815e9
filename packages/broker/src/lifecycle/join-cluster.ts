/**
 * The steps by which a broker joins its cluster. It registers, claims its log directories, opens the logs, and
 * publishes their data generation. Each step depends on the previous step.
 */

import type { Disk } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import { BROKER_KEYS, type BrokerConfig, items, KERBEROS_RULES, publishedDefaults } from '@ottla/config'
import { type BrokerRegistration, endpointOf, newUuid } from '@ottla/metadata'
import { META_PROPERTIES_NAME } from '@ottla/storage'
import type { RegisterBroker } from '../cluster/commands/controller-client.ts'
import { publishedAuditSettings } from '../cluster/controller/audit-topic.ts'
import { INTACT_LOGS_MAX, missingDirectories, outdatedDirectories } from '../cluster/controller/broker-plans.ts'
import { returnedLogs } from '../cluster/controller/displaced-logs.ts'
import { hasCuts } from '../cluster/controller/link-cuts.ts'
import { DataGenerations } from '../cluster/membership/data-generations.ts'
import { OfflineReplicas } from '../cluster/membership/offline-replicas.ts'
import { Registration } from '../cluster/membership/registration.ts'
import { levelToRaiseTo } from '../legacy/metadata-levels.ts'
import { DiskWatch } from '../partition/health/disk-watch.ts'
import { hostedTieredTopic } from '../partition/remote/hosted-tiered-topic.ts'
import { yieldedOf } from '../partition/replication/replication.ts'
import { type LogDirectory, stoppedEpochOf } from '../partition/storage/log-directories.ts'
import { directoryName } from '../partition/storage/partition-directories.ts'
import type { StartOptions } from '../start-options.ts'
import type { Assembly } from './assembly.ts'
import { checkClusterIdFile, logNewCluster, writeClusterIdFile } from './cluster-id-file.ts'
import { checkOwners, externalStoreOf } from './directory-owners.ts'
import { endUse } from './open-storage.ts'

const PRINCIPAL_RULES = 'ssl.principal.mapping.rules'
/** The settings that determine whether an OAuth token is valid, and which principal and groups it maps to. */
const OF_TOKENS = ['expected.audience', 'expected.issuer', 'groups.claim.name', 'sub.claim.name'].map(
  (name) => `sasl.oauthbearer.${name}`,
)

/** Registers the broker. It stays fenced until `Registration.serve` starts its session. */
export async function register(parts: Assembly, { warnsOfNewCluster }: StartOptions): Promise<Registration> {
  const { ports, lifetime, storage, brokerId, partitions, session, watcher, afterClients, config, image } = parts
  const { random, logger } = ports
  const { directories, store } = storage
  const { clusterId } = image()
  const place = { directories, external: externalStoreOf(storage.config), disk: ports.disk }
  checkOwners(directories, { ...place, clusterId, nodeId: brokerId })
  const idFile = storage.config.text('cluster.id.file')
  if (idFile !== null) checkClusterIdFile(idFile, { ...place, clusterId })
  const broker = registrationOf(parts)
  const before = image().brokers.get(brokerId)
  const returned = returnedLogs(image(), broker).length
  const missing = missingDirectories(image(), broker)
  partitions.missing.are(missing)
  const raisedTo = levelToRaiseTo(image(), ports.features)
  // Brokers that start together each propose a cluster id, and one of them wins.
  let proposedId = ''
  const registration = await Registration.register({
    ...ports,
    store,
    watcher,
    broker,
    interBrokerListener: config().interBrokerListenerName,
    sessionMs: config().int('broker.session.timeout.ms'),
    newClusterId: () => {
      proposedId = newUuid(random)
      return proposedId
    },
    session,
    cuts: () => ({
      unreachable: parts.peerWatch.unreachable,
      yielded: yieldedOf(hasCuts(image()) ? partitions.all() : []),
    }),
    // When the session starts, update all partitions, so that a leader that is the only ISR member commits its pending
    // records.
    onSession: () => {
      for (const partition of partitions.all()) partition.update(partition.image)
    },
    onFailure: (error) =>
      lifetime.fail(
        'This broker cannot continue because it has lost its cluster membership. Check whether another broker uses its id',
        error,
      ),
  })
  afterClients.use(registration)
  if (raisedTo !== null)
    logger.info('Raised the level of ottla.metadata. Releases before 0.5.0 can no longer start in this cluster', {
      event: 'metadata-store.level-raised',
      featureLevel: raisedTo,
    })
  parts.listeners.advertise = () =>
    registration.advertise(() => ({ listeners: advertisedListeners(parts), protection: protectionOf(config()) }))
  // The listeners may have changed while the broker was waiting to register.
  void parts.listeners.apply()
  if (lifetime.onShutdownStep) afterClients.defer(() => lifetime.onShutdownStep?.('the broker to leave the cluster'))
  const joined = { ...place, clusterId: image().clusterId }
  if (idFile !== null) writeClusterIdFile(idFile, joined)
  if (joined.clusterId === proposedId && warnsOfNewCluster === true) logNewCluster(joined, logger)
  if (before !== undefined && store.isExternal === true) logNewAddress(before, parts)
  const outdated = outdatedDirectories(image(), broker)
  const stale = directories.filter(({ id }) => outdated.includes(id))
  for (const directory of stale) directory.markStale()
  const paths = stale.map(({ path }) => path)
  const registered = image().brokers.get(brokerId)
  const intactLogs = [...(registered?.intactLogs?.values() ?? [])].reduce((sum, { size }) => sum + size, 0)
  logReturnedData({ missing: [...missing.values()], outdated: paths, intactLogs, returned }, logger)
  if (broker.stoppedEpoch === null && directories.some(({ nodeId }) => nodeId !== null) && image().brokers.size > 1) {
    logger.info(
      'The last shutdown was unclean. The replicas on this broker become eligible for leadership once they have caught up, or once the controller has compared the replica logs',
      {
        event: 'broker.unclean-shutdown-detected',
        mayHaveRebooted: stoppedEpochOf(directories, ports.bootId()) === null,
      },
    )
  }
  return registration
}

/**
 * A clone, or another machine with the same `node.id`, looks like a broker that has moved. Only the operator knows
 * which it is.
 */
function logNewAddress(before: BrokerRegistration, { ports, brokerId, config, image }: Assembly): void {
  const { listeners, interBrokerListenerName: listener } = config()
  const [from, to] = [before, image().brokers.get(brokerId)].map((one) => one && endpointOf(one, listener))
  if (from === undefined || to === undefined) return
  const isPortFixed = listeners.some(({ name, advertisedPort }) => name === listener && advertisedPort !== 0)
  if (from.host === to.host && (from.port === to.port || !isPortFixed)) return
  ports.logger.warn(
    `Broker ${brokerId} last ran at ${from.host}:${from.port}, and now runs at ${to.host}:${to.port}. If you have changed its address, there is nothing to do. ` +
      "Otherwise two machines share this node.id, or a clone has its original's metadata.store: stop the wrong one, and keep its data directory. If a clone has served clients, continue on the clone's directory, because only that has their records",
    { event: 'registration.moved', brokerId },
  )
}

function registrationOf(parts: Assembly): RegisterBroker {
  const { ports, storage, brokerId, incarnation, current, controlsAccess } = parts
  const { directories } = storage
  const { config } = current
  return {
    id: brokerId,
    incarnation,
    rack: config.rack,
    listeners: advertisedListeners(parts),
    directories: directories.map(({ id }) => id),
    generations: new Map(directories.map(({ id, generation }) => [id, generation])),
    isAlone: storage.isAlone,
    hasLog: logsIn(directories, ports.disk),
    stoppedEpoch: stoppedEpochOf(directories),
    features: ports.features,
    controlsAccess,
    protection: protectionOf(config),
    auditedAccess: auditedAccessOf(config),
    defaults: publishedDefaults(config),
    // The boot id identifies the machine. All containers on a machine share its boot id, whereas each virtual machine
    // has its own.
    machine: ports.bootId(),
    cordoned: config.cordonedDirectories,
  }
}

/** Returns the addresses of this process. The listeners must be bound, because a configured port may be 0. */
export function advertisedListeners({ listeners }: Assembly): RegisterBroker['listeners'] {
  return listeners.opened.map(({ name, advertisedHost: host, advertisedPort: port, securityProtocol }) => ({
    name,
    host,
    port,
    securityProtocol,
  }))
}

/** Lists each log directory once, when it is first needed. Throws DiskError. */
function logsIn(directories: readonly LogDirectory[], disk: Disk): NonNullable<RegisterBroker['hasLog']> {
  const listed = new Map<string, ReadonlySet<string>>()
  return (directoryId, partition) => {
    if (!listed.has(directoryId)) {
      const { path } = directories.find(({ id }) => id === directoryId)!
      listed.set(directoryId, new Set(disk.list(path).map(({ name }) => name)))
    }
    return listed.get(directoryId)!.has(directoryName(partition))
  }
}

/** Resolves when every log has been opened or has failed to open. */
export async function openLogs({
  ports,
  lifetime,
  storage,
  brokerId,
  current,
  session,
  partitions,
  cleaner,
  withLogs,
}: Assembly): Promise<void> {
  const { directories, afterLogs } = storage
  const { clusterId } = current.image
  const { epoch: brokerEpoch } = session
  for (const directory of directories) directory.identify({ clusterId, nodeId: brokerId })
  // The switch of sendfile covers these calls too, because all need a child process under a system call filter.
  const usesFfi = current.config.boolean('socket.sendfile.enable')
  const writeback = usesFfi ? afterLogs.use(ports.openWriteback?.()) : undefined
  let areLogsOpen = false
  const isServing = (): boolean => areLogsOpen && !partitions.isClosing
  for (const { path } of usesFfi ? directories : []) {
    const fileSystem = afterLogs.use(ports.openFileSystemSync?.(`${path}/${META_PROPERTIES_NAME}`))
    if (fileSystem) storage.syncs.shareBursts(path, { ...ports, fileSystem, isServing, limits: ports.sharedSyncLimits })
  }
  const isOn = current.config.boolean('log.journal')
  const journal = { ...ports, ...ports.journalLimits, isOn, directories, writeback }
  ports.probes?.reach('broker.opening-logs')
  await Promise.all(directories.map((directory) => directory.openJournal(journal)))
  const run = { bootId: ports.bootId(), brokerEpoch }
  for (const directory of directories) directory.beginUse(run)
  afterLogs.defer(async () => {
    lifetime.onShutdownStep?.('the journals to close')
    const areEmpty = await Promise.all(directories.map((directory) => directory.closeJournal()))
    if (partitions.closedCleanly && !areEmpty.includes(false)) endUse(directories, brokerEpoch, ports.logger)
  })
  current.setReceivers(withLogs)
  // Cleanly closed logs open quickly. Interrupting that would make the next startup an unclean one.
  const areClean = directories.every(({ wasCleanlyStopped }) => wasCleanlyStopped)
  await (areClean ? partitions.opened() : lifetime.step(partitions.opened()))
  areLogsOpen = true
  ports.probes?.reach('broker.logs-opened')
  await partitions.renameStrays()
  partitions.health.keepCheckpoints(current.config.int('log.flush.offset.checkpoint.interval.ms'))
  partitions.keepRetention(current.config)
  partitions.lostFiles.start()
  partitions.reserves.start()
  cleaner.start()
}

/** Starts publishing the data generation number, which lets the cluster detect a later restart with stale data. */
export async function beginGeneration(parts: Assembly): Promise<void> {
  const { ports, lifetime, storage, brokerId, session, watcher, partitions } = parts
  const { store, directories } = storage
  const generations = new DataGenerations({
    ...ports,
    brokerId,
    brokerEpoch: session.epoch,
    store,
    watcher,
    directories,
    missing: () => partitions.missing.awaited,
  })
  await lifetime.step(lifetime.parts.use(generations).begin())
}

/**
 * Lets other brokers take over while a disk of this one is impaired, and list its offline replicas. A standalone broker
 * needs neither.
 */
export function watchDisks(parts: Assembly, registration: Registration): void {
  const { ports, lifetime, storage, partitions, brokerId, image, config, session, lines, controller } = parts
  if (storage.isAlone) return
  const impaired = () => watch.impaired()
  const offlineReplicas = new OfflineReplicas({ ...ports, brokerId, store: storage.store, image, session, impaired })
  const lacksStore = storeCheck(parts)
  const watch: DiskWatch = new DiskWatch({
    ...ports,
    brokerId,
    partitions,
    image,
    config,
    lines,
    metadataWrites: storage.copy?.progress ?? null,
    onState: (state) => {
      registration.setDiskState(state === 'writable' && lacksStore() ? 'impaired' : state)
      controller.setSuspended(state === 'hung')
      void offlineReplicas.publish()
    },
  })
  lifetime.parts.use(watch).start()
}

/** Returns a function that checks whether the broker hosts a tiered topic without a usable object store. */
function storeCheck({ remoteStorage, brokerId, image }: Assembly): () => boolean {
  let known: { topics: unknown; needsStore: boolean } | null = null
  return () => {
    if (remoteStorage?.location.isUnusable === false) return false
    const topics = image().topicsById
    if (known?.topics !== topics) known = { topics, needsStore: hostedTieredTopic(image(), brokerId) !== null }
    return known.needsStore
  }
}

interface ReturnedData {
  /** The paths of the broker's previous log directories that are now missing. */
  readonly missing: readonly string[]
  /** The paths of the log directories with stale data. */
  readonly outdated: readonly string[]
  /** The number of logs in the remaining directories that are still eligible for leader election. */
  readonly intactLogs: number
  /** The number of sole replicas that are back after a start on an older copy. */
  readonly returned: number
}

/** Logs a message that the broker started with missing or stale data, and explains the consequences. */
function logReturnedData({ missing, outdated, intactLogs, returned }: ReturnedData, logger: Logger): void {
  if (missing.length > 0)
    logger.warn(
      'Log directories of this broker are missing or were replaced. Their replicas are re-replicated from other brokers, and partitions without other replicas stay offline until the directories return',
      { event: 'log-directory.missing', missing, intactLogs },
    )
  if (returned > 0)
    logger.info(
      'This broker has its data back after a start on an older copy. Its partitions without other replicas get their leader back, and the others catch up',
      { event: 'log-directory.returned', partitions: returned },
    )
  else if (outdated.length > 0)
    logger.warn(
      "This broker's data is stale, possibly because it was restored from a backup or copied without its hidden files, or because a clone has run in its place. The broker fetches the missing records from other brokers, and leads those partitions only after catching up. If a partition has no leader, restart this broker on the data directory that it or its clone used last, or start another broker that has all its records",
      { event: 'log-directory.stale', directories: outdated, intactLogs },
    )
  if (intactLogs === INTACT_LOGS_MAX)
    logger.warn(
      'Too many intact logs to list in the broker registration. The unlisted logs are treated as lost and must catch up from other replicas. If a partition stays without a leader, see "ottla cluster elect-leaders --unclean"',
      { event: 'registration.intact-logs-exceeded', intactLogs },
    )
}

/**
 * Returns the security settings that a broker publishes to the other brokers, because a broker with different settings
 * may expose data that the other brokers protect. The result contains no secrets, because every broker can read it.
 * List values are sorted.
 */
export function protectionOf(config: BrokerConfig): ReadonlyMap<string, string> {
  const settings = new Map([
    ['authorizer.class.name', config.text('authorizer.class.name') ?? ''],
    ...publishedAuditSettings(config),
  ])
  if (config.hasAuthorizer) {
    settings.set('super.users', config.superUsers.toSorted().join(';'))
    settings.set('allow.everyone.if.no.acl.found', String(config.boolean('allow.everyone.if.no.acl.found')))
  }
  for (const { name, securityProtocol } of config.listeners) {
    const text = (setting: string): string => config.listenerText(name, setting)?.trim() ?? ''
    const parts: string[] = [securityProtocol]
    const hasSasl = securityProtocol.startsWith('SASL')
    const clientAuth = securityProtocol.endsWith('SSL') ? config.clientAuth(name, { hasSasl }) : 'none'
    // Earlier versions do not publish `ssl.client.auth` for SASL listeners.
    if (securityProtocol === 'SSL' || clientAuth !== 'none') parts.push(`ssl.client.auth=${clientAuth}`)
    if (hasSasl) parts.push(...sorted(text('sasl.enabled.mechanisms')))
    settings.set(`listener ${name}`, parts.join(' '))
    const rules = clientAuth === 'none' ? [] : [[PRINCIPAL_RULES, text(PRINCIPAL_RULES)] as const]
    // Earlier versions do not publish these settings.
    for (const [setting, value] of hasSasl ? [...tokenSettings(config, name), ...kerberosRules(config, name)] : rules) {
      if (value !== (BROKER_KEYS.get(setting)!.defaultValue ?? '')) settings.set(`listener ${name} ${setting}`, value)
    }
  }
  return settings
}

/** These are apart from the other security settings, because earlier releases have them, but do not publish them. */
export function auditedAccessOf(config: BrokerConfig): ReadonlyMap<string, string> | null {
  if (!config.boolean('audit.enable')) return null
  const topics = [...new Set(config.list('audit.access.topics'))].sort().join(',')
  return new Map([
    ['audit.access.topics', topics],
    ['audit.access.interval.ms', String(config.int('audit.access.interval.ms'))],
  ])
}

function kerberosRules(config: BrokerConfig, listener: string): (readonly [setting: string, value: string])[] {
  if (!sorted(config.listenerText(listener, 'sasl.enabled.mechanisms')!).includes('GSSAPI')) return []
  return [[KERBEROS_RULES, config.mechanismText({ listener, mechanism: 'GSSAPI' }, KERBEROS_RULES)!.trim()]]
}

function tokenSettings(config: BrokerConfig, listener: string): (readonly [setting: string, value: string])[] {
  if (!sorted(config.listenerText(listener, 'sasl.enabled.mechanisms')!).includes('OAUTHBEARER')) return []
  const textOf = (setting: string) => config.mechanismText({ listener, mechanism: 'oauthbearer' }, setting) ?? ''
  return OF_TOKENS.map((setting) => [setting, sorted(textOf(setting)).join(',')])
}

function sorted(list: string): string[] {
  return items(list).toSorted()
}
