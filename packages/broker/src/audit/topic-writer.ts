/**
 * Appends batches to the audit topic. Before its first write, it creates the topic, or applies this broker's
 * `audit.retention.ms` to it.
 */
import type { BrokerConfig } from '@ottla/config'
import { AUDIT_MARK, isAuditTopic, type TopicImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type { ControllerClient } from '../cluster/commands/controller-client.ts'
import { AUDIT_RETENTION, AUDIT_TOPIC, longestAuditRetention } from '../cluster/controller/audit-topic.ts'
import { type ProducingParts, produceBatch } from '../partition/broker-produce.ts'

export interface TopicWriterParts extends ProducingParts {
  readonly config: () => BrokerConfig
  readonly controller: Pick<ControllerClient, 'createTopics' | 'alterConfigs'>
}

const NOT_VALIDATING = { validateOnly: false }

export class TopicWriter {
  readonly #parts: TopicWriterParts
  #isConfigured = false

  constructor(parts: TopicWriterParts) {
    this.#parts = parts
  }

  async write(records: Buffer): Promise<void> {
    const { config, image } = this.#parts
    const name = config().text(AUDIT_TOPIC)!
    if (!image().topicsByName.has(name)) await this.#create(name)
    const topic = image().topicsByName.get(name)
    if (topic === undefined) throw new ProtocolError('UNKNOWN_TOPIC_OR_PARTITION')
    if (!isAuditTopic(topic.configs))
      throw new Error(
        `The topic "${name}" is an ordinary topic, and is left unchanged: set ${AUDIT_TOPIC} to another name`,
      )
    if (!this.#isConfigured) await this.#configure(topic)
    await produceBatch(this.#parts, { topicId: topic.id, name, index: 0, records })
  }

  async #create(name: string): Promise<void> {
    // The controller chooses the replicas and the other settings.
    const configs = [{ name: AUDIT_MARK, value: 'true' }]
    const topic = { name, partitionCount: -1, replicationFactor: -1, assignments: [], configs }
    const [outcome] = await this.#parts.controller.createTopics([topic], NOT_VALIDATING)
    if (outcome instanceof ProtocolError && outcome.error !== 'TOPIC_ALREADY_EXISTS') throw outcome
  }

  async #configure({ name, configs }: TopicImage): Promise<void> {
    const { config, image, controller } = this.#parts
    const value = longestAuditRetention(image(), name) ?? config().text(AUDIT_RETENTION)!.trim()
    if (configs.get('retention.ms') !== value) {
      const changes = [{ operation: 'set', key: 'retention.ms', value }] as const
      const [outcome] = await controller.alterConfigs(
        [{ type: 'topic', name, complete: false, changes }],
        NOT_VALIDATING,
      )
      if (outcome instanceof ProtocolError) throw outcome
    }
    this.#isConfigured = true
  }
}
