import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { NodeNetwork } from '@ottla/base/network'
import { selfSigned, testClientTls } from '@ottla/base/testing/certificates.ts'
import { DAY_MS, systemClock } from '@ottla/base/time'
import { securedNetwork } from '@ottla/base/tls'
import { openClient } from '@ottla/client'
import { alterGroupOffsets, alterPartitionReassignments, createTopics, describeTopics } from '@ottla/client/admin'
import { GroupConsumer } from '@ottla/client/consumer'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { AlterClientQuotas } from '@ottla/protocol/apis/49-alter-client-quotas.ts'
import { waitUntil } from '../../../../tests/support/wait-until.ts'
import { Broker } from '../broker.ts'
import type { DescribedMirror } from '../link/links.ts'
import { LocalCluster } from '../local-cluster.ts'
import { batchOf, produceRequest } from '../testing/broker-fixture.ts'
import { httpGet } from '../testing/http-get.ts'
import { RawClient } from '../testing/raw-client.ts'
import { mirrorMetrics } from './metrics.ts'

const SAMPLE =
  /^([a-zA-Z_:][a-zA-Z0-9_:]*)(?:\{((?:[a-zA-Z_][a-zA-Z0-9_]*="(?:[^"\\\n]|\\["\\n])*",?)*)\})? (-?[0-9.e+-]+|NaN|[+-]Inf)$/

/** Parses all samples by name and labels. Fails on a line that Prometheus would reject. */
function parse(text: string): Map<string, number> {
  assert.ok(text.endsWith('\n'))
  const types = new Map<string, string>()
  const samples = new Map<string, number>()
  for (const line of text.slice(0, -1).split('\n')) {
    const comment = /^# (HELP|TYPE) (\S+) (.+)$/.exec(line)
    if (comment) {
      const [, kind, name, rest] = comment
      if (kind === 'TYPE') {
        assert.equal(types.has(name!), false, `${name} has one type`)
        types.set(name!, rest!)
      }
      continue
    }
    const sample = SAMPLE.exec(line)
    assert.ok(sample, `Cannot read "${line}"`)
    const [, name, labels, value] = sample
    const family = name!.replace(/_(sum|count|bucket)$/, '')
    assert.ok(types.has(name!) || ['summary', 'histogram'].includes(types.get(family)!), `${name} has a type`)
    const key = labels ? `${name}{${labels}}` : name!
    assert.equal(samples.has(key), false, `${key} occurs once`)
    samples.set(key, Number(value))
  }
  return samples
}

async function open(settings: Readonly<Record<string, string>> = {}) {
  const broker = await Broker.start({ storage: 'memory', port: 0, http: { host: '127.0.0.1', port: 0 }, settings })
  const get = (path: string) => httpGet(broker.httpPort!, path)
  return { broker, get, [Symbol.asyncDispose]: () => broker[Symbol.asyncDispose]() }
}

test('the metrics are valid Prometheus text, and reflect client activity', async () => {
  await using opened = await open()
  using client = await RawClient.connect(opened.broker.port)
  await client.request(ApiVersions, 3, { clientSoftwareName: 'test', clientSoftwareVersion: '1' })
  for (let i = 0; i < 3; i++) await client.request(Produce, 12, produceRequest(batchOf()))
  await client.request(Produce, 12, produceRequest(null))
  const { status, contentType, body } = await opened.get('/metrics')
  assert.deepEqual([status, contentType], [200, 'text/plain; version=0.0.4'])
  const samples = parse(body)
  assert.equal(samples.get('ottla_requests_total{api="Produce"}'), 4)
  assert.equal(samples.get('ottla_request_failures_total{api="Produce"}'), 1)
  assert.equal(samples.get('ottla_request_latency_milliseconds_count{api="Produce"}'), 4)
  assert.equal(samples.get('ottla_requests_total{api="Fetch"}'), 0)
  for (const acks of [0, 1]) assert.equal(samples.get(`ottla_unsafe_writes_total{acks="${acks}"}`), 0)
  assert.equal(samples.get('ottla_connections'), 1)
  assert.equal(samples.get('ottla_budget_used_bytes{share="request frames"}'), 0)
  assert.equal(samples.get('ottla_budget_used_bytes{share="replies"}'), 0)
  assert.equal(samples.get('ottla_log_deleted_segments_total{reason="start_offset"}'), 0)
  assert.equal(samples.get('ottla_log_deleted_bytes_total'), 0)
  assert.equal(samples.get('ottla_log_removals_waiting'), 0)
  assert.ok(samples.get('process_resident_memory_bytes')! > 1_000_000)
})

