/**
 * The final check of an application: reads its topic from offset 0 and its group's offsets, and compares them with the
 * ledgers.
 */
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { type Audit, sumOfAudits } from './ledger.ts'
import { checkCode, type Link } from './links.ts'
import { BY_NAME, type Topic } from './topic.ts'

/** `links` has a connection to each broker. The producer must be drained. */
export async function auditTopic(topic: Topic, links: readonly Link[]): Promise<Audit> {
  await topic.retry(async () => {
    await topic.refresh()
    for (const link of links) await readToEnd(topic, link)
  })
  const committed = await topic.retry(async () => {
    const coordinatorId = await topic.findCoordinator()
    const link = links.find(({ brokerId }) => brokerId === coordinatorId)!
    const topics = [{ name: topic.name, partitionIndexes: topic.partitions.map(({ index }) => index) }]
    const { groups } = await link.request(OffsetFetch, { groups: [{ groupId: topic.name, topics }] }, BY_NAME.offsets)
    checkCode(groups[0]!.errorCode)
    const { partitions } = groups[0]!.topics[0]!
    for (const { errorCode } of partitions) checkCode(errorCode)
    return new Map(partitions.map((one) => [one.partitionIndex, one.committedOffset]))
  })
  return sumOfAudits(topic.partitions.map(({ index, ledger }) => ledger.audit(committed.get(index) ?? -1)))
}

/** Reads the partitions that the link's broker leads. */
async function readToEnd(topic: Topic, link: Link): Promise<void> {
  let partitions = topic.partitions.filter(({ leader }) => leader === link.brokerId)
  while (partitions.length > 0) {
    const fetched = await topic.fetch(link, { partitions, offsetOf: ({ ledger }) => ledger.readOffset, waitMs: 0 })
    for (const { partition, records } of fetched) partition.ledger.read(records)
    partitions = fetched.flatMap(({ partition, highWatermark }) =>
      partition.ledger.readOffset < highWatermark ? [partition] : [],
    )
  }
}
