import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ImageChange } from '@ottla/metadata'
import { CoordinatorFixture, recordOf, type ToyMachine, textOf } from '../../testing/coordinator-fixture.ts'
import { step } from './state-machine.ts'

test('each loaded state machine receives a new metadata image together with the previous image', async () => {
  const fixture = await CoordinatorFixture.open()
  const revisions = (machine: ToyMachine) => machine.events.filter((event) => event.startsWith('image'))
  fixture.machine().onImage = ({ image }) => step({ records: [recordOf('revision', String(image.revision))] })
  fixture.publish()
  fixture.publish({ partitions: 2 })
  assert.deepEqual(revisions(fixture.machine()), ['image 1 to 2', 'image 2 to 3'])
  assert.equal(textOf(fixture.machine()), 'revision=3', 'a new image is handled like any other event')
  await fixture.loaded()
  assert.deepEqual(revisions(fixture.machine(1)), [])
})

test('the difference between two metadata images is computed only once for all state machines', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.publish({ partitions: 2 })
  await fixture.loaded()
  const changes: ImageChange[] = []
  for (const index of [0, 1]) {
    fixture.machine(index).onImage = (change) => {
      changes.push(change)
      return step()
    }
  }
  fixture.publish({ partitions: 2 })
  assert.equal(changes.length, 2)
  assert.equal(changes[0], changes[1])
})
