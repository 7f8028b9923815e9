/**
 * The entry point of each broker process under `ottla start --brokers 3`. It reaches the metadata store through the
 * supervisor (supervisor.ts), and never outlives the supervisor. On SIGTERM it shuts down cleanly, and is restarted if
 * the other brokers keep running.
 */
// biome-ignore-all lint/style/noRestrictedGlobals: A program handles its arguments, signals and exit code.
import { deferred } from '@ottla/base'
import { isDebugged, parentChannel } from '@ottla/base/child-processes'
import { NodeDisk } from '@ottla/base/disk'
import { NodeLogger } from '@ottla/base/logging'
import {
  DiskWatchdog,
  ExitDeadline,
  endProcess,
  manageHeapGrowth,
  memoryBytesMax,
  onTerminationSignal,
  schedulerStats,
} from '@ottla/base/process'
import { systemClock, systemTimers } from '@ottla/base/time'
import { Broker } from '@ottla/broker'
import { spareHeapBytes } from '@ottla/broker/memory-pools'
import type { HeldBroker, Retirement, StartOptions } from '@ottla/broker/options'
import { SharedStore } from '@ottla/metadata/shared'
import { ServiceHost } from '../host/service-host.ts'
import { SERVICES } from '../services.ts'
import { servingBrokers } from '../serving-brokers.ts'
import { type Explanation, explained } from '../start-errors.ts'
import { BrokerPages } from './broker-pages.ts'
import type { FromBroker, HostRole, StartBroker, ToBroker } from './ipc-messages.ts'
import { TrafficCounts } from './traffic-counts.ts'

/** The directories of a retired broker may still hold the logs that it has handed over. */
const DELETION_MS_MAX = 600_000

const channel = parentChannel()
const send = (message: FromBroker): void => channel.post(message)
const store = new SharedStore({
  isShared: true,
  clock: systemClock,
  timers: systemTimers,
  send: (request) => send({ type: 'store', question: request }),
})
const started = deferred<StartBroker | null>()
const stopped = deferred<string>()
const stopping = new AbortController()
void stopped.promise.then(() => stopping.abort())
const traffic = new TrafficCounts(send)
const pages = new BrokerPages(send)

async function run({
  name,
  options: plain,
  log,
  serviceNames,
  sharesStore,
  brokers,
  role,
}: StartBroker): Promise<void> {
  using deadline = new ExitDeadline({ ...log, fields: { process: name } })
  void stopped.promise.then(() => deadline.begin())
  const obsolete: string[] = []
  const given = role === undefined ? plain : withRole(plain, role, (directories) => obsolete.push(...directories))
  const logger = new NodeLogger({ clock: systemClock, ...log }, { process: name })
  const ports = {
    logger,
    schedulerStats,
    diskWatchdog: new DiskWatchdog({ ...log, fields: { process: name } }),
    memoryBytesMax: () => memoryBytesMax() / brokers,
    ...(sharesStore ? { openStore: async () => store } : {}),
  }
  const services = SERVICES.filter((service) => serviceNames.includes(service.name))
  await using host = new ServiceHost({ ...given, ports }, services)
  const serve = (own: HeldBroker): void => host.serve({ ...servingBrokers([own]), traffic: traffic.all })
  const broker = await Broker.start({
    ...host.added({ ...given, ports }),
    signal: stopping.signal,
    isShuttingDown: () => stopping.signal.aborted,
    onHold: (held) => {
      serve(held)
      send({ type: 'on-hold' })
    },
    onListeners: ([first]) => send({ type: 'listener-settings', settings: [...first!.config.storedListenerSettings] }),
    onShutdownStep: deadline.waitFor,
  })
  traffic.count(broker)
  const { bootstrap, port, httpPort, ignoredSettings } = broker
  send({ type: 'ready', ready: { bootstrap, port, httpPort, ignoredSettings } })
  serve(broker)
  using _heap = manageHeapGrowth({
    spareBytes: spareHeapBytes.bind(null, ports.memoryBytesMax()),
    timers: systemTimers,
  })
  try {
    logger.info(`Stopping: ${await Promise.race([stopped.promise, broker.failed])}`, { event: 'server.stopping' })
  } finally {
    // Stop the services first: their open requests would delay the shutdown of the broker.
    deadline.waitFor('the services to stop')
    await host[Symbol.asyncDispose]()
    await broker[Symbol.asyncDispose]()
  }
  if (obsolete.length === 0) return
  const { removeRetiredDirectories } = await import('@ottla/broker/retired-directories')
  send({ type: 'retired' })
  deadline.waitFor('the directories of the retired broker to be deleted', DELETION_MS_MAX)
  await removeRetiredDirectories(obsolete, new NodeDisk())
  logger.info('This broker has left the cluster', { event: 'broker.retired' })
}

function withRole(options: StartOptions, role: HostRole, onUnregistered: Retirement['onUnregistered']): StartOptions {
  const onDrained = () => stopped.resolve('the broker has been drained, and brokers.per.host no longer includes it')
  return {
    ...options,
    adminPages: (own) => pages.serve(own, role),
    ...(role.isRetiring && { retirement: { onDrained, onUnregistered } }),
  }
}

/** Resolves with the reason for the broker's failure, or null if it was stopped on request. */
async function outcome(): Promise<Explanation | null> {
  const start = await started.promise
  try {
    if (start !== null) await run(start)
    return null
  } catch (error) {
    return error === stopping.signal.reason ? null : explained(error)
  }
}

onTerminationSignal(stopped.resolve, { process, timers: systemTimers })
channel.listen((received) => {
  const message = received as ToBroker
  if (message.type === 'store') return store.handle(message.reply)
  if (message.type === 'ping') return void isDebugged().then((is) => send({ type: 'alive', isDebugged: is }))
  if (message.type === 'count') return traffic.reportOwn()
  if (message.type === 'all-traffic') return traffic.receiveTotals(message.traffic)
  if (message.type === 'page-wanted') return pages.sendOwn(message.path)
  if (message.type === 'host-page') return pages.receive(message.part)
  if (message.type === 'start') return started.resolve(message)
  // This has no effect if the broker has already been started.
  started.resolve(null)
  stopped.resolve('the cluster is shutting down')
})
void outcome().then((why) => {
  channel.end({ type: 'ended', why } satisfies FromBroker)
  endProcess(why?.exitCode ?? 0)
})
