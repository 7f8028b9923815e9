/**
 * How a broker becomes a member of its cluster: it registers, takes its log directories into use, opens the logs, and tells the
 * generation of their data. Each step needs the one before it.
 */
import type { Disk } from '@ottla/base/disk/disk.ts'
import type { RegisterBroker } from '../metadata/commands/controller-client.ts'
import { missingDirectories, outdatedDirectories } from '../metadata/controller/broker-plans.ts'
import { knowsJournals } from '../metadata/image/features.ts'
import { newUuid } from '../metadata/image/new-uuid.ts'
import { DataGenerations } from '../metadata/membership/data-generations.ts'
import { Registration } from '../metadata/membership/registration.ts'
import { logReturnedData } from '../metadata/membership/returned-data-log.ts'
import { type LogDirectory, stoppedEpochOf } from '../partition/storage/log-directories.ts'
import { directoryName } from '../partition/storage/partition-directories.ts'
import { protectionOf } from '../security/protection.ts'
import type { Assembly } from './assembly.ts'
import { endUse } from './open-storage.ts'

/** The session begins with `Registration.serve`. Until then the broker is registered and fenced. */
export async function register(parts: Assembly): Promise<Registration> {
  const { ports, life, storage, brokerId, partitions, session, watcher, afterClients, config, image } = parts
  const { random, logger } = ports
  const { directories, store } = storage
  const { clusterId } = image()
  for (const directory of directories) directory.checkOwner({ clusterId, nodeId: brokerId })
  const broker = registrationOf(parts)
  const missing = missingDirectories(image(), broker)
  partitions.missing.are(missing)
  const registration = await Registration.register({
    ...ports,
    store,
    watcher,
    broker,
    interBrokerListener: config().interBrokerListenerName,
    sessionMs: config().int('broker.session.timeout.ms'),
    newClusterId: () => newUuid(random),
    session,
    // Without a session a leader that is alone in sync commits nothing. The update lets it commit those records now.
    onSession: () => {
      for (const partition of partitions.all()) partition.update(partition.image)
    },
    onFailure: (error) =>
      life.fail(
        'This broker cannot go on, as it has lost its place in the cluster: see whether another broker has its id',
        error,
      ),
  })
  afterClients.use(registration)
  const outdated = outdatedDirectories(image(), broker)
  const paths = directories.filter(({ id }) => outdated.includes(id)).map(({ path }) => path)
  const registered = image().brokers.get(brokerId)
  const intactLogs = [...(registered?.intactLogs?.values() ?? [])].reduce((sum, { size }) => sum + size, 0)
  logReturnedData({ missing: [...missing.values()], outdated: paths, intactLogs }, logger)
  if (broker.stoppedEpoch === null && directories.some(({ nodeId }) => nodeId !== null) && image().brokers.size > 1) {
    logger.info('The last shutdown was unclean: replicas lead again after catching up, or after a comparison of logs', {
      mayHaveRebooted: stoppedEpochOf(directories, ports.bootId()) === null,
    })
  }
  return registration
}

function registrationOf(parts: Assembly): RegisterBroker {
  const { ports, storage, brokerId, incarnation, current, listeners, controlsAccess } = parts
  const { directories } = storage
  const { config } = current
  return {
    id: brokerId,
    incarnation,
    rack: config.rack,
    listeners: config.listeners.map((listener, i) => ({
      name: listener.name,
      host: listener.advertisedHost,
      port: listener.advertisedPort || listeners.ports[i]!,
      securityProtocol: listener.securityProtocol,
    })),
    directories: directories.map(({ id }) => id),
    generations: new Map(directories.map(({ id, generation }) => [id, generation])),
    hasLog: logsIn(directories, ports.disk),
    stoppedEpoch: stoppedEpochOf(directories),
    features: ports.features,
    controlsAccess,
    protection: protectionOf(config),
    // All containers on a machine have its boot id, and virtual machines have their own.
    machine: ports.bootId(),
    cordoned: config.cordonedDirectories,
  }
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

/** Resolves when all logs are open, or have failed to. */
export async function openLogs({
  ports,
  life,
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
  // A level that is raised later counts from the next start on.
  current.setDefault('log.journal', `${knowsJournals(current.image.features)}`)
  const journal = { ...ports, ...ports.journalLimits, isOn: current.config.boolean('log.journal'), directories }
  ports.probes?.reach('broker.opening-logs')
  await Promise.all(directories.map((directory) => directory.openJournal(journal)))
  const run = { bootId: ports.bootId(), brokerEpoch }
  for (const directory of directories) directory.beginUse(run)
  afterLogs.defer(async () => {
    const areEmpty = await Promise.all(directories.map((directory) => directory.closeJournal()))
    if (partitions.closedWhole && !areEmpty.includes(false)) endUse(directories, brokerEpoch, ports.logger)
  })
  current.giveTo(withLogs)
  await life.step(partitions.opened())
  ports.probes?.reach('broker.logs-opened')
  await partitions.renameStrays()
  partitions.health.keepCheckpoints(current.config.int('log.flush.offset.checkpoint.interval.ms'))
  partitions.keepRetention(current.config)
  partitions.lostFiles.start()
  cleaner.start()
}

/** From now on the cluster notices if the broker comes back with older data than it has now. */
export async function beginGeneration(parts: Assembly): Promise<void> {
  const { ports, life, storage, brokerId, session, watcher, partitions } = parts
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
  await life.step(life.parts.use(generations).begin())
}
