/** Tests whether a broker uses a journal when `log.journal` is not set. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { openClient } from '@ottla/client'
import { createTopics, describeConfigs } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { MemoryStore, memoryContent } from '@ottla/metadata/memory'
import { Broker } from '../broker.ts'
import type { Settings } from '../testing/broker-fixture.ts'

/** A machine that runs successive brokers on the same data. */
class Machine {
  readonly #disk = new MemoryDisk()
  readonly #content = memoryContent()

  start(settings: Settings = {}): Promise<Broker> {
    const ports = {
      disk: this.#disk,
      openStore: async () => new MemoryStore({ content: this.#content }),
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

test('the journal is enabled unless log.journal=false', async () => {
  const machine = new Machine()
  {
    await using broker = await machine.start()
    assert.deepEqual(await machine.journalOf(broker), { value: 'true', source: 'default', isJournaled: true })
  }
  await using broker = await machine.start({ 'log.journal': 'false' })
  assert.deepEqual(await machine.journalOf(broker), { value: 'false', source: 'static-broker', isJournaled: false })
})
