/**
 * The parts of kafka-cluster.sh, kafka-metadata-quorum.sh, kafka-storage.sh and Confluent's cub with which services
 * start and check a cluster.
 */
import { systemRandom } from '@ottla/base'
import { adminRequest, describeCluster, errorOf } from '@ottla/client/admin'
import { DescribeQuorum } from '@ottla/protocol/apis/55-describe-quorum.ts'
import { UsageError } from '../arguments/arguments.ts'
import { print } from '../context.ts'
import { CommandError, throwFirst } from '../exit-codes.ts'
import { CONNECTION_OPTIONS, clientFile, connect, connectTo } from './connection.ts'
import { linesText } from './java-text.ts'
import { parseChoice, parseInteger } from './options.ts'
import { defineScript, type Script } from './script.ts'

const POLL_INTERVAL_MS = 500
const LABEL_WIDTH = 24

export const cluster = defineScript(
  { ...CONNECTION_OPTIONS, config: 'value', b: 'value', c: 'value' },
  async (context, options) => {
    parseChoice('command', options.operands.join(' '), ['cluster-id'])
    const file = await clientFile(context, { path: options.get('command-config', 'config', 'c') })
    await using client = await connectTo(context, options.required('bootstrap-server', 'b'), file)
    await print(context, `Cluster ID: ${(await describeCluster(client, { signal: context.signal })).clusterId}\n`)
  },
)

export const metadataQuorum = defineScript({ ...CONNECTION_OPTIONS, status: 'flag' }, async (context, options) => {
  parseChoice('command', options.operands.join(' '), ['describe'])
  options.checkGiven('status')
  const { signal } = context
  await using client = await connect(context, options)
  const request = { topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }] }
  const response = await adminRequest(client, { api: DescribeQuorum, request, reads: true }, { signal })
  const outcomes = [response, ...response.topics.flatMap(({ partitions }) => partitions)]
  throwFirst(outcomes.map(({ errorCode }) => errorOf('describe the quorum', errorCode)))
  const { leaderId, leaderEpoch, highWatermark, currentVoters, observers } = response.topics[0]!.partitions[0]!
  const leader = currentVoters.find(({ replicaId }) => replicaId === leaderId)!
  const slowest = currentVoters.reduce((last, one) => (one.logEndOffset < last.logEndOffset ? one : last), leader)
  const nodeText = ({ replicaId }: typeof leader): string => {
    const listeners = response.nodes.find(({ nodeId }) => nodeId === replicaId)?.listeners ?? []
    const endpoints = listeners.map(({ name, host, port }) => `"${name}://${host}:${port}"`).join(', ')
    return `{"id": ${replicaId}${endpoints && `, "endpoints": [${endpoints}]`}}`
  }
  const fields = Object.entries({
    ClusterId: (await describeCluster(client, { signal })).clusterId,
    LeaderId: leaderId,
    LeaderEpoch: leaderEpoch,
    HighWatermark: highWatermark,
    MaxFollowerLag: leader.logEndOffset - slowest.logEndOffset,
    MaxFollowerLagTimeMs:
      slowest.lastCaughtUpTimestamp < 0 ? -1 : leader.lastCaughtUpTimestamp - slowest.lastCaughtUpTimestamp,
    CurrentVoters: `[${currentVoters.map(nodeText).join(', ')}]`,
    CurrentObservers: `[${observers.map(nodeText).join(', ')}]`,
  })
  await print(context, linesText(fields.map(([name, value]) => `${name}:`.padEnd(LABEL_WIDTH) + value)))
})

export const storage: Script = async (context, [command = '']) => {
  if (command === 'format')
    throw new UsageError('Remove "format": Ottla formats its directories itself. For --add-scram, set OTTLA_ADD_SCRAM')
  parseChoice('command', command, ['random-uuid'])
  // An id with a leading hyphen would look like an option.
  await print(context, `${systemRandom.bytes(16).toString('base64url').replace(/^-/, 'A')}\n`)
}

/** `cub kafka-ready -b HOST:PORT BROKERS SECONDS` waits until the cluster has that many brokers. */
export const cub = defineScript(
  { bootstrap_broker_list: 'value', b: 'value', config: 'value', c: 'value' },
  async (context, options) => {
    const { clock, signal } = context
    const [command = '', count = '', seconds = ''] = options.operands
    parseChoice('command', command, ['kafka-ready'])
    const expected = parseInteger('number of brokers', count)
    const timeoutMs = parseInteger('timeout', seconds) * 1000
    const endMs = clock.monotonicMs() + timeoutMs
    const file = await clientFile(context, {
      path: options.get('config', 'c'),
      pairs: [`default.api.timeout.ms=${timeoutMs}`],
    })
    await using client = await connectTo(context, options.required('bootstrap_broker_list', 'b'), file)
    for (;;) {
      const { length } = (await describeCluster(client, { signal })).brokers
      if (length >= expected) return
      if (clock.monotonicMs() >= endMs) throw new CommandError(`Expected ${expected} brokers but found only ${length}`)
      await client.ports.timers.sleep(POLL_INTERVAL_MS, { signal })
    }
  },
)
