/**
 * Executes a restore. Only a cluster link can append records at given offsets, so this process serves the backup, and
 * the cluster mirrors it:
 *
 * 1. Create the link and the mirrors, which reject producers, and wait until they have all records.
 * 2. Set the groups' settings and offsets.
 * 3. Record in the link that the copy is complete.
 * 4. Give each topic its own settings, and promote it.
 * 5. Add the ACLs and quotas, and delete the link.
 *
 * Before step 3, nothing has been written to the mirrors but the backup, so a failure deletes them, and the next run
 * does that after a crash. From step 3 on, nothing is deleted, and the next run continues with step 4.
 */
import { errorMessageOf } from '@ottla/base'
import { SILENT_LOGGER } from '@ottla/base/logging'
import { localAddressTowards } from '@ottla/base/network'
import { oneTimeIdentity } from '@ottla/base/tls/certificate-writer'
import { Broker } from '@ottla/broker'
import { addressText, type Client, isOneOf, listOffsets } from '@ottla/client'
import {
  alterGroupOffsets,
  alterQuotas,
  type ConfigChange,
  type ConfigResource,
  createAcls,
  createTopics,
  deleteTopics,
  describeCluster,
  describeMirrors,
  incrementalAlterConfigs,
  verifyLink,
} from '@ottla/client/admin'
import { retryChange } from '@ottla/insight/changes'
import { ProtocolError } from '@ottla/protocol'
import type { BackupDirectory } from './directory.ts'
import { bytesOf, type GroupBackup, partitionsOf, type Settings } from './manifest.ts'
import { copiedMark, EXISTING_ADVICE, linksOf, type PlannedTopic, type RestorePlan } from './restore-plan.ts'
import { listed } from './selection.ts'
import { check, randomName, ServedBackup } from './served-backup.ts'
import { allOf, entriesOf, persistently, valuesOf } from './source.ts'
import { servedSettings, tieringSettings } from './topic-settings.ts'
import { checkFiles } from './verification.ts'

interface Address {
  readonly host: string
  readonly port: number
}

export interface RestoreOptions {
  readonly directory: BackupDirectory
  /** Default: a free port, on the address through which this machine reaches the brokers. */
  readonly listen?: Address | undefined
  /** The address to which the brokers connect. Default: the one to listen on. */
  readonly advertise?: Address | undefined
  readonly signal: AbortSignal
  readonly onProgress?: (step: 'Verifying' | 'Copying', share: number) => void
}

const USER = 'restore'
/** A pattern that matches no topic or group, so that the link follows only the mirrors that this command creates. */
const NOTHING = '!'
const POLL_MS = 100
const CONNECT_MS_MAX = 5000
/** A step fails if it makes no progress for this long, which is enough for a failover. */
const STALLED_MS_MAX = 60_000
const CLEANUP_MS_MAX = 30_000
const ADDRESS_ADVICE =
  'All brokers must reach this machine. Choose its address and port with --listen HOST:PORT. Behind NAT, add --advertise HOST:PORT'

/** Resolves with a sentence for each group, ACL or quota that the cluster has rejected. The topics are then restored. */
export async function executeRestore(client: Client, plan: RestorePlan, options: RestoreOptions): Promise<string[]> {
  await using _reading = options.directory.beginReading(plan.backup.id, plan.link.slice(plan.link.lastIndexOf('-') + 1))
  return await new Restore(client, plan, options).run()
}

/** Adds the remedy to the error of a step from 3 on. */
function resumable(step: Promise<void>): Promise<void> {
  return step.catch((error: unknown) => {
    const advice = 'All records were copied. Run the same command again to finish'
    throw new Error(`${errorMessageOf(error)}\n${advice}`, { cause: error })
  })
}

class Restore {
  readonly #client: Client
  readonly #plan: RestorePlan
  readonly #options: RestoreOptions
  readonly #link: ConfigResource
  readonly #names: ReadonlySet<string>
  readonly #problems: string[] = []

  constructor(client: Client, plan: RestorePlan, options: RestoreOptions) {
    this.#client = client
    this.#plan = plan
    this.#options = options
    this.#link = { type: 'link', name: plan.link }
    this.#names = new Set(plan.topics.map(({ stored }) => stored.name))
  }

  async run(): Promise<string[]> {
    const { signal } = this.#options
    if (this.#plan.isCopied) await resumable(this.#promote())
    else await this.#copyAndPromote()
    await resumable(this.#addAccess())
    const deleted = this.#deleteLink(signal).catch((error: unknown) => {
      // The restored ACLs may have taken this user's permissions.
      if (!isOneOf(error, ['CLUSTER_AUTHORIZATION_FAILED'])) throw error
      this.#problems.push(`${errorMessageOf(error)}. Run "ottla link delete ${this.#link.name}" as a super user`)
    })
    await resumable(deleted)
    return this.#problems
  }

