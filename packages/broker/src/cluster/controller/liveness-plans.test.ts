import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { loadConfig } from '@ottla/config'
import {
  applyRevision,
  brokerDataKey,
  brokerKey,
  type ChangeSet,
  configDocumentKey,
  emptyImage,
  encodeBrokerData,
  encodeConfig,
  encodeFeatures,
  encodePartitions,
  encodeSession,
  encodeSupports,
  encodeTopic,
  FEATURES_KEY,
  type MetadataImage,
  type PartitionImage,
  partitionsKey,
  requiredInSync,
  sessionKey,
  supportsKey,
  topicKey,
} from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { plaintext } from '../../testing/controller-fixture.ts'
import {
  type ChangedFields,
  type Cluster,
  changedFields,
  clusterImage,
  livenessPlan,
  partitionIn,
  TOPIC_ID,
  written,
} from '../../testing/plan-image.ts'
import { missingDirectories, planRegisterBroker } from './broker-plans.ts'
import { type LivenessOptions, mayRejoinSoon, needsReconciling, planUnregisterBroker } from './liveness-plans.ts'

const TOPIC = TOPIC_ID

/** The brokers have a minimum, so topics get no automatic one (automatic-minimum.test.ts). */
const configWith = (settings = {}) => loadConfig({ overrides: { 'min.insync.replicas': '1', ...settings } }).config

/** Keyed by log directory id. */
type Generations = { readonly [directory: string]: number }

interface Start {
  readonly stoppedEpoch?: number | null
  readonly generations?: Generations
  /** The indexes of the partitions in each log directory. */
  readonly logs?: { readonly [directory: string]: readonly number[] }
}

/** Holds the documents of the metadata store, and applies the controller's plans to them. */
class Metadata {
  image: MetadataImage = emptyImage
  #config
  #incarnations = 0

  constructor(settings: { [key: string]: string } = {}) {
    this.#config = configWith(settings)
  }

  configure(settings: { [key: string]: string }): void {
    this.#config = configWith(settings)
  }

  put(key: string, value: string | null): void {
    const revision = this.image.revision + 1
    this.image = applyRevision(this.image, revision, [{ key, value, revision }])
  }

  write(set: ChangeSet): void {
    const revision = this.image.revision + 1
    const puts = set.puts.map(({ key, value }) => ({ key, value, revision }))
    this.image = applyRevision(this.image, revision, puts)
  }

  topic(...partitions: readonly Partial<PartitionImage>[]): void {
    this.topicNamed('t', partitions)
  }

  topicNamed(name: string, partitions: readonly Partial<PartitionImage>[]): void {
    const full = partitions.map((fields, index) => ({
      index,
      replicas: [1, 2, 3],
      isr: [1, 2, 3],
      leader: 1,
      leaderEpoch: 0,
      partitionEpoch: 0,
      ...fields,
    }))
    this.put(partitionsKey(TOPIC, 0), encodePartitions(full))
    this.put(topicKey(TOPIC), encodeTopic({ name, partitionCount: full.length, configs: new Map() }))
  }

  configureTopic(configs: { [key: string]: string }): void {
    const { name, partitions } = this.image.topicsById.get(TOPIC)!
    const document = { name, partitionCount: partitions.length, configs: new Map(Object.entries(configs)) }
    this.put(topicKey(TOPIC), encodeTopic(document))
  }

  register(
    id: number,
    directories = [`directory-of-${id}`],
    { stoppedEpoch = null, generations = {}, logs = {} }: Start = {},
  ): void {
    const incarnation = `incarnation-${++this.#incarnations}`
    const known = { directories, stoppedEpoch, generations: new Map(Object.entries(generations)) }
    const hasLog = (directory: string, { index }: { index: number }) => logs[directory]?.includes(index) === true
    const broker = { ...plaintext(id), incarnation, hasLog, ...known }
    this.write(planRegisterBroker(this.image, broker, { newClusterId: () => 'cluster' }))
  }

  /** Starts a session of the registered incarnation. */
  alive(id: number, stopping = false): void {
    const { incarnation } = this.image.brokers.get(id)!
    this.put(sessionKey(id), encodeSession({ incarnation, stopping }))
  }

  come(...ids: readonly number[]): void {
    for (const id of ids) this.register(id, undefined, { stoppedEpoch: this.image.brokers.get(id)?.epoch ?? null })
    for (const id of ids) this.alive(id)
    this.reconcile()
  }

  /** Restarts the broker after a clean shutdown or a crash. */
  comeBack(id: number, after: 'stop' | 'crash'): void {
    this.register(id, undefined, { stoppedEpoch: after === 'stop' ? this.image.brokers.get(id)!.epoch : null })
    this.alive(id)
    this.reconcile()
  }

  dies(id: number): void {
    this.put(sessionKey(id), null)
  }

