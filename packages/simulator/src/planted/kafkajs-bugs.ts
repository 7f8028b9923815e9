/**
 * Bugs in the kafkajs adapter and in the client below it. The comparison of generated programs with real kafkajs must
 * find them.
 */
import type { PlantedBug } from './plant.ts'

const focus = 'packages/kafkajs/src/adapter/generated.test.ts'
const ADAPTER = 'kafkajs/src/adapter'

export const KAFKAJS_BUGS: readonly PlantedBug[] = [
  {
    name: 'kafkajs-delivers-without-session',
    focus,
    what: 'A consumer that is cut off keeps handling its partitions after another member has taken them over',
    edits: [
      {
        file: `${ADAPTER}/consumer/generation.ts`,
        from: 'return this.#options.isAssignmentCurrent()',
        to: 'return true',
      },
      { file: `${ADAPTER}/consumer/handlers.ts`, from: ' || !lease.admitsRecord()', to: '' },
    ],
  },
  {
    name: 'kafkajs-listener-cancels-restart',
    focus,
    what: 'A listener of CRASH that disconnects cancels the restart that the event has announced',
    edits: [
      {
        file: `${ADAPTER}/consumer/consumer.ts`,
        from: 'CRASH_EVENTS.includes(this.#connection.events.current)',
        to: 'false',
      },
    ],
  },
  {
    name: 'kafkajs-failing-partition-keeps-turn',
    focus,
    what: 'A partition whose handler has failed is retried, or crashes the consumer, before the other partitions deliver a batch',
    edits: [
      {
        file: `${ADAPTER}/consumer/generation.ts`,
        from: 'if (failure !== null) this.#backOff(',
        to: 'if (failure !== null) await this.#backOff(',
      },
      { file: `${ADAPTER}/consumer/generation.ts`, from: 'await this.#deliverOneBatchEach(', to: 'void (' },
      { file: `${ADAPTER}/consumer/generation.ts`, from: 'this.#batchCountOf(a) - this.#batchCountOf(b)', to: '0' },
    ],
  },
  {
    name: 'kafkajs-sends-share-rejection',
    focus,
    what: 'A message that the broker rejects fails the other calls in its batch',
    edits: [
      {
        file: 'client/src/producer/sender.ts',
        from: 'if (!canSplit || blamed.size === batch.callCount)',
        to: 'if (!isTooLarge(error) || !canSplit)',
      },
    ],
  },
  {
    name: 'kafkajs-send-stored-in-part',
    focus,
    what: 'The messages of one call for one partition are sent separately, so a rejected call is partly stored',
    edits: [
      {
        file: `${ADAPTER}/sends.ts`,
        from: 'target.sendAtomic(topic.name, records)',
        to: 'Promise.all(records.map((one) => target.sendAtomic(topic.name, [one]))).then(([first]) => first)',
      },
    ],
  },
  {
    name: 'kafkajs-leaves-before-commits',
    focus,
    what: 'A stopping consumer leaves its group before the commits that were requested earlier are sent',
    edits: [{ file: `${ADAPTER}/consumer/commit-queue.ts`, from: '    await this.#newest\n', to: '' }],
  },
  {
    name: 'kafkajs-only-false-is-false',
    focus,
    what: 'An option such as autoCommit stays on if it is 0, an empty string or null',
    edits: [{ file: 'client/src/kafkajs/coercion.ts', from: 'Boolean(value)', to: 'value !== false' }],
  },
]
