import assert from 'node:assert/strict'
import { test } from 'node:test'
import { UnsupportedVersionError } from '@ottla/client/errors'
import { onTwoBrokers, SECOND } from '@ottla/client/testing/two-brokers.ts'
import { errorCode } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { DescribeLogDirs } from '@ottla/protocol/apis/35-describe-log-dirs.ts'
import { DescribeTaskFailures } from '@ottla/protocol/apis/10010-describe-task-failures.ts'
import { ExplainAccess } from '@ottla/protocol/apis/10030-explain-access.ts'
import { isOttla, readReplication, restartProblemOf } from './read-replication.ts'

const { signal } = new AbortController()

test(
  'a broker names why a rolling restart must stop after it, and one that does not know the request has no reason',
  onTwoBrokers(async ({ client, faults }) => {
    const problemOf = (nodeId: number) => restartProblemOf(client, { nodeId, signal })
    const answer = (changes: object) =>
      faults.on(DescribeTaskFailures, async (_, send, address) => ({
        ...(await send()),
        ...(address === SECOND && changes),
      }))
    answer({ restartProblem: 'no keys' })
    assert.deepEqual([await problemOf(1), await problemOf(2)], [null, 'no keys'])
    faults.loseResponse(DescribeTaskFailures)
    assert.equal(await problemOf(2), null)
    answer({ errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED') })
    await assert.rejects(problemOf(2), /check broker 2.*CLUSTER_AUTHORIZATION_FAILED/)
    faults.on(DescribeTaskFailures, () => Promise.reject(new UnsupportedVersionError('too old')))
    assert.equal(await problemOf(2), null)
    faults.clear()
    await assert.rejects(restartProblemOf(client, { nodeId: 1, signal: AbortSignal.abort() }), { name: 'AbortError' })
  }),
)

test(
  'a topic on a disk that is not listed stops the check only if it is hidden from the user',
  onTwoBrokers(async ({ client, faults, fill, deny }) => {
    await fill('a')
    faults.on(DescribeLogDirs, async (_, send) => {
      const response = await send()
      const [directory] = response.results
      const topics = ['deleted', 'secret'].map((name) => ({ ...directory!.topics[0]!, name }))
      return { ...response, results: [{ ...directory, topics }] }
    })
    const read = () => readReplication(client, { signal, isConfirmed: true })
    assert.equal((await read()).partitions.length, 2)
    await deny('describe topic secret')
    const named: unknown[] = []
    faults.on(Metadata, (request, send) => {
      named.push(...(request.topics ?? []).map(({ name }) => name))
      return send()
    })
    await assert.rejects(read(), { name: 'HiddenTopicsError' })
    assert.ok(!named.includes('secret'), 'A request for the hidden topic would be audited as a denial')
    faults.reject(ExplainAccess)
    await assert.rejects(read(), { name: 'HiddenTopicsError' })
  }),
)

test("a cluster is Ottla only if its brokers have Ottla's own APIs", (t) =>
  onTwoBrokers(async ({ client }) => {
    const call = { signal, timeoutMs: 1_000 }
    assert.equal(await isOttla(client, call), true)
    t.mock.method(await client.connections.any({ signal }), 'versionOf', () => {
      throw new UnsupportedVersionError('unknown API')
    })
    assert.equal(await isOttla(client, call), false)
  })(t))

test(
  'a topic that is created during the check is not taken for a hidden one',
  onTwoBrokers(async ({ client, faults, fill }) => {
    await fill('a')
    faults.on(Metadata, async (request, send) => ({
      ...(await send()),
      ...(request.topics === null && { topics: [] }),
    }))
    assert.deepEqual((await readReplication(client, { signal, isConfirmed: true })).partitions, [])
  }),
)
