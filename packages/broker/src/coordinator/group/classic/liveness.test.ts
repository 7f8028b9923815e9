/**
 * Tests classic members that follow the protocol while other members join and leave, the log rejects records, and the
 * coordinator fails over. No member that keeps sending heartbeats is removed, and all members converge on one
 * generation.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { errorName } from '@ottla/protocol'
import { ClassicFixture } from '../testing/classic-fixture.ts'
import type { TestTicket } from '../testing/transcript.ts'
import type { JoinReply, SyncReply } from './classic-replies.ts'

/** The maximum heartbeat interval, which is below the session timeout of 10 s. */
const BETWEEN_HEARTBEATS_MS_MAX = 8000

class Consumer {
  readonly #fixture: ClassicFixture
  memberId = ''
  generation = -1
  #joining: TestTicket<JoinReply> | null = null
  #syncing: TestTicket<SyncReply> | null = null
  /** Whether the member is part of a generation that was written to the log, so that it survives any failover. */
  #isWritten = false
  isStable = false

  constructor(fixture: ClassicFixture) {
    this.#fixture = fixture
  }

  /** Performs the consumer's next action. All consumers do this after each event. */
  act(): void {
    while (this.#joining?.isCompleted || this.#syncing?.isCompleted) {
      if (this.#joining?.isCompleted) this.#joined(this.#joining.reply)
      if (this.#syncing?.isCompleted) this.#synced(this.#syncing.reply)
    }
    if (this.#joining !== null || this.#syncing !== null) return
    if (this.isStable) this.#beat()
    else this.#join()
  }

  leave(): void {
    if (this.isStable) this.#fixture.leave({ memberId: this.memberId })
    if (this.isStable) this.#forget()
  }

  #join(): void {
    this.isStable = false
    this.#joining = this.#fixture.join({ memberId: this.memberId })
  }

  #joined(reply: JoinReply): void {
    this.#joining = null
    if (!this.#isFine(reply.errorCode)) {
      if (errorName(reply.errorCode) === 'MEMBER_ID_REQUIRED') this.memberId = reply.memberId
      return this.#join()
    }
    const { memberId, generationId, leader, members } = reply
    this.memberId = memberId
    this.generation = generationId!
    const assignments = Object.fromEntries(leader === memberId ? members.map((each) => [each.memberId, 'some']) : [])
    this.#syncing = this.#fixture.sync({ memberId, generation: this.generation, assignments })
  }

  #synced({ errorCode }: SyncReply): void {
    this.#syncing = null
    if (!this.#isFine(errorCode ?? 0)) return this.#join()
    this.isStable = true
    this.#isWritten = true
  }

  #beat(): void {
    const error = this.#fixture.heartbeat(this.memberId, this.generation)
    if (error === 'UNKNOWN_MEMBER_ID') this.#thrownOut()
    if (error !== 'NONE') this.#join()
  }

  #isFine(code: number): boolean {
    if (errorName(code) === 'UNKNOWN_MEMBER_ID') this.#thrownOut()
    return code === 0
  }

  #thrownOut(): void {
    assert.ok(!this.#isWritten, `${this.memberId} has followed the protocol, but is unknown`)
    this.#forget()
  }

  #forget(): void {
    this.memberId = ''
    this.isStable = false
    this.#isWritten = false
  }
}

type Act = { readonly kind: 'time'; readonly ms: number } | { readonly kind: 'leave' | 'come' | 'reject' | 'failOver' }

const act: fc.Arbitrary<Act> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({ kind: fc.constant('time' as const), ms: fc.nat(BETWEEN_HEARTBEATS_MS_MAX) }),
  },
  { weight: 3, arbitrary: fc.record({ kind: fc.constantFrom('leave' as const, 'come', 'reject', 'failOver') }) },
)

function live(fixture: ClassicFixture, consumers: Consumer[], { kind, ...more }: Act): void {
  if (kind === 'time') fixture.advance((more as { ms: number }).ms)
  else if (kind === 'reject') fixture.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
  else if (kind === 'failOver') fixture.failOver()
  else if (kind === 'come' && consumers.length < 6) consumers.push(new Consumer(fixture))
  else if (kind === 'leave') consumers.at(-1)!.leave()
}

test('members that follow the protocol are never removed, and all converge on one generation', async () => {
  await fc.assert(
    fc.property(fc.array(act, { minLength: 10, maxLength: 80, size: 'max' }), (acts) => {
      const fixture = new ClassicFixture()
      const consumers = [new Consumer(fixture), new Consumer(fixture)]
      for (const each of acts) {
        live(fixture, consumers, each)
        for (const consumer of consumers) consumer.act()
      }
      fixture.transcript.rejectNext(null)
      for (let rounds = 0; rounds < 60; rounds++) {
        fixture.advance(3000)
        for (const consumer of consumers) consumer.act()
      }
      assert.ok(consumers.every(({ isStable }) => isStable))
      assert.deepEqual(new Set(consumers.map(({ generation }) => generation)).size, 1)
    }),
    { numRuns: 100 },
  )
})
