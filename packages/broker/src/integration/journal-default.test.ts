/** Tests whether a broker uses a journal when `log.journal` is not set. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { openClient } from '@ottla/client'
import { createTopics, describeConfigs, updateFeatures } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { METADATA_FEATURE, SUPPORTED_FEATURES } from '@ottla/metadata'
import { MemoryStore, memoryContent } from '@ottla/metadata/memory'
import { Broker } from '../broker.ts'
import type { Settings } from '../testing/broker-fixture.ts'

/** The feature levels of a cluster that an earlier version created. */
const EARLIER = SUPPORTED_FEATURES.map((one) => (one.name === METADATA_FEATURE ? { ...one, initialLevel: 3 } : one))

/** A machine that runs successive brokers on the same data. */
class Machine {
  readonly #disk = new MemoryDisk()
  readonly #content = memoryContent()
  readonly #features: typeof SUPPORTED_FEATURES

  constructor(features = SUPPORTED_FEATURES) {
    this.#features = features
  }

  start(settings: Settings = {}): Promise<Broker> {
    const ports = {
      disk: this.#disk,
      openStore: async () => new MemoryStore({ content: this.#content }),
      features: this.#features,
    }
    return Broker.start({ storage: 'disk', dataDirectory: '/data', port: 0, settings, ports })
  }

  /** The value that the broker reports for `log.journal`, and whether it journals records. */
  async journalOf(broker: Broker) {
    await using client = await openClient({ bootstrap: broker.bootstrap })
    const resource = { type: 'broker', name: '1' } as const
    const [described] = await describeConfigs(client, [resource])
    const { value, source } = described!.entries.find(({ name }) => name === 'log.journal')!
    await createTopics(client, [{ name: 't', partitions: 1 }])
    await using producer = new Producer(client)
    // Send two records, because the first record of a segment is fsynced in the segment file and bypasses the journal.
    for (const record of ['first', 'second']) await producer.send('t', { value: record })
    const isJournaled = this.#disk.list('/data').some(({ name }) => name.startsWith('.ottla_journal_'))
    return { value, source, isJournaled }
  }
}

test('the journal is enabled in a new cluster unless log.journal=false', async () => {
  const machine = new Machine()
  {
    await using broker = await machine.start()
    assert.deepEqual(await machine.journalOf(broker), { value: 'true', source: 'default', isJournaled: true })
  }
  await using broker = await machine.start({ 'log.journal': 'false' })
  assert.deepEqual(await machine.journalOf(broker), { value: 'false', source: 'static-broker', isJournaled: false })
})

test('log.journal=true enables the journal in a cluster at an earlier feature level', async () => {
  const machine = new Machine(EARLIER)
  await using broker = await machine.start({ 'log.journal': 'true' })
  assert.deepEqual(await machine.journalOf(broker), { value: 'true', source: 'static-broker', isJournaled: true })
})

test('a cluster at an earlier feature level enables the journal by default only after a feature upgrade and a restart', async () => {
  const machine = new Machine(EARLIER)
  const none = { value: 'false', source: 'default', isJournaled: false }
  {
    await using broker = await machine.start()
    assert.deepEqual(await machine.journalOf(broker), none)
    await using client = await openClient({ bootstrap: broker.bootstrap })
    await updateFeatures(client, [{ name: METADATA_FEATURE, level: 4 }])
    assert.deepEqual(await machine.journalOf(broker), none)
  }
  await using broker = await machine.start()
  assert.deepEqual(await machine.journalOf(broker), { ...none, value: 'true', isJournaled: true })
})
