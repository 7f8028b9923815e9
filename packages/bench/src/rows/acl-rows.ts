/**
 * The cost of authorization, beside the last release: a broker with an authorizer, and a client whose access comes from
 * an ACL.
 */
import { openClient } from '@ottla/client'
import { createAcls } from '@ottla/client/admin'
import { BACKLOG, fillBacklog, prepareProduce, readBacklog } from '../loads/replay.ts'
import type { Row } from '../row.ts'
import { type Field, ownBrokers } from '../systems/field.ts'
import type { LiveBroker, System } from '../systems/system.ts'
import { temporaryTopic } from '../systems/topics.ts'

/** Everyone may create the ACL. Once it exists, it decides for every topic. */
const SETTINGS = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found': 'true',
}
const ACL = {
  principal: 'User:ANONYMOUS',
  host: '*',
  permission: 'allow',
  operation: 'all',
  resourceType: 'topic',
  patternType: 'literal',
  resourceName: '*',
} as const
/** The smallest requests, without an fsync, so that authorization has its largest share. */
const SINGLE_RECORDS = { partitions: 1, records: 1, valueBytes: 100, connections: 8, requests: 15_000 }

export function aclRows({ bench, ottla, release }: Field): Row[] {
  const writes = ownBrokers([ottla, release], async (system, stack) => {
    const broker = await startWithAcl(system, stack)
    return async () => {
      const topic = bench.newName()
      await using _topic = await temporaryTopic(broker, topic, { partitions: 1, durability: 'cached' })
      return await bench.meter(broker.pids, prepareProduce(bench, { address: broker.bootstrap, topic }, SINGLE_RECORDS))
    }
  })
  const reads = ownBrokers([ottla, release], async (system, stack) => {
    const broker = await startWithAcl(system, stack)
    await fillBacklog(bench, broker)
    return () => bench.meter(broker.pids, () => readBacklog(bench, broker, { readers: 5, records: BACKLOG.records }))
  })
  return [
    { name: 'acls: single records, cached', warmUp: 'flat', contenders: writes },
    { name: 'acls: backlog, 5 readers', warmUp: 'flat', contenders: reads },
  ]
}

async function startWithAcl(system: System, stack: AsyncDisposableStack): Promise<LiveBroker> {
  const broker = stack.use(await system.start({ settings: SETTINGS }))
  await using client = await openClient({ bootstrap: broker.bootstrap })
  for (const { error } of await createAcls(client, [ACL])) if (error !== null) throw error
  return broker
}
