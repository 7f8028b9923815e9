/**
 * Runs the sweep of broker 1, and its offset queries, against a model of one replicated partition with clean elections.
 * Replication, elections and metadata updates interleave with each request. No replica that can be elected may
 * reference a deleted, unmerged object.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '@ottla/base'
import { bytesSource } from '@ottla/base/objects'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import type { MetadataImage, PartitionImage } from '@ottla/metadata'
import { errorCode, type RequestInputOf } from '@ottla/protocol'
import type { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { objectKey } from '@ottla/storage'
import { DeletedObjects } from '@ottla/storage/diskless'
import { LeaderOffsets, type LeaderOffsetsOptions } from '../coordinator/runtime/leader-offsets.ts'
import { ObjectSweep } from '../partition/diskless/object-sweep.ts'

const OWN = 1
const BROKERS = [1, 2, 3]
const MIN_ISR = 2
const WRITER = 'AAAAAAAAAAAAAAAAAAAAAA'
const [LATEST, DEBUG_REPLICA] = [-1, -2]
const CONFIGS = new Map([['diskless.enable', 'true']])

type State = Required<Pick<PartitionImage, 'leader' | 'leaderEpoch' | 'isr' | 'elr' | 'lastKnownElr'>>

interface Replica {
  /** The key of each batch's object. */
  readonly log: string[]
  /** The last state that the broker has received. */
  state: State
}

class PartitionModel {
  readonly store = new MemoryObjectStore()
  readonly writer = { id: WRITER, completedNumber: 0, stillReferenced: () => [] }
  readonly #random: Random
  readonly #replicas = new Map<number, Replica>()
  #state: State = { leader: OWN, leaderEpoch: 0, isr: BROKERS, elr: [], lastKnownElr: [] }
  #mergedEnd = 0
  #foreignObjects = 0
  #isHealed = false

  constructor(random: Random) {
    this.#random = random
    for (const id of BROKERS) this.#replicas.set(id, { log: [], state: this.#state })
  }

  replica(id: number): Replica {
    return this.#replicas.get(id)!
  }

  get #electable(): number[] {
    return [...this.#state.isr, ...this.#state.elr, ...this.#state.lastKnownElr]
  }

  /** Takes fewer than `stepsMax` random steps. */
  async advance(stepsMax: number): Promise<void> {
    for (let steps = this.#isHealed ? 0 : this.#random.below(stepsMax); steps > 0; steps--) {
      const [id, choice] = [1 + this.#random.below(BROKERS.length), this.#random.below(20)]
      if (choice < 3) await this.#append(id)
      else if (choice < 8) this.learn(id)
      else if (choice < 13) this.#fetch(id)
      else if (choice < 17) this.#merge()
      else if (choice < 19) this.#elect(id)
      else this.#shrinkIsr(id)
    }
  }

  learn(id: number): void {
    this.replica(id).state = this.#state
  }

  /** A deposed leader appends until it learns of the election. */
  async #append(id: number): Promise<void> {
    const { log, state } = this.replica(id)
    if (state.leader !== id) return
    const number = id === OWN ? this.writer.completedNumber++ : this.#foreignObjects++
    const key = objectKey('c', { writer: WRITER, brokerId: id, number, bytes: 1 })
    await this.store.put(key, bytesSource(Buffer.alloc(1)))
    log.push(key)
  }