test('a missing replica makes a partition under-replicated, unless a move is adding it', async () => {
  const http = { host: '127.0.0.1', port: 0 }
  await using cluster = await LocalCluster.start({ brokers: 3, storage: 'memory', port: 0, http })
  const [leader, ...others] = cluster.brokers
  await using client = await openClient({ bootstrap: leader!.bootstrap })
  await createTopics(client, [
    {
      name: 't',
      assignments: [
        [1, 2],
        [1, 2],
      ],
    },
    { name: 'single', assignments: [[1]] },
  ])
  for (const broker of others) await broker[Symbol.asyncDispose]()
  const moves = [
    { topic: 'single', partition: 0, replicas: [3] },
    { topic: 't', partition: 0, replicas: [1, 3] },
  ]
  for (const { error } of await alterPartitionReassignments(client, moves)) assert.ifError(error)
  await waitUntil(
    'the moves to be published',
    async () => (await describeTopics(client, ['single']))[0]!.partitions[0]!.replicas.length === 2,
  )
  const samples = parse((await httpGet(leader!.httpPort!, '/metrics')).body)
  assert.equal(samples.get('ottla_under_replicated_partitions'), 2)
})

test('each limit that the manual lists has a metric of its use and of its size', async () => {
  await using one = await open({ 'max.connections': '7' })
  const samples = parse((await one.get('/metrics')).body)
  const page = readFileSync(new URL('../../../../docs/reference/limits.md', import.meta.url), 'utf8')
  const [table] = /^\| area \| `limit` \|\n(\|.*\n)+/m.exec(page)!
  const listed = Array.from(table.matchAll(/`(\w+)`/g), ([, name]) => name!).slice(1)
  const onlyOnceUsed = /^(kerberos|client_metric|send_buffer|share_finished|share_delayed)_/
  for (const metric of ['ottla_limit_used', 'ottla_limit_max']) {
    assert.deepEqual(
      [...samples.keys()].filter((key) => key.startsWith(metric)).toSorted(),
      listed
        .filter((name) => !onlyOnceUsed.test(name))
        .map((name) => `${metric}{limit="${name}"}`)
        .toSorted(),
    )
  }
  assert.equal(samples.get('ottla_limit_max{limit="connections"}'), 7)
})

test('counts authentications, refused connections and throttled requests', async () => {
  await using opened = await open({
    'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT',
    'sasl.enabled.mechanisms': 'PLAIN',
    'listener.name.plaintext.plain.sasl.jaas.config': 'a.PlainLoginModule required user_alice="alice-secret";',
    'connection.failed.authentication.delay.ms': '0',
    'max.connections.per.ip': '3',
  })
  const connect = () => RawClient.connect(opened.broker.port)
  const logIn = async (client: RawClient, password: string): Promise<string> => {
    await client.request(SaslHandshake, 1, { mechanism: 'PLAIN' })
    return errorName(
      (await client.request(SaslAuthenticate, 2, { authBytes: Buffer.from(`\0alice\0${password}`) })).errorCode,
    )
  }
  using client = await connect()
  assert.equal(await logIn(client, 'alice-secret'), 'NONE')
  using stranger = await connect()
  using idleClient = await connect()
  using fourth = await connect()
  assert.equal(await fourth.frame(), null)
  assert.equal(await logIn(stranger, 'guess'), 'SASL_AUTHENTICATION_FAILED')
  assert.equal(await idleClient.call(Metadata, 4, { topics: [] }), null, 'The client does not attempt to authenticate')
  const entity = [{ entityType: 'user', entityName: 'alice' }]
  const ops = [{ key: 'producer_byte_rate', value: 1, remove: false }]
  await client.request(AlterClientQuotas, 1, { entries: [{ entity, ops }], validateOnly: false })
  client.send(Produce, 12, produceRequest(batchOf()))
  assert.ok((await client.receive(Produce, 12))!.throttleTimeMs > 0)
  const samples = parse((await opened.get('/metrics')).body)
  assert.equal(samples.get('ottla_authentications_total{outcome="accepted"}'), 1)
  assert.equal(samples.get('ottla_authentications_total{outcome="refused"}'), 2)
  assert.equal(samples.get('ottla_refused_connections_total'), 1)
  assert.equal(samples.get('ottla_throttled_requests_total{api="Produce"}'), 1)
})

