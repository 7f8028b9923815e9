import assert from 'node:assert/strict'
import { getMaxListeners, once } from 'node:events'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { mapUntilFailure } from './map-until-failure.ts'

const OPTIONS = { atOnceMax: 2, signal: new AbortController().signal }

test('actions run two at a time, may all listen to their signal without a warning, and return in order', async () => {
  const events: string[] = []
  const act = async (turns: number, signal: AbortSignal): Promise<number> => {
    assert.equal(getMaxListeners(signal), 0)
    events.push(`begin ${turns}`)
    for (let turn = 0; turn < turns; turn++) await nextTurn()
    events.push(`end ${turns}`)
    return turns
  }
  assert.deepEqual(await mapUntilFailure([9, 1, 2], act, OPTIONS), [9, 1, 2])
  assert.deepEqual(events, ['begin 9', 'begin 1', 'end 1', 'begin 2', 'end 2', 'end 9'])
})

test('the first failure aborts the others, starts no more, and is thrown after they have ended', async () => {
  const ended: string[] = []
  const act = async (name: string, signal: AbortSignal): Promise<void> => {
    if (name === 'failing') throw new Error('First')
    await once(signal, 'abort')
    await nextTurn()
    ended.push(name)
  }
  await assert.rejects(mapUntilFailure(['slow', 'failing', 'later'], act, OPTIONS), /First/)
  assert.deepEqual(ended, ['slow'])
})
