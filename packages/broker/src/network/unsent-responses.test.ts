import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import { LARGE_RESPONSE_BYTES_MIN as LARGE, UnsentResponses } from './unsent-responses.ts'

function fixtureOf(bytesMax: number) {
  const unsent = new UnsentResponses(bytesMax)
  const dropped: number[] = []
  /** The id is the correlation id. Responses with the same content are otherwise equal. */
  const respond = (id: number, { content = id, bytes = LARGE, isEncrypted = false } = {}) => {
    const response = Buffer.alloc(bytes)
    response.writeInt32BE(id, 4)
    response.writeInt32BE(content, bytes - 4)
    const held = unsent.hold([response], bytes, { isEncrypted, drop: () => void dropped.push(id) })
    assert.ok(Buffer.concat(held.parts as Buffer[]).equals(response), 'each client gets its own response')
    return { ...held, response }
  }
  return { unsent, dropped, respond }
}

test('any number of clients can wait for equal responses, which take the memory of one', () => {
  const { unsent, dropped, respond } = fixtureOf(4 * LARGE)
  const held = Array.from({ length: 100 }, (_, id) => respond(id, { content: id % 2 }))
  assert.deepEqual([unsent.bytes, dropped], [2 * LARGE, []])
  for (const { parts, response } of held.slice(2))
    assert.ok(parts.every((part) => (part as Buffer).buffer !== response.buffer))
  for (const { release } of held.slice(0, -1)) release()
  assert.equal(unsent.bytes, LARGE)
})

test('the encrypted copy of a response counts for each connection', () => {
  const { unsent, respond } = fixtureOf(10 * LARGE)
  const held = [1, 2, 3].map((id) => respond(id, { content: 0, isEncrypted: true }))
  assert.equal(unsent.bytes, 4 * LARGE)
  for (const { release } of held) release()
  assert.equal(unsent.bytes, 0)
})

test('beyond the limit, the oldest and the newest responses stay, and the connections of the others are closed', () => {
  const { unsent, dropped, respond } = fixtureOf(4 * LARGE)
  const held = [0, 1, 2, 3].map((id) => respond(id))
  assert.deepEqual([unsent.isFull, dropped], [true, []])
  respond(4)
  respond(5)
  assert.deepEqual(dropped, [2, 3])
  held[0]!.release()
  respond(6)
  respond(7)
  assert.deepEqual(dropped, [2, 3, 5], 'response 4 has become one of the oldest')
})

test('a response that exceeds the whole limit is sent, also beside stalled ones', () => {
  const { dropped, respond } = fixtureOf(4 * LARGE)
  respond(0)
  respond(1)
  respond(2, { bytes: 10 * LARGE, isEncrypted: true })
  assert.deepEqual(dropped, [])
})

test('the memory stays bounded, and a client that reads before half of it has been filled again is never closed', async () => {
  await eachSeed({ file: import.meta.url, count: 20 }, (seed) => {
    const random = seededRandom(seed)
    const [bytesMax, largestBytes] = [40 * LARGE, 3 * LARGE]
    const { unsent, dropped, respond } = fixtureOf(bytesMax)
    const unread = new Map<number, { release: () => void; addedBytes: number }>()
    let addedBytes = 0
    let dropCount = 0
    const release = (id: number): void => {
      unread.get(id)?.release()
      unread.delete(id)
    }
    for (let id = 0; id < 300; id++) {
      const content = random.below(60)
      const [bytes, isEncrypted] = [LARGE * (1 + (content % 3)), random.below(4) === 0]
      unread.set(id, { ...respond(id, { content, bytes, isEncrypted }), addedBytes })
      addedBytes += isEncrypted ? 2 * bytes : bytes
      assert.ok(unsent.bytes < bytesMax + 2 * largestBytes)
      for (const closed of new Set(dropped.splice(0))) {
        assert.ok(addedBytes - unread.get(closed)!.addedBytes >= bytesMax / 2)
        dropCount++
        release(closed)
      }
      if (random.below(2) === 0) release(random.below(id + 1))
    }
    for (const id of unread.keys()) release(id)
    assert.deepEqual([unsent.bytes, dropCount > 0], [0, true])
  })
})
