/**
 * Runs `ottla start`: starts the brokers, and shuts them down on a signal.
 *
 * Prints the line `ready kafka://HOST:PORT` on standard output once the broker is serving. With `--http` the line
 * `admin http://HOST:PORT` precedes it. Everything else goes to standard error.
 */
// biome-ignore-all lint/style/noRestrictedGlobals: A program handles its arguments, signals and exit code.
// biome-ignore-all lint/nursery/noJsRestrictedProperties: A program handles its arguments, signals and exit code.

import { VERSION } from '@ottla/base'
import { NodeDisk } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import {
  availableCores,
  ExitDeadline,
  manageHeapGrowth,
  memoryBytesMax,
  onTerminationSignal,
} from '@ottla/base/process'
import { systemClock, systemTimers } from '@ottla/base/time'
import type { Broker } from '@ottla/broker'
import type { HostBroker } from '@ottla/broker/host-options'
import type { LocalCluster } from '@ottla/broker/local-cluster'
import { spareHeapBytes } from '@ottla/broker/memory-pools'
import {
  BROKERS_MAX,
  brokersFor,
  checkClusterOptions,
  configFor,
  DEFAULTS,
  httpUrl,
  optionsOfBroker,
  portsFor,
  type StartOptions,
  withListenersOfFiles,
} from '@ottla/broker/options'
import { type IgnoredKey, parseMetadataStore } from '@ottla/config'
import type { StoreThread } from '@ottla/metadata/thread'
import { announceConsole } from './console-address.ts'
import type { ServingBrokers } from './host/hosted-services.ts'
import { ServiceHost } from './host/service-host.ts'
import { withIntendedDirectory } from './intended-directory.ts'
import { waitForAddresses } from './late-addresses.ts'
import type { ServiceEntry } from './services.ts'
import { servingBrokers } from './serving-brokers.ts'
import {
  enabledServices,
  helpText,
  isConfigured,
  logSettings,
  parse,
  type StartArguments,
  startOptions,
  UsageError,
  withNamedValues,
} from './start-arguments.ts'
import { explained } from './start-errors.ts'
import type { Supervisor, SupervisorOptions } from './supervisor/supervisor.ts'
import { testSettings } from './test-settings.ts'

/** Fills Node's compile cache with everything that startup loads. Called during installation. */
async function warm(): Promise<void> {
  const { Broker } = await import('@ottla/broker')
  const broker = await Broker.start({ storage: 'memory', port: 0, http: { host: '127.0.0.1', port: 0 } })
  await broker[Symbol.asyncDispose]()
  await import('@ottla/metadata/sqlite')
}

interface RunOptions {
  /**
   * Starts the brokers. The `stopping` signal aborts on a shutdown request, in which case this may reject with the
   * abort reason.
   */
  readonly start: (options: StartOptions, context: Pick<StartContext, 'host' | 'stopping'>) => Promise<Started>
  readonly endsWithInput: boolean
  /** An additional line to print once the broker is serving. */
  readonly announcement: string | undefined
  readonly services: readonly ServiceEntry[]
  readonly deadline: ExitDeadline
}

/** A started broker or cluster. */
type Started = Broker | LocalCluster | Supervisor

