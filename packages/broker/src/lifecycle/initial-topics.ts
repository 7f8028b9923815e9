/**
 * Creates the topics of `ottla start --topic`. It runs before this broker serves clients, because a client that was
 * already waiting for the port could otherwise auto-create such a topic, with the default number of partitions.
 */
import type { Logger } from '@ottla/base/logging'
import { ConfigError } from '@ottla/config'
import { aliveBrokers, type MetadataWatcher } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type { ControllerClient } from '../cluster/commands/controller-client.ts'
import type { InitialTopics } from '../start-options.ts'

interface Parts {
  readonly commands: Pick<ControllerClient, 'createTopics'>
  readonly watcher: Pick<MetadataWatcher, 'image' | 'until'>
  readonly logger: Logger
}

/** An existing topic is left unchanged. Rejects with ConfigError if a topic cannot be created. */
export async function createInitialTopics(
  { topics, brokers }: InitialTopics,
  { commands, watcher, logger }: Parts,
): Promise<void> {
  const missing = topics.filter(({ name }) => !watcher.image.topicsByName.has(name))
  if (missing.length > 0) {
    await watcher.until((image) => aliveBrokers(image).length >= brokers)
    const outcomes = await commands.createTopics(
      missing.map(({ name, partitions = -1, replicationFactor = -1 }) => {
        return { name, partitionCount: partitions, replicationFactor, assignments: [], configs: [] }
      }),
      { validateOnly: false },
    )
    const problems = outcomes.flatMap((outcome, index) =>
      outcome instanceof ProtocolError && outcome.error !== 'TOPIC_ALREADY_EXISTS'
        ? [`Cannot create topic "${missing[index]!.name}" (--topic): ${outcome.message}`]
        : [],
    )
    if (problems.length > 0) throw new ConfigError(problems)
  }
  for (const { name, partitions } of topics) {
    const actual = watcher.image.topicsByName.get(name)?.partitions.length
    if (partitions === undefined || actual === undefined || actual === partitions) continue
    logger.warn(
      `Topic "${name}" already exists, and keeps its partition count of ${actual} although --topic specifies ${partitions}. To add partitions, use "ottla topic add-partitions"`,
      { event: 'topic.initial-differs', topic: name },
    )
  }
}
