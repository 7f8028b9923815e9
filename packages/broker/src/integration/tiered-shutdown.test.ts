/** Tests what a broker with an object store reports when it stops. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { ObjectStoreError } from '@ottla/base/objects'
import { MemoryStore } from '@ottla/metadata/memory'
import { BrokerFixture } from '../testing/broker-fixture.ts'
import { TIERED_BROKER } from '../testing/tiered-broker.ts'

test('a shutdown that interrupts the renewal of the owner object does not blame the object store', async (t) => {
  await using store = new MemoryStore()
  const fixture = await BrokerFixture.start({ settings: TIERED_BROKER, store })
  await fixture.time.run(5000)
  // Each renewal commits to the metadata store, and then waits until the image has that revision.
  const renewing = deferred<void>()
  const commit = t.mock.method(store, 'commit')
  commit.mock.mockImplementationOnce(async () => {
    renewing.resolve()
    return { type: 'committed', revision: Number.MAX_SAFE_INTEGER }
  })
  await fixture.time.until(renewing.promise)
  await fixture[Symbol.asyncDispose]()
  const events = fixture.logger.lines.map(({ fields }) => fields.event)
  assert.ok(!events.includes('object-store-lease.renewal-failed'), events.join())
})

test('a renewal that the object store rejects is reported', async (t) => {
  await using fixture = await BrokerFixture.start({ settings: TIERED_BROKER })
  await fixture.time.run(5000)
  t.mock.method(fixture.objects, 'put', () => Promise.reject(new ObjectStoreError('No', 'denied')))
  await fixture.time.run(5000)
  assert.equal(
    fixture.logger.lines.filter(({ fields }) => fields.event === 'object-store-lease.renewal-failed').length,
    1,
  )
})
