/**
 * Applies random event sequences to one partition's replicas, using the controller's real planners and logs modelled as
 * lists of numbers. Every elected leader must have all acknowledged records, and the partition must have a leader once
 * all brokers are back online.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '@ottla/base'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import { loadConfig } from '@ottla/config'
import {
  applyRevision,
  brokerDataKey,
  type ChangeSet,
  emptyImage,
  encodeBrokerData,
  encodePartitions,
  encodeSession,
  encodeTopic,
  type MetadataImage,
  NO_LEADER,
  type PartitionImage,
  partitionsKey,
  requiredInSync,
  sessionKey,
  topicKey,
} from '@ottla/metadata'
import { plaintext } from '../../testing/controller-fixture.ts'
import { livenessPlan } from '../../testing/plan-image.ts'
import { planRegisterBroker } from './broker-plans.ts'
import { planAlterPartitions } from './isr-plans.ts'
import { planBalanceLeaders, planElectLeaders, uncleanQueries } from './leader-election-plans.ts'
import { planUnregisterBroker } from './liveness-plans.ts'
import { possibleLeaders } from './partition-change.ts'
import { planAlterReassignments } from './reassignment-plans.ts'
import { partitionKey } from './replica-logs.ts'

const TOPIC = 'AAAAAAAAAAAAAAAAAAAAAQ'
const IDS = [1, 2, 3, 4]
const SEEDS = 200
const STEPS = 60
const config = loadConfig({ overrides: {} }).config

interface Machine {
  log: number[]
  /** The length of the log prefix that survives a power failure. */
  synced: number
  stoppedEpoch: number | null
  boots: number
  /** See `membership/data-generations.ts`. */
  generation: number
  copy: { readonly log: readonly number[]; readonly generation: number } | null
  /** The broker is registered, but fenced, while it opens its logs. */
  state: 'off' | 'starting' | 'running'
}

class Simulation {
  image: MetadataImage = emptyImage
  readonly history: string[] = []
  readonly #random: Random
  readonly #machines = new Map(IDS.map((id) => [id, newMachine()]))
  readonly #acknowledged = new Set<number>()
  #settings: { minInSync: number; isCaching: boolean }
  #incarnations = 0
  /** The leader epoch of each record, indexed by record number. */
  readonly #epochs = [-1]
  /** The broker incarnation that was the leader in each leader epoch. */
  readonly #leaders = new Map<number, string>()

