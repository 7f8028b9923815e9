/**
 * Compares this cluster with the source of a link. The comparison reads both clusters with new clients and uses none of
 * the link's cached state. Every item in the link's scope is either verified as equal or listed as a difference; items
 * that cannot be read are listed as unknown.
 */
import { matchesWildcards } from '@ottla/base'
import { Coordinator } from '@ottla/client'
import {
  type ConfigEntry,
  createTopics,
  describeConfigs,
  describeMirrors,
  type GroupListing,
  type LinkComparison,
  listShareOffsets,
  matchesAny,
  type SourceSurvey,
  surveySource,
  type TopicDescription,
} from '@ottla/client/admin'
import { dynamicConfig, type MetadataImage, type TopicImage } from '@ottla/metadata'
import type { RequestOf } from '@ottla/protocol'
import type { VerifyLink } from '@ottla/protocol/apis/10011-verify-link.ts'
import { EPOCHS_SKIPPED } from '../cluster/controller/failed-log-plans.ts'
import { MIRRORED_DEFAULTS } from '../cluster/controller/topic-defaults.ts'
import { aclTargetOf, compareAcls, compareQuotas } from './acl-sync.ts'
import { pinnedNote, readClusterDefaults } from './cluster-defaults.ts'
import { COPY_AGAIN, type ComparedLog, compareBatches, compareLogs } from './compare-records.ts'
import { type ComparedClusters, compareEach, Differences, type Finding, NO_ACTION, WAIT } from './compared-clusters.ts'
import { type Fingerprint, Fingerprints } from './fingerprints.ts'
import { type LinkSettings, linkSettings, linkUser, OwnGroups } from './link-settings.ts'
import {
  type ClusterDefaults,
  defaultChanges,
  isSameTopic,
  type MirrorSettings,
  mirrorSettings,
  newMirror,
  settingChanges,
} from './mirror-settings.ts'
import { committedIn, partitionKey } from './mirrored-offsets.ts'
import { reportOldClients } from './old-clients.ts'
import { findOldFormats, oldFormatSetting } from './old-formats.ts'
import type { BatchPosition } from './stored-batches.ts'
import { type EffectiveValues, effectiveValues, Uncopied } from './uncopied.ts'

const SET_OFFSETS = 'set the offsets in this cluster (ottla group reset-offsets)'

export type VerifyRequest = RequestOf<typeof VerifyLink>

export interface Verification extends Omit<LinkComparison, 'fingerprints'> {
  readonly fingerprints: readonly Fingerprint[] | null
  readonly unverified: readonly BatchPosition[]
}

export interface ComparisonOptions extends Pick<ComparedClusters, 'source' | 'own'> {
  /** The link's settings. */
  readonly values: ReadonlyMap<string, string>
  readonly image: () => MetadataImage
  readonly signal: AbortSignal
}

const TIMEOUT_MS_MIN = 1000
const TIMEOUT_MS_MAX = 60_000

export class Comparison {
  readonly #request: VerifyRequest
  readonly #image: () => MetadataImage
  readonly #settings: LinkSettings
  readonly #differences = new Differences()
  readonly #clusters: ComparedClusters
  readonly #uncopied: Uncopied
  readonly #logs: ComparedLog[] = []
  /** The source's defaults that differ from this cluster's, and that the link therefore sets on mirrors. */
  readonly #pinned = new Map<string, string>()
  #defaults: Promise<ClusterDefaults> | null = null

