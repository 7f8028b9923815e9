/** For tests: a broker with an in-memory object store and one tiered topic, `t`. */
import { deferred } from '@ottla/base'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { BrokerFixture, type Settings } from './broker-fixture.ts'
import type { RawClient } from './raw-client.ts'

/** Broker settings that cause segments to be uploaded and deleted within seconds. */
export const TIERED_BROKER: Settings = {
  'remote.log.storage.system.enable': 'true',
  'object.store': 'file:///objects',
  'log.retention.check.interval.ms': '1000',
  'log.initial.task.delay.ms': '1000',
  'remote.log.manager.task.interval.ms': '1000',
}
/** Disables the idle timeout, because tests advance the clock by long intervals between requests. */
const NO_IDLE_TIMEOUT = { 'connections.max.idle.ms': '-1' }

export interface TieredBroker extends AsyncDisposable {
  readonly fixture: BrokerFixture
  readonly client: RawClient
}

export async function openTieredBroker({
  configs = {},
  settings = {},
  allowsDelay = false,
}: {
  /** Topic settings in addition to `remote.storage.enable`. */
  readonly configs?: Settings
  readonly settings?: Settings
  /** Whether the simulated clock may advance while a response is pending, as in `BrokerFixture.connect`. */
  readonly allowsDelay?: boolean
} = {}): Promise<TieredBroker> {
  const fixture = await BrokerFixture.start({ settings: { ...TIERED_BROKER, ...NO_IDLE_TIMEOUT, ...settings } })
  await fixture.createTopic(await fixture.connect(), 't', { configs: { 'remote.storage.enable': 'true', ...configs } })
  const client = await fixture.connect({ allowsDelay })
  return { fixture, client, [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose]() }
}

/**
 * Advances the clock until retention has removed the oldest segment of `t`. The directory fsync that completes the
 * deletion, and so the new log start offset, are delayed by a second.
 */
export async function untilSegmentIsRemoved({ broker, disk, time }: BrokerFixture): Promise<void> {
  const { log } = [...broker.partitions()].find(({ topicName }) => topicName === 't')!
  const { syncNames } = disk
  const removed = deferred<void>()
  disk.syncNames = async (path) => {
    if (path === log.directory && log.logStartOffset < log.retainedSegments[0]!.baseOffset) {
      disk.syncNames = syncNames
      removed.resolve()
      await time.sleep(1000)
    }
    return syncNames.call(disk, path)
  }
  await time.until(removed.promise)
}

type Changes = { readonly [name: string]: string | null }

/** Changes topic settings; null removes one. Resolves with the error message, or an empty string. */
export function alterTopic(client: RawClient, changes: Changes): Promise<string> {
  return alter(client, { resourceType: 2, resourceName: 't' }, changes)
}

/** Like `alterTopic`, but changes the cluster-wide broker settings. */
export function alterBrokers(client: RawClient, changes: Changes): Promise<string> {
  return alter(client, { resourceType: 4, resourceName: '' }, changes)
}

async function alter(
  client: RawClient,
  resource: { readonly resourceType: number; readonly resourceName: string },
  changes: Changes,
): Promise<string> {
  const configs = Object.entries(changes).map(([name, value]) => {
    return { name, configOperation: value === null ? 1 : 0, value }
  })
  const resources = [{ ...resource, configs }]
  const { responses } = await client.request(IncrementalAlterConfigs, 1, { resources, validateOnly: false })
  return responses[0]!.errorMessage ?? ''
}