test('TLS connections count toward the authentication metrics, with or without a client certificate', async () => {
  const own = selfSigned('client')
  await using opened = await open({
    'listener.security.protocol.map': 'PLAINTEXT:SSL',
    'ssl.client.auth': 'required',
    'ssl.keystore.type': 'PEM',
    'ssl.keystore.key': own.key,
    'ssl.keystore.certificate.chain': own.chain,
    'ssl.truststore.type': 'PEM',
    'ssl.truststore.certificates': own.chain,
  })
  const versions = { clientSoftwareName: 'test', clientSoftwareVersion: '1' }
  for (const identity of [own, null]) {
    const network = securedNetwork(new NodeNetwork(), testClientTls(own, { identity }))
    using client = new RawClient(
      await network.connect({ host: '127.0.0.1', port: opened.broker.port, timeoutMs: 10_000 }),
    )
    assert.equal((await client.call(ApiVersions, 3, versions)) !== null, identity !== null)
  }
  const samples = parse((await opened.get('/metrics')).body)
  assert.equal(samples.get('ottla_authentications_total{outcome="accepted"}'), 1)
  assert.equal(samples.get('ottla_authentications_total{outcome="refused"}'), 1)
})

test('topic and group metrics use the series names that Kafka dashboards expect', async () => {
  await using opened = await open()
  await using client = await RawClient.connect(opened.broker.port)
  const created = { name: 't', numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }
  await client.request(CreateTopics, 7, { topics: [created], timeoutMs: 10_000 })
  for (let i = 0; i < 2; i++) await client.request(Produce, 12, produceRequest(batchOf()))
  const groupId = 'a "quoted\\" name\n'
  const partitions = [{ partitionIndex: 0, committedOffset: 1 }]
  const commit = { groupId, generationIdOrMemberEpoch: -1, memberId: '', topics: [{ name: 't', partitions }] }
  let error = 'COORDINATOR_NOT_AVAILABLE'
  while (['COORDINATOR_NOT_AVAILABLE', 'COORDINATOR_LOAD_IN_PROGRESS', 'NOT_COORDINATOR'].includes(error)) {
    await client.request(FindCoordinator, 4, { keyType: 0, coordinatorKeys: [groupId] })
    const { topics } = await client.request(OffsetCommit, 9, commit)
    error = errorName(topics[0]!.partitions[0]!.errorCode)
  }
  assert.equal(error, 'NONE')
  const samples = parse((await opened.get('/metrics')).body)
  const name = 'a \\"quoted\\\\\\" name\\n'
  const place = `consumergroup="${name}",topic="t",partition="0"`
  assert.equal(samples.get('kafka_topic_partition_current_offset{topic="t",partition="0"}'), 2)
  assert.equal(samples.get(`kafka_consumergroup_current_offset{${place}}`), 1)
  assert.equal(samples.get(`kafka_consumergroup_lag{${place}}`), 1)
  assert.equal(samples.get(`kafka_consumergroup_lag_sum{consumergroup="${name}",topic="t"}`), 1)
  assert.equal(samples.get(`kafka_consumergroup_members{consumergroup="${name}"}`), 0)
  assert.ok(samples.get('ottla_topic_bytes_total{topic="t",direction="in"}')! > 0)
  assert.equal(samples.get('ottla_active_controller'), 1)
  assert.deepEqual(
    [...samples].filter(([key]) => key.startsWith('ottla_log_directory_cordoned')).map(([, value]) => value),
    [0],
  )
  assert.equal(samples.get('ottla_request_duration_seconds_bucket{api="Produce",le="+Inf"}'), 2)
  assert.ok(samples.get('process_cpu_seconds_total')! > 0)
})

test('a subscribed partition with records but no commit is counted, and rules out a lag of 0 seconds', async () => {
  await using opened = await open()
  await using raw = await RawClient.connect(opened.broker.port)
  await using client = await openClient({ bootstrap: opened.broker.bootstrap })
  await createTopics(client, [{ name: 't', partitions: 3 }])
  await alterGroupOffsets(client, 'g', { offsets: [{ topic: 't', partition: 0, offset: 0 }] })
  const lagOf = async () => {
    const samples = parse((await opened.get('/metrics')).body)
    return [
      samples.get('kafka_consumergroup_lag_sum{consumergroup="g",topic="t"}'),
      samples.has('ottla_group_lag_seconds{consumergroup="g"}'),
      samples.get('ottla_group_unknown_lag_partitions{consumergroup="g",topic="t",reason="uncommitted"}'),
    ]
  }
  await raw.request(Produce, 12, produceRequest(batchOf(), { partition: 1 }))
  assert.deepEqual(await lagOf(), [0, true, undefined], 'without members, no partition awaits a commit')
  await using consumer = await GroupConsumer.join(client, {
    group: 'g',
    topics: ['t'],
    from: 'beginning',
    autoCommit: false,
  })
  await consumer.records().next()
  assert.deepEqual(await lagOf(), [0, false, 1])
  await raw.request(Produce, 12, produceRequest(batchOf(), { partition: 0 }))
  const [sum, , unknown] = await lagOf()
  assert.deepEqual([sum, unknown], [1, 1])
})

