/** For tests: topics that are created, grow and are deleted, and groups of both protocols that subscribe to them. */
import assert from 'node:assert/strict'
import type { MetadataImage, TopicImage } from '@ottla/metadata'
import { ConsumerProtocolSubscription, encodeVersioned } from '@ottla/protocol'
import type { JoinReply, LeaveReply, SyncReply } from '../classic/classic-replies.ts'
import type { CommitReply } from '../offsets-of-groups.ts'
import { joinRequest, syncRequest } from './classic-fixture.ts'
import { GroupMachineFixture } from './group-machine-fixture.ts'
import { imageWith, testCaller, topicIdOf } from './transcript.ts'

export interface Visit {
  readonly group?: string
  readonly protocol?: 'classic' | 'consumer'
  readonly regex?: string
  /** The offset that the member commits in every partition of these topics. */
  readonly commits?: Readonly<Record<string, number>>
}

export class SubscriptionFixture extends GroupMachineFixture {
  #memberCount = 0

  constructor(topics: Readonly<Record<string, number>> = {}) {
    super(imageWith({}))
    for (const [name, count] of Object.entries(topics)) this.setTopic(name, count)
  }

  get image(): MetadataImage {
    return this.environment.currentImage
  }

  /** Creates the topic with a new id, or changes its partition count. 0 deletes it. */
  setTopic(name: string, count: number, { isSeen = true } = {}): void {
    const revision = this.image.revision + 1
    const known = this.image.topicsByName.get(name)
    const identity = { id: known?.id ?? topicIdOf(`${revision}`), createdRevision: known?.createdRevision ?? revision }
    const others = [...this.image.topicsByName.values()].filter((topic) => topic !== known)
    const own = count === 0 ? [] : [{ ...imageWith({ t: count }, revision).topicsByName.get('t')!, name, ...identity }]
    const all: TopicImage[] = [...others, ...own]
    const topicsByName = new Map(all.map((topic) => [topic.name, topic]))
    const image = { ...this.image, revision, topicsByName, topicsById: new Map(all.map((topic) => [topic.id, topic])) }
    if (isSeen) this.change(image)
    else this.environment.currentImage = image
  }

  /** A member joins the group, commits, and leaves. Returns the offsets that it found. */
  visit(topics: readonly string[], visit: Visit = {}): string {
    const { group = 'g', commits = {} } = visit
    const { memberId, generation, leave } = this.enter(topics, visit)
    const found = this.offsets(group)
    for (const [topic, offset] of Object.entries(commits)) {
      const { id: topicId, partitions } = this.image.topicsByName.get(topic)!
      for (const { index: partition } of partitions)
        assert.equal(this.commit({ group, topic, topicId, partition, offset, memberId, generation }), 'NONE')
    }
    leave()
    return found
  }

  enter(topics: readonly string[], { group: groupId = 'g', protocol = 'consumer', regex }: Visit = {}) {
    if (protocol === 'classic') return this.#enterClassic(groupId, topics)
    const member = { groupId, memberId: `member ${++this.#memberCount}` }
    const subscription = { subscribedTopicNames: [...topics], subscribedTopicRegex: regex ?? null }
    let generation = this.consumerHeartbeat({ ...member, ...subscription }).reply.memberEpoch!
    const heartbeat = (): void => {
      const unchanged = { subscribedTopicNames: null, topicPartitions: null }
      generation = this.consumerHeartbeat({ ...member, ...unchanged, memberEpoch: generation }).reply.memberEpoch!
    }
    if (this.transcript.finishWork() > 0) heartbeat()
    return {
      ...member,
      generation,
      heartbeat,
      leave: () => void this.consumerHeartbeat({ ...member, memberEpoch: -1 }),
    }
  }

  /** Sends what Ottla's client sends before it joins. */
  declare(declared: readonly string[], groupId = 'g'): void {
    const identity = { groupId, memberId: '', generationIdOrMemberEpoch: -1, groupInstanceId: null }
    const request = { ...identity, retentionTimeMs: -1, topics: [], unlessSubscribed: true, declared }
    this.transcript.submit<CommitReply>((machine, ticket, nowMs) =>
      machine.commitOffsets({ request, caller: testCaller(), ticket }, nowMs),
    )
  }

  /** Returns the group's offsets, such as `t0=5 t1=0`. Fails unless a request that names the partitions gets the same. */
  offsets(groupId = 'g', { requireStable = false, storedOnly = false } = {}): string {
    const named = Array.from(this.image.topicsByName.values(), ({ name, id, partitions }) => {
      return { name, topicId: id, partitionIndexes: partitions.map(({ index }) => index) }
    })
    const [all, each] = [null, named].map((topics) => {
      const request = { groupId, memberId: null, memberEpoch: -1, topics, requireStable, storedOnly }
      const rows = this.machine
        .fetchOffsets(request)
        .reply.topics.flatMap(({ name, partitions }) =>
          partitions
            .filter(({ committedOffset, errorCode }) => committedOffset !== -1 || errorCode)
            .map((row) => `${name}${row.partitionIndex}=${row.errorCode ? 'unstable' : row.committedOffset}`),
        )
      return rows.sort().join(' ')
    })
    assert.equal(all, each)
    return all!
  }

  /** Returns what Ottla's client learns of the group, such as `t:2 u:0!`. The mark stands for a declaration. */
  subscriptions(groupId = 'g'): string {
    const request = { groupId, memberId: null, memberEpoch: -1, topics: null, requireStable: false, storedOnly: true }
    const rows = this.machine.fetchOffsets(request).reply.subscriptions!
    return rows
      .map((row) => `${row.name}:${row.oldPartitionCount}${row.isDeclared ? '!' : ''}`)
      .sort()
      .join(' ')
  }

  /** The number of first subscriptions that compaction would keep. */
  get storedCount(): number {
    const records = this.transcript.records().filter(({ type }) => type === 'firstSubscription')
    return [...new Map(records.map(({ key, value }) => [JSON.stringify(key), value])).values()].filter(Boolean).length
  }

  #enterClassic(groupId: string, topics: readonly string[]) {
    const metadata = encodeVersioned(ConsumerProtocolSubscription, 0, { topics, userData: null })
    const caller = testCaller({ apiVersion: 3 })
    const joined = this.transcript.submit<JoinReply>((machine, ticket, nowMs) =>
      machine.join({ request: { ...joinRequest({ metadata }), groupId }, caller, ticket }, nowMs),
    )
    this.transcript.advance(3000)
    const { memberId, generationId: generation = -1 } = joined.reply
    const request = { ...syncRequest({ memberId, generation }), groupId }
    this.transcript.submit<SyncReply>((machine, ticket, nowMs) => machine.sync({ request, caller, ticket }, nowMs))
    const leaving = { request: { groupId, memberId, members: [] }, caller: testCaller({ apiVersion: 2 }) }
    const leave = (): void =>
      void this.transcript.submit<LeaveReply>((machine, ticket, nowMs) => machine.leave({ ...leaving, ticket }, nowMs))
    return { memberId, generation, leave, heartbeat: (): void => {} }
  }
}
