import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ProtocolError } from '@ottla/protocol'
import { AuthenticationError, BrokersUnreachableError, ConnectionClosedError } from '../errors.ts'
import { inBatches, outcomesInBatches, outcomesOfEach } from './batches.ts'

const ITEMS = [1, 2, 3, 4, 5]
const DENIED = new ProtocolError('GROUP_AUTHORIZATION_FAILED')
const failed = (item: number, { error }: ProtocolError): string => `${item} ${error}`

/** Sends pairs. Each request that has one of these items fails. */
function changePairs(failing: readonly number[], error: Error, signal?: AbortSignal): Promise<string[]> {
  const send = async (some: readonly number[]): Promise<string[]> => {
    if (some.some((item) => failing.includes(item))) throw error
    return some.map(String)
  }
  return outcomesInBatches(ITEMS, { weightMax: 2, send, failed, signal })
}

test('a request is filled up to its weight, and a heavier item goes alone', async () => {
  const send = async (some: readonly number[]) => [some.join('+')]
  const batches = await inBatches([9, 1, 3, 1, 2, 2, 9], { weightMax: 4, weightOf: (item) => item, send })
  assert.deepEqual(batches, ['9', '1+3', '1+2', '2', '9'])
  assert.deepEqual(await inBatches([], { send }), [])
  assert.deepEqual(await outcomesInBatches([], { send, failed, signal: undefined }), [])
})

for (const [error, outcome, last] of [
  [DENIED, 'GROUP_AUTHORIZATION_FAILED', '5'],
  [new ProtocolError('NOT_COORDINATOR'), 'NOT_COORDINATOR', '5 OPERATION_NOT_ATTEMPTED'],
  [new ConnectionClosedError('lost'), 'REQUEST_TIMED_OUT', '5 OPERATION_NOT_ATTEMPTED'],
  [new BrokersUnreachableError('down'), 'NETWORK_EXCEPTION', '5 OPERATION_NOT_ATTEMPTED'],
  [new AuthenticationError('revoked'), 'UNKNOWN_SERVER_ERROR', '5 OPERATION_NOT_ATTEMPTED'],
] as const) {
  test(`every item has an outcome if a later request fails with ${outcome}`, async () => {
    assert.deepEqual(await changePairs([3], error), ['1', '2', `3 ${outcome}`, `4 ${outcome}`, last])
    const send = async (item: number) => (item === 1 ? null : Promise.reject(error))
    const causes = await outcomesOfEach<number, unknown>([1, 2, 3], {
      send,
      failed: (_, one) => one.cause ?? one,
      signal: undefined,
    })
    assert.deepEqual(causes, [null, error, error])
  })
}

test('a change rejects with the original error if no request has succeeded, or if it is aborted', async () => {
  const lost = new ConnectionClosedError('lost')
  await assert.rejects(changePairs([1], lost), lost)
  await assert.rejects(changePairs(ITEMS, DENIED), DENIED)
  assert.equal((await changePairs([1, 3], DENIED)).at(-1), '5')
  await assert.rejects(changePairs([3], lost, AbortSignal.abort()), lost)
})

test('a request that is too large is halved, until only an item that is too large fails', async () => {
  const tooLarge = new ProtocolError('MESSAGE_TOO_LARGE')
  assert.deepEqual(await changePairs([3], tooLarge), ['1', '2', '3 MESSAGE_TOO_LARGE', '4', '5'])
  const upTo = (lengthMax: number) => async (some: readonly number[]) => {
    if (some.length > lengthMax) throw tooLarge
    return [some.join('+')]
  }
  assert.deepEqual(await inBatches(ITEMS, { send: upTo(2) }), ['1+2', '3', '4+5'])
  await assert.rejects(inBatches(ITEMS, { send: upTo(0) }), tooLarge)
})

for (const [isConcurrent, most] of [
  [true, 32],
  [false, 1],
] as const) {
  test(`items with their own requests keep their order, with at most ${most} in flight`, async () => {
    const items = Array.from({ length: 100 }, (_, i) => i)
    let inFlight = 0
    let peak = 0
    const send = async (item: number): Promise<string> => {
      peak = Math.max(peak, ++inFlight)
      for (let turn = 0; turn <= item % 7; turn++) await Promise.resolve()
      inFlight--
      return `${item}`
    }
    const results = await outcomesOfEach(items, { send, failed, isConcurrent, signal: undefined })
    assert.deepEqual([results, peak], [items.map(String), most])
  })
}