async function run(
  given: StartOptions,
  { start, endsWithInput, announcement, services, deadline }: RunOptions,
): Promise<void> {
  await using host = new ServiceHost(given, services)
  const options = {
    ...host.added(given),
    warnsOfNewCluster: given.storage !== 'memory' && isConfigured(given),
    onShutdownStep: deadline.waitFor,
  }
  const stopped = Promise.withResolvers<string>()
  const stopping = new AbortController()
  const stop = (why: string): void => {
    deadline.begin()
    stopped.resolve(why)
    stopping.abort()
  }
  onTerminationSignal(stop, { process, timers: systemTimers })
  if (endsWithInput) onInputEnd(() => stop('standard input was closed'))
  const logger = options.ports!.logger!
  const started = await start(options, { host, stopping: stopping.signal }).catch((error) => {
    if (error !== stopping.signal.reason) throw error
    return null
  })
  if (started === null)
    return logger.info(`Stopped during startup: ${await stopped.promise}`, { event: 'server.startup-interrupted' })
  const all = 'brokers' in started ? started.brokers : [started]
  logIgnored(all[0]!.ignoredSettings, logger)
  const mayBeClosed =
    services.some(({ name }) => name === 'registry') && configFor(given).config.isSet('gateway.jwt.secret')
  const closed = mayBeClosed ? (await import('./host/closed-registry.ts')).closedRegistryWarning(given) : null
  if (closed !== null) logger.warn(closed, { event: 'service.registry-closed' })
  for (const { httpPort } of all) {
    if (httpPort !== null) process.stdout.write(`admin ${httpUrl(options.http!, httpPort)}\n`)
  }
  // Print all lines in a single write, so that a parent process that has read the first line can also read the second.
  const lines = [`ready kafka://${started.bootstrap}`, ...(announcement === undefined ? [] : [announcement])]
  process.stdout.write(`${lines.join('\n')}\n`)
  const brokers = brokersOf(started)
  host.serve(brokers)
  const spareBytes = spareHeapBytes.bind(null, memoryBytesMax())
  using _heap = isSupervisor(started) ? null : manageHeapGrowth({ spareBytes, timers: systemTimers })
  try {
    using _ = services.some(({ name }) => name === 'console')
      ? await announceConsole(given, { ...brokers, host })
      : null
    const signal = await Promise.race([stopped.promise, started.failed])
    logger.info(`Stopping: ${signal}`, { event: 'server.stopping' })
  } finally {
    // Stop the services first: their open requests would delay the shutdown of the brokers.
    deadline.waitFor('the services to stop')
    await host[Symbol.asyncDispose]()
    deadline.waitFor('the brokers to stop')
    await started[Symbol.asyncDispose]()
  }
}

function logIgnored(settings: readonly IgnoredKey[], logger: Logger): void {
  for (const { key, reason, isWarning = false } of settings) {
    logger[isWarning ? 'warn' : 'info'](`The setting ${key} has no effect: ${reason}`, {
      event: 'config.setting-ignored',
    })
  }
}

function isSupervisor(started: Started): started is Supervisor {
  return 'traffic' in started
}

function brokersOf(started: Started): ServingBrokers {
  const { bootstrap } = started
  // A broker in a separate process has its own service host.
  if (isSupervisor(started))
    return { bootstrap, port: null, traffic: started.traffic, listenerSettings: started.listenerSettings }
  return 'brokers' in started ? { ...servingBrokers(started.brokers), port: null } : servingBrokers([started])
}

/**
 * Serves the console while a starting broker waits for `ottla cluster recover`, and lets a shutdown request interrupt
 * the startup.
 */
function duringStartup({ host, stopping }: StartContext): StartOptions {
  return {
    signal: stopping,
    isShuttingDown: () => stopping.aborted,
    onHold: (broker) => host.serve(servingBrokers([broker])),
  }
}

/**
 * Calls `end` when standard input closes, which happens when the last process that can write to the pipe exits for any
 * reason.
 */
function onInputEnd(end: () => void): void {
  process.stdin.on('end', end).on('error', end).resume()
}

interface StartContext extends Pick<StartArguments, 'values'> {
  readonly host: ServiceHost
  readonly stopping: AbortSignal
  readonly storeThread: StoreThread | null
}

