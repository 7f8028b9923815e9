import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Contender, Row } from './row.ts'
import { measureRow } from './run.ts'

class Fixture {
  readonly events: string[] = []
  readonly saved: string[] = []
  readonly stop = new AbortController()

  /** Each sample has the number of the contender's call. */
  contender(name: string, onCall: (call: number) => void = () => {}): Contender {
    let calls = 0
    const round = async () => {
      this.events.push(name)
      onCall(++calls)
      return { call: calls }
    }
    return {
      name,
      open: async (stack) => {
        stack.defer(() => void this.events.push(`${name} ends`))
        return round
      },
    }
  }

  async measure(contenders: Contender[], more: Partial<Row> = {}) {
    return await measureRow(
      { name: 'group: row', warmUp: 'none', contenders, ...more },
      {
        rounds: 3,
        warmUpRoundsMax: 2,
        progress: () => {},
        save: (entries) => void this.saved.push(entries.map(({ samples }) => samples.length).join()),
        signal: this.stop.signal,
      },
    )
  }
}

test('reverses the order of the contenders in each round, and does not count the warm-up', async () => {
  const fixture = new Fixture()
  const [first] = await fixture.measure([fixture.contender('a'), fixture.contender('b')], { warmUp: 'compiled' })
  assert.deepEqual(fixture.events, ['a', 'b', 'a', 'b', 'b', 'a', 'a', 'b', 'b ends', 'a ends'])
  assert.deepEqual(first, { name: 'a', samples: [{ call: 2 }, { call: 3 }, { call: 4 }], isWarm: true, failure: null })
})

test('saves after each sample, and limits the rounds of a slow row', async () => {
  const fixture = new Fixture()
  await fixture.measure([fixture.contender('a'), fixture.contender('b')], { roundsMax: 2 })
  assert.deepEqual(fixture.saved, ['1,0', '1,1', '1,2', '2,2', '2,2'])
})

test('a contender that fails leaves the row, and the others continue', async () => {
  const fixture = new Fixture()
  const failing = fixture.contender('a', (call) => assert.ok(call < 2, 'no response'))
  const absent = { name: 'b', open: () => Promise.reject(new Error('not installed')) }
  const entries = await fixture.measure([failing, absent, fixture.contender('c')])
  const outcomes = entries.map(({ samples, failure }) => `${samples.length} ${failure}`)
  assert.deepEqual(outcomes, ['1 no response', '0 not installed', '3 null'])
})

test('an interrupted row starts no further round, and stops what it has started', async () => {
  const fixture = new Fixture()
  const interrupts = fixture.contender('a', () => fixture.stop.abort(new Error('enough')))
  await assert.rejects(fixture.measure([interrupts, fixture.contender('b')]), /enough/)
  assert.deepEqual(fixture.events, ['a', 'b ends', 'a ends'])
})