  /** Steps 1 to 4. */
  async #copyAndPromote(): Promise<void> {
    const { directory, signal, onProgress } = this.#options
    const { backup, topics } = this.#plan
    const total = bytesOf(backup.topics)
    const password = randomName(this.#client.ports.random)
    const { listener, linkSettings } = await this.#endpoint(password)
    // An empty broker shows within seconds whether the address works, before the files are read.
    await this.#probe(listener, linkSettings)
    await checkFiles(directory, backup, { signal, onProgress: (bytes) => onProgress?.('Verifying', bytes / total) })
    await using served = await ServedBackup.open(directory, backup, { purpose: 'restore', signal })
    await using broker = await Broker.start(served.brokerOptions(listener))
    const sourceIds = new Map(broker.partitions().map(({ topicName, topicId }) => [topicName, topicId]))
    let mark: string
    try {
      await this.#deleteMirrors(signal)
      await this.#alter(this.#link, { ...linkSettings, 'bootstrap.servers': broker.bootstrap })
      await allOf(topics, (topic) => this.#createMirror(topic, sourceIds.get(topic.stored.name)!), signal)
      await this.#awaitRecords()
      await allOf(this.#plan.groups, (group) => this.#restoreGroup(group), signal)
      mark = await persistently(this.#client, () => copiedMark(this.#client, this.#names, signal), { signal })
    } catch (error) {
      throw await this.#undo(error)
    }
    await resumable(this.#alter(this.#link, { groups: mark }))
    await resumable(this.#promote())
  }

  /** Returns the settings of the served broker's listener, and those of a link that can connect to it. */
  async #endpoint(password: string): Promise<{ listener: Settings; linkSettings: Settings }> {
    const { signal, listen, advertise } = this.#options
    const { brokers } = await describeCluster(this.#client, { signal })
    const isEverywhere = listen === undefined || /^[0.:]+$/.test(listen.host)
    const host = isEverywhere ? await localAddressTowards(brokers[0]!) : listen.host
    const bound = listen ?? (advertise === undefined ? { host, port: 0 } : { host, port: advertise.port })
    const { key, chain } = oneTimeIdentity()
    const listener = {
      listeners: `RESTORE://${addressText(bound)}`,
      'advertised.listeners': `RESTORE://${addressText(advertise ?? { host, port: bound.port })}`,
      'listener.security.protocol.map': 'RESTORE:SASL_SSL',
      'inter.broker.listener.name': 'RESTORE',
      'sasl.enabled.mechanisms': 'PLAIN',
      'listener.name.restore.plain.sasl.jaas.config': `PlainLoginModule required user_${USER}="${password}";`,
      'ssl.keystore.type': 'PEM',
      'ssl.keystore.key': key,
      'ssl.keystore.certificate.chain': chain,
    }
    const linkSettings = {
      topics: NOTHING,
      groups: NOTHING,
      'security.protocol': 'SASL_SSL',
      'sasl.mechanism': 'PLAIN',
      'sasl.jaas.config': `PlainLoginModule required username="${USER}" password="${password}";`,
      // The link trusts only this certificate, so it needs no host name.
      'ssl.truststore.certificates': chain,
      'ssl.endpoint.identification.algorithm': '',
    }
    return { listener, linkSettings }
  }

  async #probe(listener: Settings, linkSettings: Settings): Promise<void> {
    const { signal } = this.#options
    await using broker = await Broker.start({
      storage: 'memory',
      settings: listener,
      signal,
      ports: { logger: SILENT_LOGGER },
    })
    const proposed = { ...linkSettings, 'bootstrap.servers': broker.bootstrap }
    const verify = () => verifyLink(this.#client, this.#link.name, { proposed, timeoutMs: CONNECT_MS_MAX, signal })
    const { differences } = await persistently(this.#client, verify, { signal })
    const failure = differences.find(({ name }) => name === 'source')
    if (failure !== undefined)
      throw new Error(
        `The brokers cannot connect to this machine at ${broker.bootstrap}: ${failure.reason.replace(/^Cannot compare: /, '')}\n${ADDRESS_ADVICE}`,
      )
  }

  async #createMirror({ stored, replicationFactor, settings }: PlannedTopic, sourceId: string): Promise<void> {
    const client = this.#client
    const { signal } = this.#options
    const mirror = { 'mirror.link': this.#link.name, 'mirror.source.id': sourceId }
    const configs = { ...servedSettings(stored), ...tieringSettings(settings), ...mirror }
    const topic = { name: stored.name, partitions: stored.partitions.length, replicationFactor, configs }
    const create = async (mayBeDone: boolean): Promise<void> => {
      const { error } = (await createTopics(client, [topic], { signal }))[0]!
      if (error === null) return
      if (error.error !== 'TOPIC_ALREADY_EXISTS') throw error
      // After an unknown outcome, `#awaitRecords` fails if the topic that exists is no mirror of this link.
      if (!mayBeDone)
        throw new ProtocolError(error.error, `The topic ${stored.name} was created meanwhile. ${EXISTING_ADVICE}`)
    }
    await retryChange(client, create, { signal })
  }

  async #awaitRecords(): Promise<void> {
    const client = this.#client
    const { signal, onProgress } = this.#options
    const partitions = partitionsOf(this.#plan.backup.topics)
    const total = partitions.reduce((sum, { startOffset, endOffset }) => sum + endOffset - startOffset, 0)
    await this.#until(async () => {
      // A mirror's end offset is its high watermark, so all in-sync replicas have the records below it.
      const mirrors = await describeMirrors(client, { link: this.#link.name, signal })
      const byName = new Map(mirrors.map((mirror) => [`${mirror.topic}-${mirror.partition}`, mirror]))
      const behind = partitions.flatMap(({ name, startOffset, endOffset }) => {
        const mirror = byName.get(name)
        if (mirror?.endOffset === endOffset) return []
        const left = 1 + endOffset - Math.max(startOffset, mirror?.endOffset ?? 0)
        return [
          {
            left,
            text: `${name}: ${mirror === undefined ? 'It has no leader' : (mirror.error ?? `It is ${mirror.state}`)}`,
            mirror,
          },
        ]
      })
      const left = behind.reduce((sum, one) => sum + one.left, 0)
      onProgress?.('Copying', Math.max(0, 1 - left / (total + 1)))
      const worst = behind.find(({ mirror }) => mirror?.error != null) ?? behind[0]
      return worst === undefined ? null : { left, reason: `Cannot copy ${worst.text}\n${ADDRESS_ADVICE}` }
    })
    // A mirror hides the records below its source's start offset a moment after it has copied them.
    const trimmed = partitions.filter(({ startOffset }) => startOffset > 0)
    await this.#until(async () => {
      const queries = trimmed.map(({ topic, partition }) => ({ topic, partition, at: 'beginning' as const }))
      const starts = await listOffsets(client, queries, { signal })
      const early = trimmed
        .filter(({ startOffset }, index) => starts[index]!.offset < startOffset)
        .map(({ name }) => name)
      return early.length === 0
        ? null
        : { left: early.length, reason: `Cannot set the start offset of ${listed(early)}` }
    })
  }

  async #restoreGroup({ groupId, isShare: share, settings, offsets }: GroupBackup): Promise<void> {
    const client = this.#client
    const { signal } = this.#options
    const resource = { type: 'group', name: groupId } as const
    const entries = Object.keys(settings).length === 0 ? [] : await entriesOf(client, resource, signal)
    const present = valuesOf(entries.filter(({ source }) => source === 'group'))
    for (const [name, value] of Object.entries(settings)) {
      if (name in present) continue
      await this.#alter(resource, { [name]: value }).catch((error: unknown) => {
        if (!isOneOf(error, ['INVALID_CONFIG'])) throw error
        this.#problems.push(`${name}=${value} was not restored: ${errorMessageOf(error)}`)
      })
    }
    if (offsets.length === 0) return
    const commit = async () => check(await alterGroupOffsets(client, groupId, { offsets, share, signal }))
    await persistently(client, commit, { signal }).catch((error: unknown) => {
      // The coordinator refuses if the group has members, which have joined since the plan.
      if (!isOneOf(error, ['UNKNOWN_MEMBER_ID', 'NON_EMPTY_GROUP'])) throw error
      const rows = offsets.map(({ topic, partition, offset }) => `${topic},${partition},${offset}`)
      const advice = `Stop it, and give these lines to "ottla group reset-offsets ${groupId} --from-file FILE --execute"`
      this.#problems.push(
        [`The group ${groupId} has started during the restore, and may skip records. ${advice}:`, ...rows].join('\n'),
      )
    })
  }