/** Starts the brokers. Their code is imported lazily, because the supervisor process does not run a broker itself. */
async function startBrokers(options: StartOptions, context: StartContext): Promise<Started> {
  const { values, storeThread, stopping } = context
  const seconds = process.env['OTTLA_BOOT_WAIT_SECONDS'] ?? ''
  if (seconds !== '') {
    const uptimeMs = process.getBuiltinModule('node:os').uptime() * 1000
    await waitForAddresses(options, { seconds, uptimeMs, signal: stopping })
  }
  if (options.storage === 'memory') return await startInMemory(options, context)
  const ofHost = values.brokers === undefined ? await hostBrokers(options) : null
  if (ofHost !== null) {
    await storeThread?.discard()
    return await supervise({ ...options, brokers: ofHost.length, ofHost }, context)
  }
  if (values.brokers === undefined) {
    const { Broker } = await import('@ottla/broker')
    const given = storeThread === null ? options : await withStoreThread(options, storeThread)
    return await Broker.start({ ...given, ...duringStartup(context) })
  }
  const brokers = requestedBrokers(values.brokers, options)
  const held = brokersFor(brokers, options, new NodeDisk())
  if (held > brokers) {
    const message = `The directory contains data for ${held} brokers, but only ${brokers} will start: partitions hosted only by the remaining brokers will be offline`
    options.ports!.logger!.warn(`${message}. To start all: --brokers ${held}`, { event: 'server.brokers-omitted' })
  }
  if (values['in-process'] === true || brokers === 1) {
    const { LocalCluster } = await import('@ottla/broker/local-cluster')
    // Use the listeners from the configuration files even for a single broker, so that the listeners do not depend on
    // the number of cores.
    const given = values['in-process'] === true ? options : withListenersOfFiles(options)
    return await LocalCluster.start({ ...given, brokers, ...duringStartup(context) })
  }
  return await supervise({ ...options, brokers }, context)
}

/** Starts the brokers of `--memory`, all in this process, because their metadata store is in its memory. */
async function startInMemory(options: StartOptions, context: StartContext): Promise<Started> {
  checkMemoryStore(options)
  const { brokers: text } = context.values
  if (text === undefined) {
    const { Broker } = await import('@ottla/broker')
    return await Broker.start({ ...options, ...duringStartup(context) })
  }
  const brokers = requestedBrokers(text, options)
  const { LocalCluster } = await import('@ottla/broker/local-cluster')
  const given = { ...withListenersOfFiles(options), defaultSettings: testSettings(brokers) }
  return await LocalCluster.start({ ...given, brokers, ...duringStartup(context) })
}

function checkMemoryStore(options: StartOptions): void {
  // Brokers that forget their records at each restart must not join a cluster that outlives them.
  if (parseMetadataStore(configFor(options).config.text('metadata.store')!).type !== 'embedded')
    throw new UsageError('Cannot use --memory with etcd or PostgreSQL: remove --memory, or the setting metadata.store')
}

/**
 * Returns the brokers of `brokers.per.host`, or null if there is only one. A standalone broker does not load that code.
 */
async function hostBrokers(options: StartOptions): Promise<HostBroker[] | null> {
  const { config } = configFor(options)
  if (!config.isSet('metadata.store') && !config.isSet('brokers.per.host')) return null
  return (await import('@ottla/broker/host-options')).brokersOfHost(options, new NodeDisk())
}

async function supervise(
  options: StartOptions & Pick<SupervisorOptions, 'brokers' | 'ofHost'>,
  { values, stopping }: StartContext,
): Promise<Supervisor> {
  const { Supervisor } = await import('./supervisor/supervisor.ts')
  const { nodeChildProcesses } = await import('@ottla/base/child-processes')
  const processes = {
    log: logSettings(values),
    serviceNames: enabledServices(values).map(({ name }) => name),
    children: nodeChildProcesses,
    stopping,
  }
  return await Supervisor.start({ ...options, ...processes })
}

/** Adds the store thread to the options, or terminates the thread if the metadata store is external. */
async function withStoreThread(options: StartOptions, thread: StoreThread): Promise<StartOptions> {
  if (parseMetadataStore(configFor(options).config.text('metadata.store')!).type !== 'embedded') {
    await thread.discard()
    return options
  }
  const openStore = (directory: string) => thread.open({ directory, clock: systemClock, timers: systemTimers })
  return { ...options, ports: { ...options.ports, openStore } }
}

