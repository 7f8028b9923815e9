/**
 * The default external dependencies of a broker: the machine's clock, disk and network, or an in-memory disk for
 * `storage: 'memory'`.
 */
// biome-ignore-all lint/style/noRestrictedGlobals: The default ports can be set in the environment.

import { systemRandom } from '@ottla/base'
import { MemoryDisk, NodeDisk } from '@ottla/base/disk'
import { NodeLogger } from '@ottla/base/logging'
import { listenAddress, NodeNetwork } from '@ottla/base/network'
import {
  bootId,
  DescriptorBudget,
  eventLoopBusyMs,
  memoryBytesMax,
  NodeFileSystemSync,
  NodeWriteback,
  openFilesMax,
} from '@ottla/base/process'
import { openNodeFileSender } from '@ottla/base/sending'
import { EventLoopThreads, NodeThreads, nodeBackgroundThreads, type Threads } from '@ottla/base/threads'
import { systemClock, systemTimers } from '@ottla/base/time'
import { type ExternalLocation, parseMetadataStore } from '@ottla/config'
import type { StorePurpose } from '@ottla/metadata'
import { SUPPORTED_FEATURES } from '@ottla/metadata'
import { STORE_FILE_NAME, StoreThread } from '@ottla/metadata/thread'
import { TailBudget } from '@ottla/storage'
import type { BrokerPorts, StartOptions, ThreadPorts } from './start-options.ts'

export function portsFor(options: StartOptions): BrokerPorts {
  const inMemory = options.storage === 'memory'
  // The boot id is read only once, because that takes a child process on macOS and Windows.
  let boot: { readonly id: string | null } | undefined
  const descriptors = new DescriptorBudget()
  const ports: BrokerPorts = {
    clock: systemClock,
    timers: systemTimers,
    random: systemRandom,
    // An embedded broker shares its output with the host application or test run, so it logs only errors.
    logger: new NodeLogger({ clock: systemClock, level: 'error', format: 'human' }),
    disk: inMemory ? new MemoryDisk() : new NodeDisk(options.ports?.diskWatchdog?.calls),
    network: new NodeNetwork({ descriptors }),
    certificateFiles: new NodeDisk(),
    environment: process.env,
    openThreads,
    openStore: (directory, config, { purpose, logger } = { purpose: 'start', logger: ports.logger }) => {
      const location = parseMetadataStore(config.text('metadata.store')!)
      if (location.type !== 'embedded') return openExternal(location, { ...ports, logger }, purpose)
      return inMemory ? openMemoryStore() : openDiskStore(directory, ports)
    },
    openEmbeddedStore: async (directory) =>
      ports.disk.exists(`${directory}/${STORE_FILE_NAME}`) ? await openDiskStore(directory, ports) : null,
    openObjects: (location) => openObjects(location, ports),
    features: SUPPORTED_FEATURES,
    openFilesMax,
    descriptors,
    memoryBytesMax,
    bootId: () => {
      boot ??= { id: bootId() }
      return boot.id
    },
    openTail: (bytesMax) => new TailBudget(bytesMax),
    openFileSender: inMemory ? undefined : () => openNodeFileSender(),
    openWriteback: inMemory ? undefined : () => new NodeWriteback(nodeBackgroundThreads, ports.logger),
    openFileSystemSync: inMemory
      ? undefined
      : (path) => new NodeFileSystemSync(path, { ...ports, threads: nodeBackgroundThreads }),
    openGssapi,
    addressOf: listenAddress,
    residentBytes: () => process.memoryUsage.rss(),
    eventLoopBusyMs,
    ...options.ports,
  }
  return ports
}

/**
 * Creates the worker threads. With an in-memory disk, which workers cannot access, their tasks run on the event loop
 * instead.
 */
function openThreads({ disk, clock, timers }: ThreadPorts, { isBackground = false } = {}): Threads {
  return disk instanceof NodeDisk
    ? new NodeThreads({ timers, isBackground })
    : new EventLoopThreads({ disk, clock, timers })
}

/** Opens the object store. Its module is loaded lazily, because most brokers have no object store. */
async function openObjects(location: string, { logger }: BrokerPorts) {
  const { openBrokerObjects } = await import('@ottla/config/object-store')
  return openBrokerObjects(location, { logger, variables: process.env })
}

async function openGssapi() {
  const { NodeGssapi } = await import('@ottla/base/gssapi')
  return new NodeGssapi(systemTimers)
}

async function openMemoryStore() {
  const { MemoryStore } = await import('@ottla/metadata/memory')
  return new MemoryStore()
}

function openDiskStore(directory: string, { clock, timers }: BrokerPorts) {
  return new StoreThread(nodeBackgroundThreads).open({ directory, clock, timers })
}

/** Passwords and certificates are always read from the real disk. */
async function openExternal(
  location: ExternalLocation,
  { clock, timers, random, logger }: BrokerPorts,
  purpose: StorePurpose,
) {
  const { openExternalStore } = await import('./cluster/external-store.ts')
  const backgroundThreads = nodeBackgroundThreads
  return openExternalStore(
    location,
    { disk: new NodeDisk(), clock, timers, random, backgroundThreads, logger },
    purpose,
  )
}
