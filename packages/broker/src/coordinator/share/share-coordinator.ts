/**
 * The share coordinator, which persists share-partition state in `__share_group_state`. Brokers reach it through
 * ShareStates (share-states.ts). It also prunes the records that the state machines no longer need.
 */

import type { WithProbes } from '@ottla/base/probes'
import { codecOf } from '@ottla/protocol/records'
import type { Partition } from '../../partition/partition.ts'
import { Coordinator, type CoordinatorParts } from '../runtime/coordinator.ts'
import { ShareMachine } from './share-machine.ts'

const SHARE_STATE_TOPIC = '__share_group_state'

export interface ShareCoordinatorParts extends CoordinatorParts, WithProbes {
  readonly partitions: CoordinatorParts['partitions'] & {
    deleteRecords(partition: Partition, offset: number): Promise<number>
  }
}

export class ShareCoordinator extends Coordinator<ShareMachine> {
  readonly #parts: ShareCoordinatorParts

  constructor(parts: ShareCoordinatorParts) {
    const { config, image } = parts
    const settings = () => ({
      updatesPerSnapshot: config().int('share.coordinator.snapshot.update.records.per.snapshot'),
      coldSnapshotMs: config().int('share.coordinator.cold.partition.snapshot.interval.ms'),
      deletionMs: config().int('share.coordinator.state.topic.prune.interval.ms'),
    })
    super({
      ...parts,
      topicName: SHARE_STATE_TOPIC,
      makeMachine: (index) =>
        new ShareMachine({
          settings,
          probes: parts.probes,
          partitionCountOf: (topicId) => image().topicsById.get(topicId)?.partitions.length,
          onOldRecords: (neededOffset) => void this.#deleteRecords(index, neededOffset),
        }),
      settings: () => ({
        commitTimeoutMs: config().int('share.coordinator.write.timeout.ms'),
        codec: codecOf(config().int('share.coordinator.state.topic.compression.codec')) ?? 'none',
        // Reject writes below min.insync.replicas. The leader keeps the records locked, and consumers retry their
        // acknowledgements.
        appendsUnderMinIsr: false,
      }),
    })
    this.#parts = parts
  }

  async #deleteRecords(index: number, neededOffset: number): Promise<void> {
    const { partitions, logger, probes } = this.#parts
    const topicId = this.topic.image?.id
    const partition = topicId === undefined ? undefined : partitions.find(topicId, index)
    if (!partition?.isLeader || partition.logStartOffset >= neededOffset) return
    try {
      await partitions.deleteRecords(partition, neededOffset)
      probes?.reach('share.state-pruned')
    } catch (error) {
      logger.debug('Failed to prune old share group state records; will retry', {
        event: 'share-coordinator.prune-failed',
        partition: index,
        error,
      })
    }
  }
}