  constructor(request: VerifyRequest, { source, own, values, image, signal }: ComparisonOptions) {
    this.#request = request
    this.#image = image
    this.#settings = linkSettings(values)
    const timeoutMs = Math.min(Math.max(request.timeoutMs, TIMEOUT_MS_MIN), TIMEOUT_MS_MAX)
    const fingerprints = request.fingerprints ? new Fingerprints() : undefined
    this.#clusters = { source, own, bounds: { timeoutMs, signal }, differences: this.#differences, fingerprints }
    this.#uncopied = new Uncopied(this.#clusters, {
      settings: this.#settings,
      linkUser: linkUser(values),
      ...aclTargetOf(image()),
    })
  }

  /** Runs the comparison. Never rejects: an item that cannot be read is reported as unknown. */
  async run(): Promise<Verification> {
    const none = { topics: [], groupCount: 0, unverified: [] }
    const comparing = this.#request.resumeFrom.length > 0 ? this.#resume() : this.#compare()
    const found = await comparing.catch((error: unknown) => this.#differences.unknown('source', error))
    const fingerprints = this.#clusters.fingerprints?.list() ?? null
    return { ...none, ...found, differences: this.#differences.list(), fingerprints }
  }

  async #resume(): Promise<Partial<Verification>> {
    const positions = this.#request.resumeFrom.filter(({ topic }) => this.#isMirror(topic))
    const { own, bounds } = this.#clusters
    const topics = [...new Set(positions.map(({ topic }) => topic))]
    const compacted = new Set<string>()
    const read = async (name: string): Promise<void> => {
      if (isCompactedTopic(await effectiveValues(own, { type: 'topic', name }, bounds))) compacted.add(name)
    }
    await compareEach(this.#clusters, topics, { nameOf: (name) => `records:${name}`, compare: read })
    const isCompacted = (topic: string) => compacted.has(topic)
    return { unverified: await compareBatches(this.#clusters, positions, isCompacted) }
  }

  async #compare(): Promise<Partial<Verification>> {
    const { source, bounds } = this.#clusters
    const { link, records } = this.#request
    const { groups, acls, quotas } = this.#settings
    const all = [...this.#image().topicsByName.keys()].filter((name) => this.#isMirror(name))
    const mirrors = all.filter((name) => this.#request.topics?.includes(name) ?? true)
    const patterns = this.#request.topics ?? this.#settings.topics
    const unmatched = mirrors.filter((name) => !matchesAny(patterns, name))
    const survey = await surveySource(source, { topics: [...patterns, ...unmatched], groups }, bounds)
    const denied = new Set(survey.denied.map(({ name }) => name))
    for (const { name, ...finding } of [...survey.denied, ...survey.uncertain]) this.#differences.add(name, finding)
    this.#findMissingInSource(survey, { mirrors, patterns, denied })
    await this.#compareTopics(survey.topics, denied)
    const groupCount = await compareGroups(this.#clusters, {
      groups: survey.groups.filter(({ groupId }) => !denied.has(`group:${groupId}`)),
      logs: this.#logs,
      isMirror: (topic) => this.#isMirror(topic),
      ownGroups: new OwnGroups(dynamicConfig(this.#image(), 'link', link).values),
    })
    if (acls)
      await compareAcls(this.#clusters, { link, image: this.#image }).catch((error) =>
        this.#differences.unknown('acls', error),
      )
    if (quotas)
      await compareQuotas(this.#clusters, this.#image()).catch((error) => this.#differences.unknown('quotas', error))
    if (this.#pinned.size > 0)
      this.#differences.add('topic-defaults', pinnedNote(this.#pinned, await this.#ownDefaults()))
    if (this.#request.proposed.length > 0) {
      const groupIds = survey.groups.map(({ groupId }) => groupId).filter((id) => !denied.has(`group:${id}`))
      await reportOldClients(this.#clusters, groupIds).catch((error) => this.#differences.unknown('clients', error))
    }
    await this.#uncopied.report(survey.groups.map(({ groupId }) => groupId))
    const unverified = this.#logs
      .filter(({ topic }) => records && this.#isMirror(topic))
      .map(({ topic, partition, theirs, ours }) => ({ topic, partition, offset: Math.max(theirs.start, ours.start) }))
    return { topics: survey.topics.map(({ name }) => name), groupCount, unverified }
  }

  #isMirror(topic: string): boolean {
    return this.#image().topicsByName.get(topic)?.configs.get('mirror.link') === this.#request.link
  }

  #findMissingInSource(
    { topics }: SourceSurvey,
    {
      mirrors,
      patterns,
      denied,
    }: { mirrors: readonly string[]; patterns: readonly string[]; denied: ReadonlySet<string> },
  ): void {
    const present = new Set(topics.map(({ name }) => name))
    for (const name of mirrors.filter((mirror) => !present.has(mirror) && !denied.has(`topic:${mirror}`))) {
      const reason = 'The source no longer has this topic'
      this.#differences.add(`topic:${name}`, {
        status: 'different',
        reason,
        remedy: 'Delete the topic in this cluster',
      })
    }
    const idle = patterns.filter((pattern) => !topics.some(({ name }) => matchesWildcards(pattern, name)))
    if (this.#request.topics !== null) {
      const finding = {
        status: 'different',
        reason: 'The source has no such topic',
        remedy: 'Check the topic name',
      } as const
      for (const name of idle.filter((one) => !this.#isMirror(one) && !denied.has(`topic:${one}`))) {
        this.#differences.add(`topic:${name}`, finding)
      }
      return
    }
    if (idle.length === 0) return
    const reason = `No source topic matches ${idle.join(',')}`
    this.#differences.add('topics', {
      status: 'note',
      reason,
      remedy: 'Check the topic pattern. The only supported wildcard is *',
    })
  }

  async #compareTopics(topics: readonly TopicDescription[], denied: ReadonlySet<string>): Promise<void> {
    const { own, bounds } = this.#clusters
    const mirrors = await describeMirrors(own, { link: this.#request.link, ...bounds })
    const byTopic = Map.groupBy(mirrors, ({ topic }) => topic)
    const compare = async (topic: TopicDescription): Promise<void> => {
      const { name } = topic
      if (topic.error !== null) throw topic.error
      if (!this.#isMirror(name) && !matchesAny(this.#settings.topics, name)) {
        const [reason, remedy] = [
          'The link does not include this topic',
          'Add the topic to the link: ottla link alter --topics',
        ]
        return this.#differences.add(`topic:${name}`, { status: 'different', reason, remedy })
      }
      const ours = this.#image().topicsByName.get(name)
      if (ours === undefined) return await this.#explainMissing(topic, denied)
      const isMirror = this.#isMirror(name)
      if (!this.#compareIdentity(topic, ours)) return
      const { differences } = this.#clusters
      const effective = await effectiveValues(own, { type: 'topic', name }, bounds)
      if (isMirror)
        await this.#compareSettings(ours, effective).catch((error) => differences.unknown(`settings:${name}`, error))
      // A promoted topic keeps its pinned values, but no longer depends on the source's settings, which may be
      // unreadable by now.
      else
        await this.#sourceSettings(name).then(
          (settings) => this.#notePinned(settings, ours),
          () => undefined,
        )
      if (denied.has(`records:${name}`)) return
      const partitions = Math.min(topic.partitions.length, ours.partitions.length)
      const mirrorsByPartition = new Map(byTopic.get(name)?.map((copy) => [copy.partition, copy]))
      const wasCopied = ours.partitions.some(({ leaderEpoch }) => leaderEpoch >= EPOCHS_SKIPPED)
      const shared = {
        name,
        partitions,
        isMirror,
        isCompacted: isCompactedTopic(effective),
        wasCopied,
        mirrors: mirrorsByPartition,
      }
      this.#logs.push(...(await compareLogs(this.#clusters, shared)))
    }
    await compareEach(this.#clusters, topics, { nameOf: ({ name }) => `topic:${name}`, compare })
  }

  /** Returns whether the logs of the two topics can be compared. */
  #compareIdentity(topic: TopicDescription, ours: TopicImage): boolean {
    const name = `topic:${topic.name}`
    const isMirror = this.#isMirror(topic.name)
    const [there, here] = [topic.partitions.length, ours.partitions.length]
    if (isMirror && !isSameTopic(ours, topic)) {
      const reason = 'The topic was deleted and recreated in the source'
      this.#differences.add(name, { status: 'different', reason, remedy: COPY_AGAIN })
      return false
    }
    if (there === here || (!isMirror && here > there)) return true
    const reason = `The topic has ${there} partitions in the source and ${here} in this cluster`
    const isPending = isMirror && there > here && !ours.configs.has('mirror.promote')
    const remedy = isMirror
      ? COPY_AGAIN
      : 'Add the partitions in this cluster, or delete the topic so that the link copies it'
    this.#differences.add(
      name,
      isPending ? { status: 'pending', reason, remedy: WAIT } : { status: 'different', reason, remedy },
    )
    return true
  }

  /** Determines why a topic is missing, by validating the topic creation request that the link would send. */
  async #explainMissing(topic: TopicDescription, denied: ReadonlySet<string>): Promise<void> {
    const { own, bounds } = this.#clusters
    const { link, proposed } = this.#request
    const settings = await this.#sourceSettings(topic.name)
    const { values, inherited, entries } = settings
    // The controller rejects a mirror of a link that does not exist yet, so an ordinary topic takes its place.
    const mirror = { ...newMirror(topic, { link, values }), ...(proposed.length > 0 && { configs: values }) }
    const { error, configs } = (await createTopics(own, [mirror], { ...bounds, validateOnly: true }))[0]!
    if (configs !== undefined) this.#uncopied.addTopic(inherited, configs)
    this.#notePinned(settings)
    const records = `records:${topic.name}`
    const ofFormat = denied.has(records)
      ? null
      : await findOldFormats(this.#clusters, { name: topic.name, partitions: topic.partitions.length, entries }).catch(
          (error: unknown) => this.#differences.unknown(records, error),
        )
    if (ofFormat) this.#differences.add(records, ofFormat)
    this.#noteAdjustments(topic.name, settings)
    const name = `topic:${topic.name}`
    if (error === null || error.error === 'TOPIC_ALREADY_EXISTS') {
      return this.#differences.add(name, { status: 'pending', reason: 'The topic is not mirrored yet', remedy: WAIT })
    }
    const reason = `The topic is not mirrored. ${error.message}`
    this.#differences.add(name, {
      status: 'different',
      reason,
      remedy: 'Fix the cause. The link retries automatically',
    })
  }

  async #compareSettings(mirror: TopicImage, effective: EffectiveValues): Promise<void> {
    const name = `settings:${mirror.name}`
    const settings = await this.#sourceSettings(mirror.name)
    const { values, inherited } = settings
    this.#uncopied.addTopic(inherited, effective)
    this.#notePinned(settings)
    const changes = settingChanges(mirror.configs, values)
    for (const { name: setting, value } of changes) {
      const reason = `${setting} is ${value ?? 'not set'} in the source and ${mirror.configs.get(setting) ?? 'not set'} in this cluster`
      this.#differences.add(name, { status: 'pending', reason, remedy: WAIT })
    }
    if (changes.length === 0 && defaultChanges(mirror.defaults, settings.entries).length > 0) {
      const reason = 'The defaults of the source have changed'
      this.#differences.add(name, { status: 'pending', reason, remedy: WAIT })
    }
    this.#noteAdjustments(mirror.name, settings)
  }

  /** For a promoted topic, only the values that it still has are pinned. */
  #notePinned({ pinned, values }: MirrorSettings, promoted?: TopicImage): void {
    for (const name of pinned) {
      if (promoted === undefined || promoted.configs.get(name) === values[name]) this.#pinned.set(name, values[name]!)
    }
  }

  #noteAdjustments(topic: string, { adjustments, missing, entries }: SourceSettings): void {
    if (adjustments.length === 0) return
    const remedies = [
      ...(oldFormatSetting(entries) === null
        ? []
        : ['Remove message.format.version in the source, because records in that format cannot be mirrored']),
      ...(missing.length === 0
        ? []
        : [
            `Check whether the topic needs ${missing.join(', ')}. What this cluster supports can be set with: ottla topic alter ${topic} --set NAME=VALUE`,
          ]),
    ]
    const remedy = remedies.join('. ') || NO_ACTION
    this.#differences.add(`settings:${topic}`, { status: 'note', reason: adjustments.join('; '), remedy })
  }

  #ownDefaults(): Promise<ClusterDefaults> {
    this.#defaults ??= readClusterDefaults(this.#clusters.own, this.#image(), this.#clusters.bounds)
    return this.#defaults
  }

  async #sourceSettings(name: string): Promise<SourceSettings> {
    const { source, bounds } = this.#clusters
    const { error, entries } = (await describeConfigs(source, [{ type: 'topic', name }], bounds))[0]!
    if (error !== null) throw error
    const copied = mirrorSettings(entries, await this.#ownDefaults())
    const inherited = entries.filter((entry) => entry.source !== 'topic' && !MIRRORED_DEFAULTS.has(entry.name))
    return { ...copied, entries, inherited }
  }
}

