/** Benchmarks for security overhead: the same workloads without security, with ACLs, and with TLS. Each starts its own broker. */

import { openClient } from '@ottla/client'
import { createAcls, createTopics } from '@ottla/client/admin'
import { sampleProcess } from '../process-sample.ts'
import type { Group, Outcome, Row, RowRun } from '../row.ts'
import { SYSTEM_NAMES } from '../systems/all.ts'
import { startKafkaWith } from '../systems/kafka.ts'
import { startOttla } from '../systems/ottla.ts'
import type { LiveBroker } from '../systems/system-under-test.ts'
import { createTls, startOttlaListening } from '../systems/tls.ts'
import { consume, LARGE, produce, SMALL } from './librdkafka-load.ts'

const SECURITY = ['no security', 'access control lists', 'TLS'] as const
type Security = (typeof SECURITY)[number]

const PARTITIONS = 6
const MESSAGES = { full: 1_500_000, quick: 300_000 }
/** The number of ACLs for unrelated topics and users, to simulate a typical deployment. */
const OTHER_ACLS = 1_000
const GIGABYTE = 1e9
const AUTHORIZER = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  // The workload's topics have ACLs. All other resources stay accessible to everyone.
  'allow.everyone.if.no.acl.found': 'true',
}

interface SecuredTarget {
  readonly broker: LiveBroker
  /** The bootstrap address for the load generator. Admin requests use the plaintext listener. */
  readonly bootstrap: string
  readonly properties: Readonly<Record<string, string>>
}

export function securedGroup(): Group {
  return { name: 'secured', hasBroker: false, isByName: true, rows: SECURITY.map(row) }
}

function row(security: Security): Row {
  return {
    name: `secured librdkafka, acks=all, ${PARTITIONS} partitions, ${security}`,
    metrics: ['produce 100 B messages/s', 'produce 1 KB MB/s', 'consume 1 KB MB/s', 'broker CPU s/GB'].map((name) => ({
      name,
    })),
    durability: 'cached',
    needs: 'librdkafka',
    quick: true,
    run: async (run) => await measure(run, security),
  }
}

async function measure(run: RowRun, security: Security): Promise<Outcome> {
  await using stack = new AsyncDisposableStack()
  const server = await start(run, security, stack)
  if (security === 'access control lists') await addAcls(server.broker, run.topic)
  const { clock } = run.ports
  const seconds = SYSTEM_NAMES[run.system.name].warmUpSeconds[run.quick ? 'quick' : 'full']
  const endMs = clock.monotonicMs() + seconds * 1000
  for (let i = 0; clock.monotonicMs() < endMs; i++)
    await loads({ ...run, quick: true, isWarmUp: true }, server, `warm-${i}`)
  return await loads(run, server, 'measured')
}

async function loads(run: RowRun, { broker, bootstrap, properties }: SecuredTarget, name: string): Promise<Outcome> {
  const cpuSeconds = (): number => sampleProcess(run.ports.disk, broker.pid)?.cpuSeconds ?? Number.NaN
  const messages = run.quick ? MESSAGES.quick : MESSAGES.full
  const load = { acks: 'all', partitions: PARTITIONS, properties } as const
  const on = async (topic: string): Promise<RowRun> => {
    await makeTopic(run, broker, topic)
    return { ...run, bootstrap, topic }
  }
  const small = await produce(await on(`${run.topic}-${name}-small`), { ...load, size: SMALL })
  const large = await on(`${run.topic}-${name}-large`)
  const before = cpuSeconds()
  const written = await produce(large, { ...load, size: LARGE, messages })
  const read = await consume(large, { ...load, messages })
  const bytes = written.bytes + read.bytes
  return {
    metrics: {
      'produce 100 B messages/s': small.metrics['messages/s']!,
      'produce 1 KB MB/s': written.metrics['MB/s']!,
      'consume 1 KB MB/s': read.metrics['MB/s']!,
      'broker CPU s/GB': (cpuSeconds() - before) / (bytes / GIGABYTE),
    },
    messages: written.messages + read.messages,
    bytes,
    loadCpuPerMillion: null,
  }
}

async function start(run: RowRun, security: Security, stack: AsyncDisposableStack): Promise<SecuredTarget> {
  const version = run.system.name
  const startOptions = { ...run.ports, version, watchesLoop: false, dataDirectory: `${run.directory}/${run.topic}` }
  const isKafka = version === 'kafka'
  if (security !== 'TLS') {
    const settings = security === 'access control lists' ? AUTHORIZER : {}
    const started = isKafka
      ? (await startKafkaWith(startOptions, { settings })).broker
      : startOttla({ ...startOptions, settings })
    const broker = stack.use(await started)
    return { broker, bootstrap: broker.bootstrap, properties: {} }
  }
  const tls = await createTls(run, stack)
  const { settings, properties } = tls
  if (isKafka) {
    const { broker, morePort } = await startKafkaWith(startOptions, { settings, moreListener: 'SSL' })
    return { broker: stack.use(broker), bootstrap: `127.0.0.1:${morePort}`, properties }
  }
  const { broker, address } = await startOttlaListening(startOptions, tls)
  return { broker: stack.use(broker), bootstrap: address, properties }
}

async function makeTopic(run: RowRun, { bootstrap }: LiveBroker, topic: string): Promise<void> {
  await using client = await openClient({ bootstrap })
  const configs = SYSTEM_NAMES[run.system.name].topicConfigs.cached
  const [created] = await createTopics(client, [{ name: topic, partitions: PARTITIONS, replicationFactor: 1, configs }])
  if (created?.error != null) throw created.error
}

async function addAcls({ bootstrap }: LiveBroker, prefix: string): Promise<void> {
  await using client = await openClient({ bootstrap })
  const entry = { resourceType: 'topic', host: '*', operation: 'all', permission: 'allow' } as const
  const others = Array.from({ length: OTHER_ACLS }, (_, i) => {
    return { ...entry, patternType: 'literal', resourceName: `other-${i}`, principal: `User:user-${i}` } as const
  })
  const own = { ...entry, patternType: 'prefixed', resourceName: prefix, principal: 'User:ANONYMOUS' } as const
  for (const { error } of await createAcls(client, [own, ...others])) if (error !== null) throw error
}
