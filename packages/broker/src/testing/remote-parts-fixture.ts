/**
 * The product's tiering components for partitions without a broker. No background work starts: the test runs each
 * remote writer.
 */
import assert from 'node:assert/strict'
import { seededRandom } from '@ottla/base'
import type { ObjectStore } from '@ottla/base/objects'
import { TimedStore } from '@ottla/storage/remote'
import type { LogFixture } from '@ottla/storage/testing/log-fixture.ts'
import { makeRemoteParts, type RemoteParts } from '../partition/remote/remote-parts.ts'
import { brokerConfig } from './broker-fixture.ts'

const CONFIG = brokerConfig({ 'internal.remote.log.chapter.segments': '2' })

export function remotePartsOn(objects: ObjectStore, { logs, seed }: { logs: LogFixture; seed: number }): RemoteParts {
  const { time: clock, time: timers, logger, openSegments } = logs
  const store = new TimedStore(objects, { clock, timers })
  const image = { clusterId: 'cluster' }
  const diskless = (): never => assert.fail('No topic is diskless')
  return makeRemoteParts({
    store,
    claimStore: store,
    isForeign: () => false,
    clock,
    timers,
    logger,
    openSegments,
    random: seededRandom(seed),
    cacheBytesMax: 8_000_000,
    config: () => CONFIG,
    image: () => image,
    shared: {
      chunk: (key, range) => store.get(key, range),
      read: diskless,
      isCached: diskless,
      dropCache: diskless,
      deleted: { emptied: diskless },
    },
    runSoon: () => {},
    advanceLogStart: () => assert.fail('Nothing expires'),
  })
}