  constructor(seed: number, isCaching: boolean) {
    this.#random = seededRandom(seed)
    this.#settings = { minInSync: 1 + this.#random.below(3), isCaching }
    for (const id of IDS) this.#startWhole(id)
    const replicas = [1, 2, 3].slice(0, 2 + this.#random.below(2))
    const partition = { index: 0, replicas, isr: replicas, leader: 1, leaderEpoch: 0, partitionEpoch: 0 }
    this.#put(partitionsKey(TOPIC, 0), encodePartitions([partition]))
    this.configure({})
  }

  get partition(): PartitionImage {
    return this.image.topicsById.get(TOPIC)!.partitions[0]!
  }

  /** Null if there is currently no leader. */
  get leader(): number | null {
    const { leader } = this.partition
    return leader !== NO_LEADER && this.image.brokers.get(leader)?.fenced === false && this.#isRunning(leader)
      ? leader
      : null
  }

  step(events: readonly string[]): void {
    const event = events[this.#random.below(events.length)]!
    const id = IDS[this.#random.below(IDS.length)]!
    this.#do(event, id)
    const { leader, isr, elr, lastKnownElr, replicas } = this.partition
    const sets = `replicas ${replicas}, isr ${isr}, elr ${elr}, last ${lastKnownElr}`
    this.history.push(`${event} ${id}: leader ${leader}, ${sets}, ${JSON.stringify(this.#settings)}`)
    this.check()
  }

  check(): void {
    if (this.leader === null) return
    const { log } = this.#machine(this.leader)
    const { incarnation } = this.image.brokers.get(this.leader)!
    assert.equal(
      this.#leaders.get(this.partition.leaderEpoch) ?? incarnation,
      incarnation,
      'Each leader epoch must have only one leader incarnation',
    )
    this.#leaders.set(this.partition.leaderEpoch, incarnation)
    const lost = [...this.#acknowledged].find((record) => !log.includes(record))
    assert.equal(lost, undefined, `Leader ${this.leader} lacks record ${lost}\n${this.history.slice(-20).join('\n')}`)
  }

  end(): void {
    for (const id of IDS) if (!this.#isRunning(id)) this.#startWhole(id)
    this.check()
  }

  endWell(): void {
    this.end()
    assert.notEqual(
      this.leader,
      null,
      `The partition has no leader at the end of the run\n${this.history.slice(-20).join('\n')}`,
    )
  }

  #do(event: string, id: number): void {
    const isRunning = this.#isRunning(id)
    if (event === 'produce') this.#produce()
    else if (event === 'join') this.#join(id)
    else if (event === 'reassign') this.#reassign(IDS.filter(() => this.#random.below(2) === 0))
    else if (event === 'take back') this.#reassign(null)
    else if (event === 'balance') this.#write(planBalanceLeaders(this.image, config))
    else if (event === 'configure') this.configure({ minInSync: 1 + this.#random.below(3) })
    else if (event === 'switch caching') this.configure({ isCaching: !this.#settings.isCaching })
    else if (event === 'start' && !isRunning) this.#start(id)
    else if (event === 'unregister' && !isRunning) this.#unregister(id)
    else if (event === 'stop' && isRunning) this.#end(id, event)
    else if (event === 'damage') this.#damage(id)
    else if (event === 'outage') this.#outage(id)
    else if (event === 'copy') this.#copy(id)
    else if (event === 'restore' && !isRunning) this.#restore(id)
    else if (event === 'kill' || event === 'power failure') this.#end(id, event)
  }

  #startWhole(id: number): void {
    while (!this.#isRunning(id)) this.#start(id)
  }

  /** Advances a broker's startup by one step. A broker first registers, and then starts a session. */
  #start(id: number): void {
    const machine = this.#machine(id)
    if (machine.state === 'starting') {
      const isPublished = this.#random.below(8) > 0
      this.#raiseGeneration(id, isPublished)
      // Without a session, the broker is not in the ISR or the ELR. If the metadata store has not recorded its data
      // generation, the broker crashes here. Otherwise its startup continues.
      machine.state = isPublished ? 'running' : 'off'
      if (!isPublished) return
      const { incarnation } = this.image.brokers.get(id)!
      this.#put(sessionKey(id), encodeSession({ incarnation, stopping: false }))
      return this.#applyLivenessPlans()
    }
    const incarnation = `incarnation-${++this.#incarnations}`
    const generations = new Map([[directoryOf(id), machine.generation]])
    const broker = {
      ...plaintext(id),
      incarnation,
      stoppedEpoch: machine.stoppedEpoch,
      generations,
      machine: `${id}/${machine.boots}`,
    }
    this.#write([planRegisterBroker(this.image, broker, { newClusterId: () => 'cluster' })])
    // Log recovery ends with an fsync.
    Object.assign(machine, { stoppedEpoch: null, synced: machine.log.length, state: 'starting' })
    this.#applyLivenessPlans()
  }

  #raiseGeneration(id: number, isPublished = true): void {
    const generation = this.image.revision
    this.#machine(id).generation = generation
    if (!isPublished) return
    this.#put(brokerDataKey(id), encodeBrokerData({ generation, directories: new Map([[directoryOf(id), '/data']]) }))
  }

  /** Takes a backup of the broker's data, and then advances time by one minute. */
  #copy(id: number): void {
    const machine = this.#machine(id)
    machine.copy = { log: [...machine.log], generation: machine.generation }
    if (this.#isRunning(id)) this.#raiseGeneration(id)
  }

  #restore(id: number): void {
    const machine = this.#machine(id)
    if (machine.copy === null) return
    const { log, generation } = machine.copy
    Object.assign(machine, { log: [...log], synced: log.length, generation, stoppedEpoch: null, state: 'off' })
  }

  #end(id: number, how: string): void {
    const machine = this.#machine(id)
    machine.state = 'off'
    if (how === 'stop') machine.stoppedEpoch = this.image.brokers.get(id)!.epoch
    if (how === 'power failure') {
      machine.log.length = machine.synced
      machine.boots++
    }
    this.#put(sessionKey(id), null)
    this.#applyLivenessPlans()
  }

  configure(changes: { minInSync?: number; isCaching?: boolean }): void {
    this.#settings = { ...this.#settings, ...changes }
    const { minInSync, isCaching } = this.#settings
    const configs = new Map([
      ['min.insync.replicas', `${minInSync}`],
      ['write.caching', `${isCaching}`],
    ])
    this.#put(topicKey(TOPIC), encodeTopic({ name: 't', partitionCount: 1, configs }))
    this.#applyLivenessPlans()
  }

  /** Produces with acks=all, or with acks=1 if the ISR is too small. */
  #produce(): void {
    if (this.leader === null) return
    const { isr } = this.partition
    const machine = this.#machine(this.leader)
    machine.log.push(this.#epochs.push(this.partition.leaderEpoch) - 1)
    const isEnough =
      possibleLeaders(this.partition).length === isr.length &&
      isr.length >= requiredInSync(this.partition, this.#settings.minInSync)
    if (!isEnough || !isr.every((id) => this.#isRunning(id))) return
    if (!this.#settings.isCaching) machine.synced = machine.log.length
    for (const id of isr) this.#follow(id)
    for (const record of machine.log) this.#acknowledged.add(record)
  }

  #join(id: number): void {
    const { leader, image } = this
    const { isr, replicas, leaderEpoch, partitionEpoch } = this.partition
    if (leader === null || !this.#isRunning(id) || isr.includes(id) || !replicas.includes(id)) return
    this.#follow(id)
    const wanted = [...isr, id].map((one) => ({ id: one, brokerEpoch: image.brokers.get(one)!.epoch }))
    const partitions = [{ topicId: TOPIC, index: 0, leaderEpoch, partitionEpoch, isr: wanted }]
    const request = { brokerId: leader, brokerEpoch: image.brokers.get(leader)!.epoch, partitions }
    this.#write(planAlterPartitions(image, [request], config).sets)
  }

  #follow(id: number): void {
    const [machine, { log }] = [this.#machine(id), this.#machine(this.leader!)]
    if (id === this.leader) return
    const firstOther = log.findIndex((record, i) => machine.log[i] !== record)
    const shared = firstOther === -1 ? log.length : firstOther
    machine.log = [...log]
    machine.synced = this.#settings.isCaching ? Math.min(machine.synced, shared) : log.length
  }

  #reassign(replicas: readonly number[] | null): void {
    const partitions = [{ topic: 't', index: 0, replicas }]
    const plan = planAlterReassignments(this.image, { allowsFactorChange: true, partitions }, config)
    if ('sets' in plan) this.#write(plan.sets)
  }

  #unregister(id: number): void {
    const plan = planUnregisterBroker(this.image, id, config)
    if (!('sets' in plan)) return
    this.#write(plan.sets)
    this.#machines.set(id, newMachine())
  }

  /** Occasionally the controller fails between two plans, and the next controller continues its work. */
  #applyLivenessPlans(): void {
    const options = { config, isGraceOver: this.#random.below(4) > 0, seenSessions: new Map() }
    for (let plans = 0; ; plans++) {
      const sets = livenessPlan(this.image, options)
      if (sets.length === 0) return this.#compareLogs()
      assert.ok(plans < 100, 'The plans do not converge')
      this.#write(sets.slice(0, this.#random.below(4) === 0 ? 1 : sets.length))
    }
  }

  /** Models an unclean recovery whose timeout never expires. */
  #compareLogs(): void {
    for (const { leaderEpoch, brokerIds } of uncleanQueries(this.image, null, config)) {
      const states = brokerIds.map((id) => {
        const { log } = this.#machine(id)
        const lastEpoch = log.length === 0 ? null : this.#epochs[log.at(-1)!]!
        return [id, this.#isRunning(id) ? { startOffset: 0, endOffset: log.length, lastEpoch } : 'silent'] as const
      })
      const known = new Map([[partitionKey(TOPIC, 0), { leaderEpoch, states: new Map(states) }]])
      const options = { config, known, recovery: 'complete' } as const
      this.#write(planElectLeaders(this.image, { election: 'unclean', partitions: null }, options).sets)
    }
  }

  /**
   * Simulates a crash that silently loses fsynced records, but only if another leader candidate has all acknowledged
   * records.
   */
  #damage(id: number): void {
    if (!this.#isRunning(id)) return
    const isComplete = (other: number): boolean => this.#acknowledged.isSubsetOf(new Set(this.#machine(other).log))
    if (!possibleLeaders(this.partition).some((other) => other !== id && isComplete(other))) return
    const machine = this.#machine(id)
    machine.synced = this.#random.below(machine.synced + 1)
    this.#end(id, 'power failure')
  }

  /**
   * Crashes all brokers at once, so that none is fenced. Only the leader retains its records, and it restarts first.
   */
  #outage(id: number): void {
    if (id !== this.leader) return
    for (const one of IDS.filter((other) => this.#isRunning(other))) {
      const machine = this.#machine(one)
      Object.assign(machine, { state: 'off' }, one === id ? {} : { log: [], synced: 0 })
      this.#put(sessionKey(one), null)
    }
    this.#start(id)
  }

  #machine(id: number): Machine {
    return this.#machines.get(id)!
  }

  #isRunning(id: number): boolean {
    return this.#machine(id).state === 'running'
  }

  #put(key: string, value: string | null): void {
    const revision = this.image.revision + 1
    this.image = applyRevision(this.image, revision, [{ key, value, revision }])
  }

  #write(sets: readonly ChangeSet[]): void {
    for (const { puts, deletes } of sets) {
      const revision = this.image.revision + 1
      const gone = deletes.map((key) => ({ key, value: null, revision }))
      this.image = applyRevision(this.image, revision, [...puts.map((put) => ({ ...put, revision })), ...gone])
    }
  }
}

function newMachine(): Machine {
  return { log: [], synced: 0, stoppedEpoch: null, boots: 0, generation: 0, copy: null, state: 'off' }
}

function directoryOf(id: number): string {
  return plaintext(id).directories[0]!
}

const ALWAYS = ['produce', 'produce', 'produce', 'join', 'join', 'start', 'start', 'kill', 'stop']
const ADMINS = ['balance', 'configure', 'reassign', 'take back', 'unregister']

interface LiveOptions {
  readonly isCaching: boolean
  readonly events: readonly string[]
  /** Whether the scenario may lose all replicas of a record. */
  readonly mayEndWithoutLeader?: boolean
}

async function live(options: LiveOptions): Promise<void> {
  await eachSeed({ file: import.meta.url, count: SEEDS }, (seed) => {
    const simulation = new Simulation(seed, options.isCaching)
    for (let step = 0; step < STEPS; step++) simulation.step([...ALWAYS, ...options.events])
    if (options.mayEndWithoutLeader) simulation.end()
    else simulation.endWell()
  })
}

test('every leader has all acknowledged records under any broker failures, reassignments and configuration changes', async () => {
  await live({ isCaching: false, events: [...ADMINS, 'power failure'] })
})

test('every leader has all acknowledged records, even if brokers restart with data restored from a stale backup', async () => {
  const events = ['balance', 'configure', 'power failure', 'copy', 'restore', 'restore']
  await live({ isCaching: false, events, mayEndWithoutLeader: true })
})

test('every leader has all acknowledged records, even if a reassignment has left a single replica that is then restored', async () => {
  const events = ['reassign', 'take back', 'copy', 'restore', 'restore']
  await live({ isCaching: false, events, mayEndWithoutLeader: true })
})

test('with write.caching, every leader has all acknowledged records as long as no machine fails', async () => {
  await live({ isCaching: true, events: [...ADMINS, 'switch caching'] })
})

test('every leader has all acknowledged records, even if a crash destroys fsynced records on all but one leader candidate', async () => {
  await live({ isCaching: false, events: ['balance', 'configure', 'power failure', 'damage', 'damage', 'outage'] })
})
