/**
 * Broker components apply each new image as a delta. For any sequence of images, their state must be the same as if
 * they had loaded only the newest image.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { emptyImage, imageChange, type MetadataImage } from '@ottla/metadata'
import { needsReconciling } from '../cluster/controller/liveness-plans.ts'
import { ConnectionRates } from '../network/connection-rates.ts'
import { partitionRules } from '../partition/topic-rules.ts'
import { ClientQuotas } from '../quotas/client-quotas.ts'
import { AclAuthorizer } from '../security/acl-authorizer.ts'
import { brokerConfig } from '../testing/broker-fixture.ts'
import { ChangingMetadata } from '../testing/changing-metadata.ts'
import { PartitionsFixture } from '../testing/partitions-fixture.ts'

const IMAGES = 600

/** Calls `check` for a random half of the metadata images, together with the image from the previous call. */
function forImages(
  seed: string,
  check: (image: MetadataImage, before: MetadataImage, metadata: ChangingMetadata) => void,
) {
  const random = seededRandom(seed)
  const metadata = new ChangingMetadata(random)
  let before = emptyImage
  for (let i = 0; i < IMAGES; i++) {
    const image = metadata.next()
    if (random.below(2) === 0) continue
    check(image, before, metadata)
    before = image
  }
}

/** Converts the image for comparison, so that the order of map entries is ignored. */
function plain(image: MetadataImage): Record<string, unknown> {
  const values = Object.entries(image).map(([name, value]) => [name, isMap(value) ? new Map(value) : value])
  return Object.fromEntries(values)
}

function isMap(value: unknown): value is ReadonlyMap<unknown, unknown> {
  return typeof value === 'object' && value !== null && 'entries' in value && 'size' in value
}

test('an incrementally updated metadata image equals one rebuilt from the stored documents', () => {
  forImages('images', (image, _before, metadata) => assert.deepEqual(plain(image), plain(metadata.rebuilt)))
})

test('the list of changed topics contains exactly the topics that differ between two images', () => {
  forImages('topics', (image, before) => {
    const names = new Set([...before.topicsByName.keys(), ...image.topicsByName.keys()])
    const different = [...names].filter((name) => before.topicsByName.get(name) !== image.topicsByName.get(name))
    const { topics } = imageChange(before, image)
    assert.deepEqual(topics.map(({ name }) => name).toSorted(), different.toSorted())
    for (const { name, ...change } of topics) {
      assert.deepEqual(change, { before: before.topicsByName.get(name), after: image.topicsByName.get(name) })
    }
  })
})

test('the controller makes the same reconciliation decision for an incrementally updated image as for a full copy', () => {
  const whole = (image: MetadataImage): MetadataImage => ({
    ...image,
    configs: new Map(image.configs),
    topicsById: new Map(image.topicsById),
  })
  const config = brokerConfig({ 'min.insync.replicas': '2' })
  const decisions = new Set<boolean>()
  forImages('controller', (image, before) => {
    const isNeeded = needsReconciling(before, image, config)
    decisions.add(isNeeded)
    assert.equal(isNeeded, needsReconciling(whole(before), whole(image), config))
  })
  assert.equal(decisions.size, 2)
})

test('authorization decisions after incremental image updates match those of a freshly started broker', () => {
  const options = { superUsers: new Set<string>(), allowsUnlisted: true }
  const known = new AclAuthorizer(options, new MemoryLogger())
  forImages('access', (image, _before, metadata) => {
    known.publish(image)
    const rebuilt = new AclAuthorizer(options, new MemoryLogger())
    rebuilt.publish(metadata.rebuilt)
    for (const address of ['10.0.0.1', '10.0.0.2']) {
      const client = { principal: 'User:a', groups: null, address }
      for (const type of ['topic', 'group'] as const) {
        for (const name of ['a', 'ab', 'abc', 'b']) {
          assert.equal(known.rules.allowed(client, type, name), rebuilt.rules.allowed(client, type, name))
        }
        const isAllowed = known.rules.allowsByResourceType(client, 'write', type)
        assert.equal(isAllowed, rebuilt.rules.allowsByResourceType(client, 'write', type))
      }
    }
  })
})

test('quotas after incremental image updates match those of a freshly started broker', () => {
  const windows = () => ({ windows: 2, windowMs: 1000 })
  const known = new ClientQuotas({ windows })
  const knownRates = new ConnectionRates(() => '10.0.0.3')
  const config = brokerConfig()
  let nowMs = 0
  forImages('quotas', (image, _before, metadata) => {
    const [rebuilt, rates] = [new ClientQuotas({ windows }), new ConnectionRates(() => '10.0.0.3')]
    const { quotas } = metadata.rebuilt
    known.publish(image.quotas)
    rebuilt.publish(quotas)
    for (const name of ['producer_byte_rate', 'consumer_byte_rate'] as const) {
      for (const user of ['a', 'b']) {
        for (const clientId of ['c', 'd', '']) {
          assert.deepEqual(known.limitOf(name, { user, clientId }), rebuilt.limitOf(name, { user, clientId }))
        }
      }
    }
    knownRates.publish(image.quotas)
    rates.publish(quotas)
    // Advance the clock, so that previously recorded quota usage expires.
    nowMs += 1_000_000
    for (const address of ['10.0.0.1', '10.0.0.2', '10.0.0.3']) {
      const waits = (some: ConnectionRates): number[] =>
        Array.from({ length: 40 }, () => some.recordAndGetThrottleMs(address, { listener: 'PLAINTEXT', config, nowMs }))
      assert.deepEqual(waits(knownRates), waits(rates))
    }
  })
})

test('partitions have the state and settings of the newest image after incremental updates', async () => {
  const random = seededRandom('partitions')
  const metadata = new ChangingMetadata(random)
  const one = new PartitionsFixture()
  one.start()
  for (let i = 0; i < 300; i++) {
    const image = metadata.next()
    if (random.below(2) === 0) continue
    if (random.below(9) === 0) one.config = brokerConfig({ 'message.max.bytes': `${random.below(99)}` })
    one.partitions.publish(image, one.config)
    if (random.below(3) === 0) continue
    await one.until(one.partitions.opened())
    const topics = [...image.topicsById.values()]
    const wanted = topics.flatMap((topic) =>
      topic.partitions
        .filter(({ replicas }) => replicas.includes(1))
        .map((partition) => [`${topic.id} ${partition.index}`, partition, partitionRules(one.config, topic)]),
    )
    const held = Array.from(one.partitions.all(), (partition) => [
      `${partition.topicId} ${partition.index}`,
      partition.image,
      partition.rules,
    ])
    const byKey = ([a]: readonly unknown[], [b]: readonly unknown[]): number => (`${a}` < `${b}` ? -1 : 1)
    assert.deepEqual(held.toSorted(byKey), wanted.toSorted(byKey))
  }
  await one.stop()
})