interface SourceSettings extends MirrorSettings {
  readonly entries: readonly ConfigEntry[]
  /** The settings that the source topic inherits, and that the link never pins. */
  readonly inherited: readonly ConfigEntry[]
}

function isCompactedTopic(effective: EffectiveValues): boolean {
  return effective.get('cleanup.policy')?.includes('compact') ?? false
}

interface ComparedGroups {
  readonly groups: readonly GroupListing[]
  readonly logs: readonly ComparedLog[]
  readonly isMirror: (topic: string) => boolean
  readonly ownGroups: OwnGroups
}

/**
 * Compares the committed offsets of the groups of both clusters.
 * Returns how many groups have offsets in the compared logs.
 */
async function compareGroups(clusters: ComparedClusters, compared: ComparedGroups): Promise<number> {
  const { source, own, bounds, differences, fingerprints } = clusters
  const logs = new Map(compared.logs.map((log) => [partitionKey(log), log]))
  if (logs.size === 0) return 0
  let count = 0
  const compare = async ({ groupId, type }: GroupListing): Promise<void> => {
    const name = `group:${groupId}`
    if (type === 'share') {
      const offsets = await listShareOffsets(new Coordinator(source, groupId), bounds)
      if (offsets?.every((row) => !logs.has(partitionKey(row)))) return
      const reason = 'Cluster links do not sync share group offsets'
      const remedy = `Let the group consume its remaining records in the source, and ${SET_OFFSETS} after the promotion`
      return differences.add(name, { status: 'different', reason, remedy })
    }
    const theirs = (await committedIn(new Coordinator(source, groupId), bounds)).filter((row) =>
      logs.has(partitionKey(row)),
    )
    if (theirs.length === 0) return
    count++
    const rows = (await committedIn(new Coordinator(own, groupId), bounds)).filter((row) => logs.has(partitionKey(row)))
    const ours = new Map(rows.map((row) => [partitionKey(row), row]))
    for (const row of theirs) {
      const key = partitionKey(row)
      const offsets = { there: row.offset, here: ours.get(key)?.offset }
      const finding = findingOf(compared, { groupId, log: logs.get(key)!, ...offsets })
      if (finding !== null) differences.add(name, finding)
      if (compared.isMirror(row.topic)) fingerprints?.add(name, row)
      ours.delete(key)
    }
    for (const { topic, partition } of ours.values().filter((row) => compared.isMirror(row.topic))) {
      const reason = `The group has an offset for ${topic}-${partition} in this cluster, but not in the source`
      differences.add(name, { status: 'note', reason, remedy: NO_ACTION })
    }
  }
  await compareEach(clusters, compared.groups, { nameOf: ({ groupId }) => `group:${groupId}`, compare })
  return count
}

interface Offsets {
  readonly groupId: string
  readonly log: ComparedLog
  readonly there: number
  readonly here: number | undefined
}

function findingOf({ isMirror, ownGroups }: ComparedGroups, { groupId, log, there, here }: Offsets): Finding | null {
  // The link clamps a copied offset to the end of the log.
  const wanted = Math.min(there, log.theirs.end)
  if (here === wanted || here === there) return null
  const reason = `The offset of ${log.topic}-${log.partition} is ${there} in the source and ${here ?? 'missing'} in this cluster`
  if (!isMirror(log.topic)) {
    // A higher offset is expected after a promotion, because the group continues consuming in this cluster.
    if (here !== undefined && here > wanted) return null
    return { status: 'different', reason, remedy: `Stop the group's consumers in the source, and ${SET_OFFSETS}` }
  }
  const follow =
    "To copy the source's offsets again, stop the group's consumers in this cluster and delete its offsets (ottla group delete-offsets)"
  if (ownGroups.has(groupId, log.topic)) {
    return { status: 'different', reason: `${reason}, where the group has consumed the topic`, remedy: follow }
  }
  return {
    status: 'pending',
    reason,
    remedy: `Stop the group's consumers, and wait for the link to catch up. ${follow}`,
  }
}