function requestedBrokers(text: string, options: StartOptions): number {
  if (text === 'auto') return brokersFor(availableCores(), options, portsFor(options).disk)
  if (/^[1-9]\d{0,2}$/.test(text) && Number(text) <= BROKERS_MAX) return Number(text)
  throw new UsageError(`Invalid --brokers "${text}": expected a number from 1 to ${BROKERS_MAX}, or "auto"`)
}

/**
 * Runs `--check`. It checks the first of several brokers, because the others differ only in their ids, ports and
 * directories.
 */
async function check(parsed: StartArguments): Promise<void> {
  const { values } = parsed
  let options = await resolvedOptions(parsed)
  const isInMemory = options.storage === 'memory'
  if (isInMemory) checkMemoryStore(options)
  const brokers = requestedBrokers(values.brokers ?? '1', options)
  const sharedDirectory = values.brokers === undefined ? undefined : (options.dataDirectory ?? DEFAULTS['log.dirs'])
  if (values.brokers !== undefined) {
    const given = values['in-process'] === true && !isInMemory ? options : withListenersOfFiles(options)
    checkClusterOptions({ ...given, brokers })
    options = optionsOfBroker(given, 1)
  } else if (!isInMemory) await hostBrokers(options)
  const { checkSettings } = await import('@ottla/broker/check-settings')
  const ports = portsFor(options)
  logIgnored(await checkSettings(options, { ports, hasLocalPeers: brokers > 1, sharedDirectory }), ports.logger)
  process.stdout.write('The settings are valid\n')
}

/**
 * Returns the exit code: 0 if stopped by a signal, 1 if unable to start or continue, 2 for invalid arguments or
 * configuration. A single broker uses `storeThread` for its metadata store; if `storeThread` is absent, the broker
 * starts its own thread.
 */
export async function startCommand(argv: readonly string[], storeThread: StoreThread | null): Promise<number> {
  try {
    const parsed = parse(argv)
    if (parsed.values.help) process.stdout.write(helpText())
    else if (parsed.values.version) process.stdout.write(`${VERSION}\n`)
    else if (parsed.values.warm) await warm()
    else if (parsed.values.check) await check(parsed)
    else {
      const { announce: announcement, 'end-with-stdin': endsWithInput = false } = parsed.values
      const services = enabledServices(parsed.values)
      const start: RunOptions['start'] = (options, context) =>
        startBrokers(options, { ...parsed, ...context, storeThread })
      const options = await resolvedOptions(parsed)
      using deadline = new ExitDeadline(logSettings(parsed.values))
      await run(options, { start, endsWithInput, announcement, services, deadline })
    }
    return 0
  } catch (error) {
    return explain(error)
  }
}

async function resolvedOptions(parsed: StartArguments): Promise<StartOptions> {
  const options = startOptions(parsed)
  const image = parsed.values['image-env'] ? await import('./image-environment.ts') : null
  const resolved = await withNamedValues(image?.withImageEnvironment(options, process.env) ?? options)
  // The image's script has chosen the directory already, and knows which ones are on a volume.
  if (image !== null || resolved.storage === 'memory') return resolved
  const intended = withIntendedDirectory(resolved, {
    disk: new NodeDisk(),
    isShared: parsed.values.brokers !== undefined,
    assignments: parsed.values.set ?? [],
  })
  if (resolved.dataDirectory !== undefined && intended !== resolved) {
    const used = intended.dataDirectory ?? configFor(intended).config.logDirs.join()
    const reason = `that directory has no data, so log.dirs takes precedence, and the broker uses ${used}`
    logIgnored([{ key: `--data ${resolved.dataDirectory}`, reason, isWarning: true }], portsFor(intended).logger)
  }
  return intended
}

function explain(error: unknown): number {
  const { text, exitCode } = error instanceof UsageError ? { text: error.message, exitCode: 2 } : explained(error)
  process.stderr.write(`ottla: ${text}\n`)
  return exitCode
}