  async #promote(): Promise<void> {
    const client = this.#client
    const { signal } = this.#options
    const promote = async ({ stored: { name }, settings }: PlannedTopic): Promise<void> => {
      const resource = { type: 'topic', name } as const
      const entries = await entriesOf(client, resource, signal)
      const present = valuesOf(entries.filter(({ source }) => source === 'topic'))
      if (present['mirror.link'] !== this.#link.name || 'mirror.promote' in present) return
      const unwanted = Object.keys(present).filter((key) => !(key in settings) && !key.startsWith('mirror.'))
      // One request does both, because the link stops syncing a mirror's settings once its promotion is requested.
      await this.#alter(resource, { ...settings, 'mirror.promote': 'now' }, { unset: unwanted })
    }
    await allOf(this.#plan.topics, (topic) => persistently(client, () => promote(topic), { signal }), signal)
    await this.#until(async () => {
      const mirrors = await this.#mirrors(signal)
      return mirrors.length === 0
        ? null
        : { left: mirrors.length, reason: `${listed(mirrors)} did not become writable` }
    })
  }

  async #addAccess(): Promise<void> {
    const client = this.#client
    const { signal } = this.#options
    const { acls, quotas } = this.#plan
    const changeAll = async (change: () => Promise<readonly (Error | null)[]>): Promise<void> => {
      for (const error of await retryChange(client, change, { signal })) {
        if (error instanceof ProtocolError && error.retriable) throw error
        if (error !== null) this.#problems.push(error.message)
      }
    }
    if (quotas.length > 0) await changeAll(() => alterQuotas(client, quotas, { signal }))
    if (acls.length > 0)
      await changeAll(async () => (await createAcls(client, acls, { signal })).map(({ error }) => error))
  }

  /** Removes the mirrors and the link, even after Ctrl-C. Returns the error to report. */
  async #undo(error: unknown): Promise<unknown> {
    const timeout = new AbortController()
    const timer = this.#client.ports.timers.after(CLEANUP_MS_MAX, () => timeout.abort(new Error('Timed out')))
    try {
      await this.#deleteMirrors(timeout.signal)
      await this.#deleteLink(timeout.signal)
      return error
    } catch (failure) {
      const left = `Cannot remove the link ${this.#link.name} and its incomplete topics: ${errorMessageOf(failure)}`
      return new Error(`${errorMessageOf(error)}\n${left}\nRun the same command again`, { cause: error })
    } finally {
      timer.cancel()
    }
  }

  async #mirrors(signal: AbortSignal): Promise<string[]> {
    const links = await persistently(this.#client, () => linksOf(this.#client, this.#names, signal), { signal })
    return [...links].filter(([, link]) => link === this.#link.name).map(([name]) => name)
  }

  async #deleteMirrors(signal: AbortSignal): Promise<void> {
    const client = this.#client
    const mirrors = await this.#mirrors(signal)
    if (mirrors.length === 0) return
    // A retry after an unknown outcome could delete a topic that a producer has created meanwhile.
    check(await deleteTopics(client, mirrors, { signal }))
  }

  async #deleteLink(signal: AbortSignal): Promise<void> {
    const entries = await persistently(this.#client, () => entriesOf(this.#client, this.#link, signal), { signal })
    await this.#alter(this.#link, {}, { unset: entries.map(({ name }) => name), signal })
  }

  async #alter(
    resource: ConfigResource,
    values: Settings,
    { unset = [], signal = this.#options.signal }: { unset?: readonly string[]; signal?: AbortSignal } = {},
  ): Promise<void> {
    const changes = [
      ...Object.entries(values).map(([name, value]): ConfigChange => ({ name, operation: 'set', value })),
      ...unset.map((name): ConfigChange => ({ name, operation: 'delete', value: null })),
    ]
    const alter = () => incrementalAlterConfigs(this.#client, [{ resource, changes }], { signal })
    check(await retryChange(this.#client, alter, { signal }))
  }

  /** Polls until `look` resolves with null. Rejects with its reason if what is `left` stops shrinking. */
  async #until(look: () => Promise<{ readonly left: number; readonly reason: string } | null>): Promise<void> {
    const { signal } = this.#options
    const time = this.#client.activeTime
    let least = { left: Number.POSITIVE_INFINITY, sinceMs: 0 }
    for (;;) {
      const open = await persistently(this.#client, look, { signal })
      if (open === null) return
      if (open.left < least.left) least = { left: open.left, sinceMs: time.monotonicMs() }
      else if (time.monotonicMs() - least.sinceMs > STALLED_MS_MAX) throw new Error(open.reason)
      await time.sleep(POLL_MS, { signal })
    }
  }
}