test('a group that has been stopped for over seven days leaves the metrics until it commits again', async () => {
  let days = 0
  const clock = { monotonicMs: () => systemClock.monotonicMs(), wallMs: () => systemClock.wallMs() + days * DAY_MS }
  const http = { host: '127.0.0.1', port: 0 }
  await using broker = await Broker.start({ storage: 'memory', port: 0, http, ports: { clock } })
  await using client = await openClient({ bootstrap: broker.bootstrap })
  await createTopics(client, [{ name: 't' }])
  const commit = (group: string) =>
    alterGroupOffsets(client, group, { offsets: [{ topic: 't', partition: 0, offset: 0 }] })
  const groupsOn = async (day: number, ...committing: string[]) => {
    days = day
    for (const group of committing) await commit(group)
    const { body } = await httpGet(broker.httpPort!, '/metrics')
    return [...new Set(body.match(/(?<=consumergroup=")\w+/g))].sort()
  }
  assert.deepEqual(await groupsOn(0, 'daily', 'monthly'), ['daily', 'monthly'])
  assert.deepEqual(await groupsOn(6.9, 'daily'), ['daily', 'monthly'])
  assert.deepEqual(await groupsOn(7.1), ['daily'])
  assert.deepEqual(await groupsOn(30, 'monthly'), ['monthly'])
})

test('the event loop delay is exposed as a histogram with cumulative buckets', async () => {
  await using opened = await open()
  const samples = parse((await opened.get('/metrics')).body)
  const name = 'ottla_event_loop_delay_milliseconds'
  const counts = [...samples].filter(([key]) => key.startsWith(`${name}_bucket`)).map(([, count]) => count)
  assert.equal(counts.length, 58)
  assert.deepEqual(
    counts,
    counts.toSorted((a, b) => a - b),
  )
  assert.equal(counts.at(-1), samples.get(`${name}_count`))
  assert.ok(samples.has('ottla_event_loop_delay_since_start_milliseconds{quantile="0.99"}'))
})

test('the metric for the longest event loop iteration is reset on each scrape', async () => {
  await using opened = await open()
  const name = 'ottla_event_loop_turn_max_milliseconds'
  for (let reading = 0; reading < 2; reading++) {
    assert.ok(parse((await opened.get('/metrics')).body).get(name)! > 0, 'The turns of the scrape itself are included')
  }
})

test('the HTTP endpoint serves the health checks', async () => {
  await using opened = await open()
  assert.deepEqual((await opened.get('/live')).status, 200)
  assert.deepEqual((await opened.get('/ready')).status, 200)
  assert.deepEqual((await opened.get('/in-sync')).body, 'in sync\n')
  assert.deepEqual((await opened.get('/nothing')).status, 404)
})

function mirror(topic: string, fields: { end: number; source: number; behindMs?: number; state?: string }) {
  const { end: highWatermark, source: sourceOffset, behindMs = 0, state: reportedState = 'copying' } = fields
  const described = { partition: { topicName: topic, highWatermark }, sourceOffset, behindMs, reportedState }
  return { link: 'old', mirror: described } as unknown as DescribedMirror
}

test('a mirror topic reports its lag in records and time, across all local partitions', () => {
  const text = mirrorMetrics([
    mirror('orders', { end: 10, source: 15, behindMs: 2500 }),
    mirror('orders', { end: 3, source: 4, behindMs: 500, state: 'failed' }),
    mirror('bills', { end: 0, source: -1, behindMs: -1 }),
  ])
  const lines = text.split('\n').filter((line) => line !== '' && !line.startsWith('#'))
  assert.deepEqual(lines, [
    'ottla_mirror_lag_records{link="old",topic="orders"} 6',
    'ottla_mirror_lag_records{link="old",topic="bills"} 0',
    'ottla_mirror_lag_seconds{link="old",topic="orders"} 2.5',
    'ottla_mirror_lag_seconds{link="old",topic="bills"} 0',
    'ottla_mirror_failed_partitions{link="old",topic="orders"} 1',
    'ottla_mirror_failed_partitions{link="old",topic="bills"} 0',
  ])
})

test('a failed mirror topic never reports a lag of 0 records', () => {
  const text = mirrorMetrics([mirror('orders', { end: 4, source: 4, behindMs: 500, state: 'failed' })])
  assert.doesNotMatch(text, /^ottla_mirror_lag_records/m)
  assert.match(text, /^ottla_mirror_lag_seconds\S+ 0\.5$/m)
})