  unregister(id: number): void {
    const plan = planUnregisterBroker(this.image, id, this.#config)
    assert.ok(!(plan instanceof ProtocolError))
    for (const set of plan.sets) {
      this.write(set)
      for (const key of set.deletes) this.put(key, null)
    }
  }

  unregisterError(id: number): string | null {
    const plan = planUnregisterBroker(this.image, id, this.#config)
    return plan instanceof ProtocolError ? plan.error : null
  }

  /** Applies plans one after the other, as the controller does. Returns the number of commits. */
  reconcile({ isGraceOver = true } = {}): number {
    for (let commits = 0; commits < 100;) {
      const sets = livenessPlan(this.image, { config: this.#config, isGraceOver, seenSessions: new Map() })
      if (sets.length === 0) return commits
      for (const set of sets) this.write(set)
      commits += sets.length
    }
    return assert.fail('The plans do not converge')
  }

  partition(index = 0): [leader: number, isr: readonly number[], elr: readonly number[], leaderEpoch: number] {
    const { leader, isr, elr = [], leaderEpoch } = this.image.topicsById.get(TOPIC)!.partitions[index]!
    return [leader, isr, elr, leaderEpoch]
  }

  needsReconciling(before: MetadataImage): boolean {
    return needsReconciling(before, this.image, this.#config)
  }

  inDoubt(): readonly number[] {
    return this.image.topicsById.get(TOPIC)!.partitions[0]!.lastKnownElr ?? []
  }

  fenced(): number[] {
    return [...this.image.brokers.values()].filter((broker) => broker.fenced).map(({ id }) => id)
  }
}

function cluster(settings: { [key: string]: string } = {}): Metadata {
  const metadata = new Metadata(settings)
  metadata.come(1, 2, 3)
  metadata.topic({}, { replicas: [2, 3, 1], leader: 2 })
  assert.equal(metadata.reconcile(), 0)
  return metadata
}

test('a newly registered broker is fenced until it has a session', () => {
  const metadata = new Metadata()
  metadata.register(1)
  metadata.reconcile()
  assert.deepEqual(metadata.fenced(), [1])
  metadata.alive(1)
  metadata.reconcile()
  assert.deepEqual(metadata.fenced(), [])
})

test('a broker without a session is fenced and leaves the ISRs, and the next in-sync replica is elected', () => {
  const metadata = cluster()
  metadata.dies(1)
  metadata.reconcile()
  assert.deepEqual(metadata.fenced(), [1])
  assert.deepEqual(metadata.partition(0), [2, [2, 3], [], 1])
  assert.deepEqual(metadata.partition(1), [2, [2, 3], [], 0])
})

test('a newly elected controller does not fence brokers without a session', () => {
  const metadata = cluster()
  metadata.dies(1)
  assert.equal(metadata.reconcile({ isGraceOver: false }), 0)
})

test('a sole replica that remains the leader across a crash gets a new leader epoch, so that consumers detect truncation', () => {
  const metadata = new Metadata()
  metadata.come(1)
  metadata.topic({ replicas: [1], isr: [1] })
  metadata.dies(1)
  metadata.comeBack(1, 'crash')
  assert.deepEqual(metadata.partition(), [1, [1], [], 1])
})

test('the last in-sync replica moves to the ELR when fenced, and is re-elected in a new epoch when it rejoins', () => {
  const metadata = cluster({ 'min.insync.replicas': '1' })
  for (const id of [3, 2, 1]) {
    metadata.dies(id)
    metadata.reconcile()
  }
  assert.deepEqual(metadata.partition(), [-1, [], [1], 1])
  metadata.come(2)
  assert.deepEqual(metadata.partition(), [-1, [], [1], 1])
  metadata.come(1)
  assert.deepEqual(metadata.partition(), [1, [1], [], 2])
})

test('a replica joins the ELR if its removal shrinks the ISR below min.insync.replicas', () => {
  const metadata = cluster({ 'min.insync.replicas': '2' })
  for (const id of [3, 2, 1]) {
    metadata.dies(id)
    metadata.reconcile()
  }
  assert.deepEqual(metadata.partition(), [-1, [], [2, 1], 1])
  metadata.come(2)
  assert.deepEqual(metadata.partition(), [2, [2], [1], 2])
})

test('a restarted standalone broker regains leadership with a single metadata change per partition', () => {
  const metadata = new Metadata()
  metadata.come(1)
  metadata.topic({ replicas: [1], isr: [1] })
  metadata.dies(1)
  metadata.register(1)
  assert.equal(metadata.reconcile({ isGraceOver: false }), 0)
  metadata.alive(1)
  assert.equal(metadata.reconcile({ isGraceOver: false }), 2)
  assert.deepEqual(metadata.partition(), [1, [1], [], 1])
})

test('a broker that restarts before being fenced loses leadership of its partitions', () => {
  const metadata = cluster()
  metadata.dies(1)
  metadata.register(1)
  metadata.reconcile()
  assert.deepEqual(metadata.partition(), [2, [2, 3], [], 1])
  metadata.alive(1)
  metadata.reconcile()
  assert.deepEqual(metadata.fenced(), [])
  assert.deepEqual(metadata.partition(), [2, [2, 3], [], 1])
})

test('a broker in controlled shutdown hands over leadership of every partition that another replica can lead', () => {
  const metadata = cluster()
  metadata.alive(1, true)
  metadata.reconcile()
  assert.deepEqual(metadata.fenced(), [])
  assert.deepEqual(metadata.partition(0), [2, [2, 3], [], 1])
})

test('a broker that restarts with an empty disk is never in the ELR (KIP-903, KIP-966)', () => {
  const metadata = cluster({ 'min.insync.replicas': '1' })
  for (const id of [3, 2, 1]) {
    metadata.dies(id)
    metadata.reconcile()
  }
  metadata.register(1, ['another-directory'])
  metadata.alive(1)
  metadata.reconcile()
  assert.deepEqual(metadata.fenced(), [2, 3])
  assert.deepEqual(metadata.partition(), [-1, [], [], 1])
})

test('a replica that lost its disk leaves the ISR and the ELR even while the partition has no leader', () => {
  for (const isr of [[1], [1, 2]]) {
    const metadata = cluster({ 'min.insync.replicas': '2' })
    for (const id of [3, 2]) metadata.dies(id)
    metadata.reconcile()
    metadata.topic(
      { isr, ...(isr.includes(2) ? {} : { elr: [2] }), leaderEpoch: 1, partitionEpoch: 2 },
      { isr: [], leader: -1 },
    )
    metadata.dies(1)
    metadata.register(1, undefined, { stoppedEpoch: metadata.image.brokers.get(1)!.epoch })
    metadata.register(2, ['another-directory'])
    metadata.alive(2)
    metadata.reconcile({ isGraceOver: false })
    assert.deepEqual(metadata.fenced(), [1, 3])
    assert.deepEqual(metadata.partition(), [-1, [], [1], 2])
  }
})

test('a replica with stale data is removed from the ISR and the ELR, and an up-to-date replica is not', () => {
  const comesBack = (generations: Generations): Metadata => {
    const metadata = cluster({ 'min.insync.replicas': '2' })
    const directories = new Map(['directory-of-1', 'y'].map((id) => [id, `/${id}`]))
    metadata.put(brokerDataKey(1), encodeBrokerData({ generation: 5, directories }))
    for (const id of [3, 2, 1]) {
      metadata.dies(id)
      metadata.reconcile()
    }
    assert.deepEqual(metadata.partition(), [-1, [], [2, 1], 1])
    metadata.register(1, ['directory-of-1', 'y', 'z'], {
      generations,
      stoppedEpoch: metadata.image.brokers.get(1)!.epoch,
    })
    // Register again, as if the broker had crashed after the first registration. The result must be the same.
    metadata.register(1, ['directory-of-1', 'y', 'z'], {
      generations,
      stoppedEpoch: metadata.image.brokers.get(1)!.epoch,
    })
    metadata.alive(1)
    metadata.reconcile()
    return metadata
  }
  assert.deepEqual(comesBack({ 'directory-of-1': 5, y: 5, z: 0 }).partition(), [1, [1], [2], 2], 'z was not in use')
  assert.deepEqual(
    comesBack({ 'directory-of-1': 6, y: 5, z: 0 }).partition(),
    [1, [1], [2], 2],
    'the process was killed between updating two directories',
  )
  for (const old of [{ 'directory-of-1': 4, y: 5 }, { 'directory-of-1': 5, y: 4 }, { 'directory-of-1': 5 }]) {
    const metadata = comesBack(old)
    assert.deepEqual(metadata.partition(), [-1, [], [2], 1], JSON.stringify(old))
    metadata.come(2)
    assert.deepEqual(metadata.partition(), [2, [2], [], 2])
  }
})

test('a log directory that is absent after a restart is reported as missing while a partition depends on its data', () => {
  const metadata = cluster()
  const missing = (directories: readonly string[]) => missingDirectories(metadata.image, { id: 1, directories })
  assert.deepEqual(
    [...missing([])],
    [['directory-of-1', 'directory.id=directory-of-1']],
    'the registration was written by an earlier version',
  )
  const directories = new Map([['directory-of-1', '/x']])
  metadata.put(brokerDataKey(1), encodeBrokerData({ generation: 5, directories, missing: new Map([['y', '/y']]) }))
  assert.deepEqual([...missing([])].toSorted(), [
    ['directory-of-1', '/x'],
    ['y', '/y'],
  ])
  assert.deepEqual([...missing(['directory-of-1', 'y'])], [])
})

test('lowering min.insync.replicas clears the ELR, and raising the setting again does not restore the ELR', () => {
  const metadata = cluster({ 'min.insync.replicas': '2' })
  for (const id of [3, 2]) {
    metadata.dies(id)
    metadata.reconcile()
  }
  assert.deepEqual(metadata.partition(), [1, [1], [2], 0])
  const before = metadata.image
  metadata.configureTopic({ 'min.insync.replicas': '1' })
  assert.ok(metadata.needsReconciling(before))
  metadata.reconcile()
  assert.deepEqual(metadata.partition(), [1, [1], [], 0])
  metadata.configureTopic({})
  metadata.dies(1)
  metadata.reconcile()
  metadata.come(2)
  assert.deepEqual(
    metadata.partition(),
    [-1, [], [1], 1],
    'only broker 1 has the records that were acknowledged meanwhile',
  )
})

test('the election waits for a log comparison if no replica is known to be complete, even with unclean elections enabled', () => {
  const metadata = cluster({ 'min.insync.replicas': '1', 'unclean.leader.election.enable': 'true' })
  for (const id of [3, 2, 1]) {
    metadata.dies(id)
    metadata.reconcile()
  }
  metadata.come(3)
  assert.deepEqual(metadata.partition(), [-1, [], [1], 1])
})

test('reconciliation reaches the same final state if the controller fails over after any commit', () => {
  for (let stopAfter = 0; stopAfter < 6; stopAfter++) {
    const metadata = cluster()
    metadata.dies(1)
    const config = configWith()
    let commits = 0
    for (const set of livenessPlan(metadata.image, { config, isGraceOver: true, seenSessions: new Map() })) {
      if (commits++ < stopAfter) metadata.write(set)
    }
    metadata.come(1)
    assert.deepEqual(metadata.fenced(), [], `after ${stopAfter} commits`)
    const [leader, isr] = metadata.partition()
    assert.ok(isr.includes(leader))
  }
})

test('internal topics gain replicas as brokers join, unless their replication factor is configured', () => {
  for (const [settings, expected] of [
    [{}, 3],
    [{ 'offsets.topic.replication.factor': '1' }, 1],
  ] as const) {
    const metadata = new Metadata(settings)
    metadata.come(1)
    metadata.topicNamed('__consumer_offsets', [{ replicas: [1], isr: [1] }])
    metadata.come(2)
    metadata.come(3)
    metadata.come(4)
    const [partition] = metadata.image.topicsById.get(TOPIC)!.partitions
    assert.equal(partition!.replicas.length, expected)
    assert.deepEqual([partition!.leader, partition!.isr, partition!.leaderEpoch], [1, [1], 0])
    assert.equal(requiredInSync(partition!, 2), 1, 'the topic stays writable')
  }
})

test('replicas of internal topics are removed from an unregistered broker, and replaced if possible', () => {
  const metadata = new Metadata({})
  metadata.come(1, 2, 3, 4)
  metadata.topicNamed('__consumer_offsets', [{ replicas: [3, 1, 2], isr: [3, 1, 2], leader: 3 }])
  const replicasWithout = (id: number): readonly number[] => {
    metadata.dies(id)
    metadata.reconcile()
    assert.equal(metadata.image.topicsById.get(TOPIC)!.partitions[0]!.replicas.length, 3, 'the broker may come back')
    metadata.unregister(id)
    metadata.reconcile()
    return metadata.image.topicsById.get(TOPIC)!.partitions[0]!.replicas
  }
  assert.deepEqual(replicasWithout(3), [1, 2, 4])
  assert.deepEqual(replicasWithout(4), [1, 2])
})

test('replacing the replicas of unregistered brokers preserves the effective min.insync.replicas', () => {
  const metadata = new Metadata({ 'min.insync.replicas': '2' })
  metadata.come(1, 2, 3, 4, 5)
  metadata.topicNamed('__transaction_state', [{}])
  for (const id of [2, 3]) {
    metadata.dies(id)
    metadata.reconcile()
    metadata.unregister(id)
  }
  metadata.reconcile()
  const [partition] = metadata.image.topicsById.get(TOPIC)!.partitions
  assert.deepEqual([partition!.replicas, partition!.isr], [[1, 4, 5], [1]])
  assert.equal(requiredInSync(partition!, 2), 2)
})

test('a permanently removed broker can be unregistered, and rejoins as a new broker', () => {
  const metadata = cluster()
  metadata.dies(3)
  metadata.reconcile()
  metadata.unregister(3)
  assert.deepEqual([...metadata.image.brokers.keys(), ...metadata.image.supports.keys()], [1, 2, 1, 2])
  assert.deepEqual(metadata.partition(0), [1, [1, 2], [], 0])
  metadata.come(3)
  assert.deepEqual(metadata.fenced(), [])
})

test('a broker cannot be unregistered if it is live, is unknown, or has the only complete replica of a partition', () => {
  const metadata = cluster({ 'min.insync.replicas': '1' })
  assert.equal(metadata.unregisterError(1), 'INVALID_REQUEST')
  assert.equal(metadata.unregisterError(9), 'BROKER_ID_NOT_REGISTERED')
  for (const id of [3, 2, 1]) {
    metadata.dies(id)
    metadata.reconcile()
  }
  assert.equal(metadata.unregisterError(1), 'INVALID_REQUEST')
  metadata.unregister(2)
  metadata.come(2)
  assert.deepEqual(
    metadata.partition(),
    [-1, [], [1], 1],
    'a new broker with the same id and an empty disk does not become the leader',
  )
})

test('with ELR disabled, the broker of the last in-sync replica cannot be unregistered', () => {
  const metadata = cluster({ 'min.insync.replicas': '1' })
  metadata.put(FEATURES_KEY, encodeFeatures(new Map()))
  for (const id of [3, 2, 1]) {
    metadata.dies(id)
    metadata.reconcile()
  }
  assert.deepEqual(metadata.partition(), [-1, [1], [], 1])
  assert.equal(metadata.unregisterError(1), 'INVALID_REQUEST')
})

test('with ELR disabled, the last in-sync replica is not elected if it restarts with an empty disk', () => {
  const metadata = cluster({ 'min.insync.replicas': '1' })
  metadata.put(FEATURES_KEY, encodeFeatures(new Map()))
  for (const id of [3, 2, 1]) {
    metadata.dies(id)
    metadata.reconcile()
  }
  metadata.register(1, ['another-directory'])
  metadata.alive(1)
  metadata.reconcile()
  metadata.come(2)
  assert.deepEqual(metadata.fenced(), [3])
  assert.deepEqual(metadata.partition(), [-1, [], [], 1])
})

/** Returns a cluster in which all three brokers have failed, in the order 3, 2, 1. */
function allDied(): Metadata {
  const metadata = cluster({ 'min.insync.replicas': '2' })
  for (const id of [3, 2, 1]) {
    metadata.dies(id)
    metadata.reconcile()
  }
  assert.deepEqual(metadata.partition(), [-1, [], [2, 1], 1])
  return metadata
}

test('an ELR member is elected after a clean shutdown, but moves to the last known ELR after a crash', () => {
  for (const [first, second] of [
    [1, 2],
    [2, 1],
  ] as const) {
    const metadata = allDied()
    metadata.comeBack(first, 'crash')
    assert.deepEqual([metadata.partition(), metadata.inDoubt()], [[-1, [], [second], 1], [first]])
    metadata.comeBack(second, 'stop')
    assert.deepEqual([metadata.partition(), metadata.inDoubt()], [[second, [second], [], 2], [first]])
  }
})

test('unregistering one of two last known ELR members makes the other electable, and the last member cannot be unregistered', () => {
  const metadata = allDied()
  metadata.comeBack(1, 'crash')
  metadata.unregister(2)
  assert.deepEqual(metadata.partition(), [1, [1], [], 2])
  const other = allDied()
  other.comeBack(1, 'crash')
  other.dies(1)
  other.reconcile()
  other.unregister(2)
  assert.deepEqual(other.partition(), [-1, [], [], 1])
  assert.equal(other.unregisterError(1), 'INVALID_REQUEST')
})

test('a replica that crashed stays in the last known ELR after a later clean shutdown', () => {
  const metadata = allDied()
  metadata.register(2)
  metadata.comeBack(2, 'stop')
  assert.deepEqual([metadata.partition(), metadata.inDoubt()], [[-1, [], [1], 1], [2]])
})

for (const level of [0, 1]) {
  test(`at ELR level ${level}, replicas move to the last known ELR if their brokers crash and restart before being fenced`, () => {
    const metadata = cluster()
    metadata.put(FEATURES_KEY, encodeFeatures(new Map([['eligible.leader.replicas.version', level]])))
    for (const id of [1, 2, 3]) {
      metadata.dies(id)
      metadata.register(id)
      metadata.alive(id)
    }
    metadata.reconcile({ isGraceOver: false })
    assert.deepEqual([metadata.partition(), metadata.inDoubt(), metadata.fenced()], [[-1, [], [], 1], [2, 3, 1], []])
  })
}

test('a fenced broker loses leadership of a partition that has other replicas, even after a controller failover', () => {
  const metadata = cluster()
  metadata.topic({ isr: [1] }, {})
  metadata.dies(1)
  metadata.register(1, undefined, { stoppedEpoch: metadata.image.brokers.get(1)!.epoch })
  metadata.reconcile({ isGraceOver: false })
  assert.deepEqual(metadata.partition(), [-1, [], [1], 1])
})

test('a broker that restarts with a missing log directory loses only the logs in that directory', () => {
  const metadata = new Metadata()
  metadata.register(1, ['a', 'b'])
  metadata.alive(1)
  metadata.come(2, 3)
  metadata.topic({ isr: [1] }, { isr: [1] })
  metadata.dies(1)
  metadata.register(1, ['a', 'new'], { logs: { a: [0], new: [1] } })
  // This startup recreated the lost log as an empty log, and then the broker crashed.
  metadata.register(1, ['a', 'new'], { logs: { a: [0, 1] } })
  metadata.dies(2)
  metadata.dies(3)
  metadata.alive(1)
  metadata.reconcile()
  assert.deepEqual([metadata.partition(0)[0], metadata.partition(1)[0]], [1, -1])
  assert.equal(metadata.image.brokers.get(1)!.intactLogs, undefined)
})

test('needsReconciling returns true for every random metadata change that requires reconciliation', () => {
  const random = seededRandom('changes without work')
  const switched = (name: string): { [key: string]: string } => ({ [name]: `${random.below(2) === 0}` })
  const changes: readonly ((metadata: Metadata, id: number) => void)[] = [
    (metadata, id) => metadata.dies(id),
    (metadata, id) => metadata.register(id),
    (metadata, id) => metadata.alive(id),
    (metadata) => metadata.configureTopic(switched('unclean.leader.election.enable')),
    (metadata) => metadata.configureTopic({ 'min.insync.replicas': `${1 + random.below(3)}` }),
    (metadata) => {
      const settings = switched('unclean.leader.election.enable')
      metadata.configure(settings)
      metadata.put(configDocumentKey('broker', ''), encodeConfig(new Map(Object.entries(settings))))
    },
    (metadata) => metadata.put(configDocumentKey('group', 'g'), encodeConfig(new Map([['x', 'y']]))),
    (metadata) => {
      const levels = new Map([...metadata.image.features.levels, ['eligible.leader.replicas.version', random.below(2)]])
      metadata.put(FEATURES_KEY, encodeFeatures(levels))
    },
  ]
  for (let run = 0; run < 100; run++) {
    const metadata = cluster({ 'min.insync.replicas': '2' })
    for (let i = 0; i < 30; i++) {
      const before = metadata.image
      const change = random.below(changes.length)
      changes[change]!(metadata, 1 + random.below(3))
      const isNeeded = metadata.needsReconciling(before)
      const commits = metadata.reconcile()
      if (!isNeeded) assert.equal(commits, 0, `run ${run}: change ${change}`)
    }
  }
})

const CONFIG = configWith()
const AFTER_GRACE: LivenessOptions = { config: CONFIG, isGraceOver: true, seenSessions: new Map() }
const IN_GRACE = { ...AFTER_GRACE, isGraceOver: false }
const seen = (incarnation: string) => ({ ...IN_GRACE, seenSessions: new Map([[1, incarnation]]) })
const RESTARTED = { registrations: { 1: { incarnation: 'next' } } }
const ONE_DOWN = { sessions: [2, 3] }
const ONE_STARTING = { fenced: [1], sessions: [1, 2, 3] }

const FENCINGS: readonly [
  rule: string,
  Cluster,
  LivenessOptions,
  'fenced' | 'unfenced' | null,
  mayRejoinSoon: boolean,
][] = [
  ['a broker with its own session is alive', {}, AFTER_GRACE, null, false],
  ['a broker that is stopping is alive, and does not rejoin', { stopping: [1] }, IN_GRACE, null, false],
  ['a broker without a session is dead after the grace period', ONE_DOWN, AFTER_GRACE, 'fenced', false],
  ['a broker without a session is alive during the grace period', ONE_DOWN, IN_GRACE, null, false],
  ['a broker whose session was seen to end is dead at once', ONE_DOWN, seen('incarnation-of-1'), 'fenced', false],
  ['the end of an earlier incarnation’s session proves nothing', ONE_DOWN, seen('earlier'), null, false],
  ['a broker with the session of another incarnation is dead at once', RESTARTED, IN_GRACE, 'fenced', false],
  ['a fenced broker with its own session is unfenced', ONE_STARTING, AFTER_GRACE, 'unfenced', true],
  [
    'a fenced broker with the session of another incarnation stays fenced',
    { ...ONE_STARTING, ...RESTARTED },
    IN_GRACE,
    null,
    false,
  ],
  ['a fenced broker that is stopping stays fenced', { ...ONE_STARTING, stopping: [1] }, IN_GRACE, null, false],
  ['a fenced broker without a session may rejoin during the grace period', { fenced: [1] }, IN_GRACE, null, true],
  [
    'a fenced broker without a session is not awaited after the grace period',
    { fenced: [1] },
    AFTER_GRACE,
    null,
    false,
  ],
  ['a broker that is not registered is not awaited', { brokers: [2, 3] }, IN_GRACE, null, false],
]
for (const [rule, cluster, options, expected, isAwaited] of FENCINGS) {
  test(rule, () => {
    const image = clusterImage([], cluster)
    const sets = livenessPlan(image, options)
    assert.deepEqual(
      sets.map(({ ifRevision }) => ifRevision),
      expected === null ? [] : [[{ key: brokerKey(1), revision: 11 }]],
    )
    if (expected !== null) assert.equal(written(image, sets).brokers.get(1)!.fenced, expected === 'fenced')
    assert.equal(mayRejoinSoon(image, 1, options), isAwaited)
  })
}

test('fencing keeps what is known about a broker’s losses, and unfencing clears it', () => {
  const lossesAfter = (cluster: Cluster, isKnown: boolean) => {
    const losses = { lostData: isKnown, stoppedUncleanly: isKnown, lostPageCache: isKnown }
    const image = clusterImage([], { ...cluster, registrations: { 1: losses } })
    const {
      epoch,
      lostData,
      stoppedUncleanly = false,
      lostPageCache = false,
    } = written(image, livenessPlan(image, AFTER_GRACE)).brokers.get(1)!
    return [epoch, lostData, stoppedUncleanly, lostPageCache]
  }
  assert.deepEqual(lossesAfter(ONE_DOWN, true), [11, true, true, true])
  assert.deepEqual(lossesAfter(ONE_DOWN, false), [11, false, false, false])
  assert.deepEqual(lossesAfter(ONE_STARTING, true), [11, false, false, false])
})

const ELECTED = { leaderEpoch: 5, partitionEpoch: 8 }
const LEADERLESS = { leader: -1, isr: [] }
const SOLE = { replicas: [1], isr: [1] }
const CACHING = { 'write.caching': 'true' }
const STALE = { lostData: true, staleData: true }
const CRASHED = { stoppedUncleanly: true }
const REBOOTED = { stoppedUncleanly: true, lostPageCache: true }
const intact = (topicId: string, index: number) => ({
  lostData: true,
  intactLogs: new Map([[topicId, new Set([index])]]),
})
const returned = (one: NonNullable<Cluster['registrations']>[number], configs = {}): Cluster => ({
  fenced: [1],
  registrations: { 1: one },
  configs,
})

/** Each row is one call of `planLiveness`. */
const STEPS: readonly [rule: string, Partial<PartitionImage>, Cluster, ChangedFields][] = [
  ['a dead sole replica loses its leadership', SOLE, { fenced: [1] }, { ...LEADERLESS, elr: [1], ...ELECTED }],
  ['a starting sole replica leads in a new epoch', SOLE, ONE_STARTING, ELECTED],
  [
    'a sole replica is elected if a directory is missing, because its broker waits for that directory',
    { ...SOLE, ...LEADERLESS, elr: [1] },
    { ...returned({ lostData: true }), ...ONE_STARTING },
    { leader: 1, isr: [1], elr: undefined, ...ELECTED },
  ],
  [
    'a stale sole replica is no candidate',
    { ...SOLE, ...LEADERLESS, elr: [1] },
    { ...returned(STALE), ...ONE_STARTING },
    { elr: undefined, partitionEpoch: 8 },
  ],
  [
    'a stale sole replica loses its leadership',
    SOLE,
    { ...returned(STALE), ...ONE_STARTING },
    { ...LEADERLESS, ...ELECTED },
  ],
  [
    'a stale sole replica leaves the ISR without the ELR feature too',
    { ...SOLE, leader: -1 },
    { ...returned(STALE), ...ONE_STARTING, levels: { 'eligible.leader.replicas.version': 0 } },
    { isr: [], partitionEpoch: 8 },
  ],
  [
    'a stale sole replica is not elected when its broker is unfenced',
    { ...SOLE, ...LEADERLESS },
    { ...returned(STALE), ...ONE_STARTING },
    {},
  ],
  [
    'an intact sole replica leads beside a stale directory',
    SOLE,
    { ...returned({ ...STALE, ...intact(TOPIC, 0) }), ...ONE_STARTING },
    ELECTED,
  ],
  [
    'the stale data of another broker does not affect a sole replica',
    SOLE,
    { fenced: [1, 2], sessions: [1, 3], registrations: { 2: STALE } },
    ELECTED,
  ],
  ['a broker that is unfenced takes no partition from its leader', { leader: 2, isr: [2, 3] }, ONE_STARTING, {}],
  [
    'a leaderless partition with a live ISR member gets a leader',
    { leader: -1, isr: [2] },
    {},
    { leader: 2, ...ELECTED },
  ],
  [
    'replicas in doubt are dropped once the ISR is large enough',
    { isr: [1, 2], lastKnownElr: [3] },
    {},
    { lastKnownElr: undefined, partitionEpoch: 8 },
  ],
  [
    'an intact log stays a candidate',
    { isr: [1] },
    returned(intact(TOPIC, 0)),
    { ...LEADERLESS, elr: [1], ...ELECTED },
  ],
  [
    'an intact log of another partition saves no candidate',
    { isr: [1] },
    returned(intact(TOPIC, 1)),
    { ...LEADERLESS, ...ELECTED },
  ],
  [
    'an intact log of another topic saves no candidate',
    { isr: [1] },
    returned(intact('other', 0)),
    { ...LEADERLESS, ...ELECTED },
  ],
  [
    'a sole candidate that has lost its cached writes is damaged',
    { isr: [1] },
    returned(REBOOTED, CACHING),
    { ...LEADERLESS, damagedReplica: 1, ...ELECTED, partitionEpoch: 9 },
  ],
  [
    'a sole candidate that caches no writes is only in doubt after a reboot',
    { isr: [1] },
    returned(REBOOTED, { 'write.caching': 'false' }),
    { ...LEADERLESS, lastKnownElr: [1], ...ELECTED },
  ],
  [
    'a sole candidate that has kept its page cache is only in doubt',
    { isr: [1] },
    returned(CRASHED, CACHING),
    { ...LEADERLESS, lastKnownElr: [1], ...ELECTED },
  ],
  [
    'a rebooted candidate is only in doubt if another can reveal a loss',
    { ...LEADERLESS, elr: [1], lastKnownElr: [2] },
    { ...returned(CRASHED, CACHING), fenced: [1, 2], registrations: { 1: REBOOTED, 2: REBOOTED } },
    { elr: undefined, lastKnownElr: [2, 1], partitionEpoch: 8 },
  ],
]
for (const [rule, partition, cluster, expected] of STEPS) {
  test(rule, () => {
    const image = clusterImage([partition], cluster)
    assert.deepEqual(
      changedFields(partitionIn(image), partitionIn(written(image, livenessPlan(image, AFTER_GRACE)))),
      expected,
    )
  })
}

test('a broker is unfenced only after its partitions have their new leader epoch', () => {
  const keys = livenessPlan(clusterImage([SOLE], ONE_STARTING), AFTER_GRACE).map(({ puts }) => puts[0]!.key)
  assert.deepEqual(keys, [partitionsKey(TOPIC, 0), brokerKey(1)])
})

test('a new replica of an internal topic goes to an eligible broker, in rotation, and waits for no operator’s reassignment', () => {
  const metadata = new Metadata()
  metadata.come(6, 4, 1, 2, 3, 5, 7)
  metadata.dies(3)
  metadata.reconcile()
  const { incarnation } = metadata.image.brokers.get(7)!
  metadata.put(supportsKey(7), encodeSupports({ incarnation, ranges: new Map(), cordoned: ['*'] }))
  const two = { replicas: [1, 2], isr: [1, 2] }
  const shrinking = { replicas: [2, 1], isr: [1], removingReplicas: [1] }
  metadata.topicNamed('__consumer_offsets', [
    two,
    two,
    two,
    two,
    shrinking,
    SOLE,
    { replicas: [4, 1], isr: [1], addingReplicas: [4] },
  ])
  metadata.reconcile()
  const { partitions } = metadata.image.topicsById.get(TOPIC)!
  assert.deepEqual(
    partitions.map(({ replicas, addingReplicas }) => [replicas, addingReplicas]),
    [
      ...[4, 5, 6, 4].map((id) => [[1, 2, id], [id]]),
      [[2, 1], undefined],
      [
        [1, 4, 5],
        [4, 5],
      ],
      [
        [4, 1, 2],
        [4, 2],
      ],
    ],
  )
})

test('an ordinary topic keeps its replica on a broker that is not registered', () => {
  assert.deepEqual(livenessPlan(clusterImage([{ replicas: [1, 2, 9], isr: [1, 2] }]), AFTER_GRACE), [])
})

test('unregistering deletes the broker’s documents, unless it has registered again or started a session', () => {
  const image = clusterImage([{ isr: [2], leader: 2, elr: [3] }], { fenced: [1] })
  const ifRevision = [
    { key: brokerKey(1), revision: 11 },
    { key: sessionKey(1), revision: 0 },
  ]
  const deletes = [brokerKey(1), supportsKey(1), brokerDataKey(1), 'configs/broker/1']
  assert.deepEqual(planUnregisterBroker(image, 1, CONFIG), { sets: [{ ifRevision, puts: [], deletes }], success: null })
})

const lastCopies = (count: number) => Array.from({ length: count }, () => ({ ...LEADERLESS, elr: [1] }))
const REFUSALS: readonly [rule: string, readonly Partial<PartitionImage>[], Cluster, message: RegExp][] = [
  ['that has no session, but is not fenced yet', [], ONE_DOWN, /still running/],
  ['that is fenced, but has a session', [], ONE_STARTING, /still running/],
  ['with the last copies of three partitions', lastCopies(3), { fenced: [1] }, /records of t-0, t-1, t-2\. /],
  ['with the last copies of more partitions', lastCopies(4), { fenced: [1] }, /records of t-0, t-1, t-2 and others\. /],
]
for (const [rule, partitions, cluster, message] of REFUSALS) {
  test(`a broker ${rule} cannot be unregistered`, () => {
    const plan = planUnregisterBroker(clusterImage(partitions, cluster), 1, CONFIG)
    assert.ok(plan instanceof ProtocolError)
    assert.equal(plan.error, 'INVALID_REQUEST')
    assert.match(plan.message, message)
  })
}

const HEALTHY = partitionIn(clusterImage([{}]))
const OFFLINE = { ...HEALTHY, index: 1, ...LEADERLESS, elr: [1] }
const OTHER_TOPIC = 'AAAAAAAAAAAAAAAAAAAAAg'
const put = (key: string, value: string): ChangeSet => ({ ifRevision: [], puts: [{ key, value }], deletes: [] })
const putPartitions = (...partitions: PartitionImage[]) => put(partitionsKey(TOPIC, 0), encodePartitions(partitions))
const putTopic = (configs: [string, string][]) =>
  put(topicKey(TOPIC), encodeTopic({ name: 't', partitionCount: 2, configs: new Map(configs) }))
const putConfig = (type: 'broker' | 'group') => put(configDocumentKey(type, '1'), encodeConfig(new Map([['a', 'b']])))
const NEW_TOPIC = [
  put(partitionsKey(OTHER_TOPIC, 0), encodePartitions([HEALTHY])),
  put(topicKey(OTHER_TOPIC), encodeTopic({ name: 'u', partitionCount: 1, configs: new Map() })),
]

/** Partition 0 of the topic has a leader, and partition 1 has none. */
const TRIGGERS: readonly [change: string, readonly ChangeSet[], isNeeded: boolean][] = [
  ['no change', [], false],
  ['a setting of a broker', [putConfig('broker'), putConfig('group')], true],
  ['a setting of a group', [putConfig('group')], false],
  ['a setting of a topic with a leaderless partition', [putTopic([['min.insync.replicas', '2']])], true],
  ['a new topic with leaders', NEW_TOPIC, false],
  ['a deleted topic', [{ ifRevision: [], puts: [], deletes: [topicKey(TOPIC)] }], false],
  ['a change of a partition with a leader', [putPartitions({ ...HEALTHY, partitionEpoch: 8 }, OFFLINE)], false],
  [
    'a change of a leaderless partition',
    [...NEW_TOPIC, putPartitions(HEALTHY, { ...OFFLINE, partitionEpoch: 8 })],
    true,
  ],
]
for (const [change, sets, isNeeded] of TRIGGERS) {
  test(`${change} needs ${isNeeded ? 'a' : 'no'} reconciliation`, () => {
    const before = written(emptyImage, [putPartitions(HEALTHY, OFFLINE), putTopic([])])
    assert.equal(needsReconciling(before, written(before, sets), CONFIG), isNeeded)
  })
}

test('an added partition without a leader needs a reconciliation', () => {
  const before = clusterImage([{}])
  const topic = { ...before.topicsById.get(TOPIC)!, partitions: [HEALTHY, OFFLINE] }
  assert.equal(needsReconciling(before, { ...before, topicsById: new Map([[TOPIC, topic]]) }, CONFIG), true)
})

test('a broker that cannot write loses only the leaderships that another replica can take, and stays in the ISR', () => {
  const image = clusterImage([{}, { leader: 3 }, { replicas: [1], isr: [1] }], { cannotWrite: [1] })
  const options = { config: configWith(), isGraceOver: true, seenSessions: new Map() }
  const next = written(image, livenessPlan(image, options))
  assert.deepEqual(
    [0, 1, 2].map((index) => changedFields(partitionIn(image, index), partitionIn(next, index))),
    [{ leader: 2, leaderEpoch: 5, partitionEpoch: 8 }, {}, {}],
  )
  assert.deepEqual(livenessPlan(next, options), [])
})
