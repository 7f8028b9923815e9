/**
 * One trial: a cluster on emulated hosts under load from every kind of client, one fault, and the results. Each client
 * has a topic with two partitions, one of which is led by the victim broker.
 */
import { systemClock, systemTimers } from '@ottla/base/time'
import { type Client, openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { CONFLUENT, type GroupClient, KAFKAJS, OTTLA_CLASSIC } from '../../compat/groups/clients.ts'
import { MemberProcess } from '../../compat/groups/member-process.ts'
import { untilIsr } from '../../support/broker-cluster.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { HostsFixture } from './hosts-fixture.ts'
import { type ClientResult, type Participant, resultOf } from './result.ts'
import { PARTITIONS, type Scenario, type Scene } from './scenarios.ts'
import { STEADY_KINDS, SteadyClient } from './steady-client.ts'

const REPLICAS = 3
const HOSTS = 3
/** The number of candidate group ids to try when searching for a group with the required coordinator. */
const GROUP_NAMES = 40
const MEMBERS: Readonly<Record<string, GroupClient>> = {
  ottla: OTTLA_CLASSIC,
  librdkafka: CONFLUENT,
  kafkajs: KAFKAJS,
}
/**
 * The member timeouts. They are comparable to the default timeouts after which another librdkafka or kafkajs member may
 * take over a partition.
 */
const MEMBER_TIMES = { sessionTimeoutMs: 10_000, heartbeatMs: 3_000, metadataAgeMs: 300_000 }
/** A client whose last acknowledgement is older than this is considered stalled. */
const FLOWING_MS = 500
/** A client that has not resumed within this time is considered permanently stalled. */
const RESUME_MS_MAX = 90_000
const CALM_MS = 2_000

export interface TrialResult {
  readonly scenario: Scenario
  readonly clients: readonly ClientResult[]
}

export async function trial(scenario: Scenario): Promise<TrialResult> {
  await using cluster = await HostsFixture.start(scenario.hosts ?? HOSTS)
  try {
    await using client = await openClient({ bootstrap: cluster.bootstrap })
    return await new Trial(scenario, { cluster, client }).run()
  } catch (error) {
    throw new Error(`"${scenario.name}": the brokers' logs are\n${cluster.brokers.logs}`, { cause: error })
  }
}

class Trial {
  readonly #scenario: Scenario
  readonly #cluster: HostsFixture
  readonly #client: Client

  constructor(scenario: Scenario, fixture: { cluster: HostsFixture; client: Client }) {
    this.#scenario = scenario
    this.#cluster = fixture.cluster
    this.#client = fixture.client
  }

  async run(): Promise<TrialResult> {
    const scene = await this.#scene()
    await using stack = new AsyncDisposableStack()
    const participants = await this.#participants(scene, stack)
    await this.#flowing(participants)
    await this.#reading(participants)
    const struckMs = systemClock.wallMs()
    await this.#injectAndHeal(scene, participants)
    const untilMs = systemClock.wallMs()
    await Promise.all(participants.map(({ steady }) => steady.finish()))
    const clients: ClientResult[] = []
    for (const participant of participants) {
      await untilIsr(this.#client, participant.steady.topic, replicasOf(scene).toSorted())
      clients.push(await resultOf(participant, { client: this.#client, fromMs: struckMs, untilMs, scene }))
    }
    return { scenario: this.#scenario, clients }
  }

  /** Injects the fault and heals it. Producers must resume after each step. */
  async #injectAndHeal(scene: Scene, participants: readonly Participant[]): Promise<void> {
    const { strike, mend, leftMs, isUnresponsive, isMendedUnresumed } = this.#scenario
    await strike(scene)
    await systemTimers.sleep(leftMs)
    const able = participants.filter(({ steady }) => !(isUnresponsive && steady.kind.retriesSameBroker))
    if (isMendedUnresumed !== true) await this.#flowing(able)
    await mend(scene)
    await this.#flowing(participants)
    await systemTimers.sleep(CALM_MS)
    await this.#flowing(participants)
  }

  async #scene(): Promise<Scene> {
    const [controller, etcdLeader] = await Promise.all([this.#cluster.controller(), this.#cluster.etcdLeader()])
    const { ids } = this.#cluster
    const wanted = {
      neither: ids.find((id) => id !== controller && id !== etcdLeader)!,
      controller,
      'controller and coordinator': controller,
      'beside the leader of etcd': etcdLeader,
    }
    const victim = wanted[this.#scenario.victim]
    return { cluster: this.#cluster, victim, others: ids.filter((id) => id !== victim) }
  }

  async #participants(scene: Scene, stack: AsyncDisposableStack): Promise<Participant[]> {
    const { bootstrap } = this.#cluster
    const replicas = replicasOf(scene)
    const assignments = [replicas, [...replicas.slice(1), replicas[0]!]]
    const topics = STEADY_KINDS.map(({ name }) => ({ name: `of-${name}`, assignments }))
    for (const { error } of await createTopics(this.#client, topics)) if (error !== null) throw error
    const groups = await this.#groups(scene)
    return STEADY_KINDS.map((kind, i) => {
      const { name: topic } = topics[i]!
      const steady = stack.use(new SteadyClient(kind, { bootstrap, topic, partitions: PARTITIONS }))
      const { program, assignors } = MEMBERS[kind.name]!
      const member = stack.use(new MemberProcess(program(bootstrap)))
      const [assignor] = Object.keys(assignors)
      member.send({
        do: 'join',
        member: kind.name,
        group: groups[i]!,
        topics: [topic],
        assignor: assignor!,
        ...MEMBER_TIMES,
      })
      return { steady, member }
    })
  }

  /** Returns one group per kind of client, coordinated either all by the victim or all by other brokers. */
  async #groups({ victim }: Scene): Promise<string[]> {
    const isVictims = this.#scenario.victim === 'controller and coordinator'
    const coordinatorKeys = Array.from({ length: GROUP_NAMES }, (_, i) => `group-${i}`)
    const connection = await this.#client.connections.any()
    return await waitUntil('coordinators for all groups', async () => {
      const { coordinators } = await connection.request(FindCoordinator, { keyType: 0, coordinatorKeys })
      const fit = coordinators.filter(({ nodeId, errorCode }) => errorCode === 0 && (nodeId === victim) === isVictims)
      if (fit.length < STEADY_KINDS.length) return { missing: `only ${fit.length} groups have a suitable coordinator` }
      return { found: fit.map(({ key }) => key) }
    })
  }

  /**
   * Resolves once every member is consuming. A kafkajs member that is still listing offsets when the leader becomes
   * unresponsive retries indefinitely, which would reveal nothing about the group.
   */
  async #reading(participants: readonly Participant[]): Promise<void> {
    await waitUntil('records for every member in every partition', async () => {
      const missing = participants.flatMap(ungiven)
      return missing.length === 0 ? { found: true } : { missing: missing.join(', ') }
    })
  }

  /** Resolves once every client is receiving acknowledgements on all its partitions. */
  async #flowing(participants: readonly Participant[]): Promise<void> {
    await waitUntil(
      'acknowledgements to every client in every partition',
      async () => {
        const missing = participants.flatMap(({ steady }) => still(steady))
        return missing.length === 0 ? { found: true } : { missing: missing.join(', ') }
      },
      { timeoutMs: RESUME_MS_MAX },
    )
  }
}

/** The partitions from which the member has received no record yet. */
function ungiven({ steady, member }: Participant): string[] {
  return Array.from({ length: PARTITIONS }, (_, i) => i)
    .filter((partition) => !member.deliveries.some(({ record: [, index] }) => index === partition))
    .map((partition) => `${steady.topic}-${partition} (${member.failures.slice(-200)})`)
}

/** Returns a replica assignment with the target broker first, which makes it the leader. */
function replicasOf({ victim, others }: Scene): number[] {
  return [victim, ...others].slice(0, REPLICAS)
}

/** The partitions that are currently stalled. */
function still(steady: SteadyClient): string[] {
  const sinceMs = systemClock.wallMs() - FLOWING_MS
  return Array.from({ length: PARTITIONS }, (_, i) => i)
    .filter((partition) => !steady.acked.some((one) => one.partition === partition && one.atMs >= sinceMs))
    .map((partition) => `${steady.topic}-${partition} (${steady.failures.slice(-2).join('; ')})`)
}