  #isCurrent(id: number): boolean {
    return this.replica(id).state.leaderEpoch === this.#state.leaderEpoch
  }

  #sharedEnd(id: number): number {
    const [{ log }, leader] = [this.replica(id), this.replica(this.#state.leader)]
    const at = log.findIndex((key, offset) => key !== leader.log[offset])
    return at < 0 ? log.length : at
  }

  /** Truncates a divergent tail, or else catches up and joins the ISR. */
  #fetch(id: number): void {
    const { leader, isr } = this.#state
    if (id === leader || !this.#isCurrent(id) || !this.#isCurrent(leader)) return
    const { log } = this.replica(id)
    if (log.splice(this.#sharedEnd(id)).length > 0) return
    log.push(...this.replica(leader).log.slice(log.length))
    if (!isr.includes(id)) this.#state = { ...this.#state, isr: [...isr, id], elr: [], lastKnownElr: [] }
  }

  #merge(): void {
    const { leader, isr } = this.#state
    if (isr.length >= MIN_ISR && this.#isCurrent(leader))
      this.#mergedEnd = Math.min(...isr.map((id) => this.#sharedEnd(id)))
  }

  #elect(id: number): void {
    const { isr, leaderEpoch } = this.#state
    if (!this.#electable.includes(id)) return
    const others = { isr: [id], elr: this.#electable.filter((one) => one !== id), lastKnownElr: [] }
    this.#state = { ...this.#state, ...(!isr.includes(id) && others), leader: id, leaderEpoch: leaderEpoch + 1 }
  }

  #shrinkIsr(id: number): void {
    if (id === this.#state.leader || !this.#state.isr.includes(id)) return
    const isr = this.#state.isr.filter((one) => one !== id)
    const list = this.#random.below(2) === 0 ? 'elr' : 'lastKnownElr'
    this.#state = { ...this.#state, isr, ...(isr.length < MIN_ISR && { [list]: [id] }) }
  }

  /** Ends the faults, and lets all replicas catch up. */
  heal(): void {
    this.#isHealed = true
    for (const id of BROKERS) this.learn(id)
    for (const id of [...BROKERS, ...BROKERS]) this.#fetch(id)
    for (const id of BROKERS) this.learn(id)
    this.#merge()
  }

  /** The replica as the broker's own code sees it. */
  partition(id: number) {
    const { log, state } = this.replica(id)
    const local = { isUsable: true, logStartOffset: Math.min(this.#mergedEnd, log.length) }
    const { leader, leaderEpoch } = state
    return { isLeader: leader === id, leaderEpoch, logEndOffset: log.length, log: local, recovery: { isActive: false } }
  }

  async listOffsets(id: number, { replicaId, topics }: RequestInputOf<typeof ListOffsets>) {
    await this.advance(3)
    if (!this.#isHealed && this.#random.below(10) === 0) throw new Error('The request has timed out')
    const { timestamp, currentLeaderEpoch } = topics![0]!.partitions![0]!
    const { isLeader, leaderEpoch, logEndOffset, log } = this.partition(id)
    const isServed = (isLeader || replicaId === DEBUG_REPLICA) && [-1, leaderEpoch].includes(currentLeaderEpoch!)
    const offset = timestamp === LATEST ? logEndOffset : log.logStartOffset
    const result = isServed ? { errorCode: 0, offset } : { errorCode: errorCode('FENCED_LEADER_EPOCH'), offset: -1 }
    return { topics: [{ partitions: [{ partitionIndex: 0, ...result }] }] }
  }

  async check(): Promise<void> {
    const stored = new Set((await this.store.list('diskless/')).map(({ key }) => key))
    for (const id of this.#electable) {
      const at = this.replica(id).log.findIndex((key, offset) => offset >= this.#mergedEnd && !stored.has(key))
      assert.ok(at < 0, `Broker ${id} can be elected, but the object of its offset ${at} is deleted`)
    }
  }
}

function sweepOf(model: PartitionModel): ObjectSweep {
  const { store, writer } = model
  const image = (): MetadataImage => {
    const partitions = [{ index: 0, replicas: BROKERS, ...model.replica(OWN).state }]
    const topicsById = new Map([['id', { id: 'id', name: 't', configs: CONFIGS, partitions }]])
    return { clusterId: 'c', topicsById } as unknown as MetadataImage
  }
  const offsets = new LeaderOffsets({
    brokerId: OWN,
    image,
    partitions: { find: () => model.partition(OWN) },
    lines: { send: (id: number, _: unknown, request: never) => model.listOffsets(id, request) },
  } as unknown as LeaderOffsetsOptions)
  const confirm = async (): Promise<boolean> => {
    model.learn(OWN)
    await model.advance(3)
    return true
  }
  return new ObjectSweep({
    store,
    image,
    brokerId: OWN,
    clock: new FakeTime(),
    logger: new MemoryLogger(),
    deleted: new DeletedObjects({ store, clusterId: () => 'c' }),
    writer: () => writer,
    isController: () => false,
    session: { isLive: () => true, confirm },
    queryLeaders: async (_, which) => {
      const offset = (await offsets.of(new Map([['id', [0]]]), which))('id', 0)
      return () => (typeof offset === 'number' ? offset : null)
    },
    roundMsMax: () => Number.POSITIVE_INFINITY,
  })
}

test('a sweep deletes no object that an electable replica needs, and all objects once the replicas agree', async () => {
  await eachSeed({ file: import.meta.url, count: 100 }, async (seed) => {
    const model = new PartitionModel(seededRandom(seed))
    const sweep = sweepOf(model)
    for (let runs = 0; runs < 60; runs++) {
      await model.advance(8)
      await sweep.run()
      await model.check()
    }
    model.heal()
    for (const _ of [1, 2]) await sweep.run()
    assert.deepEqual(await model.store.list(`diskless/c/${OWN}/`), [])
  })
})
