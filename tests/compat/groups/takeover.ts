/**
 * Shows the offset from which @platformatic/kafka consumes a newly assigned partition: `npm run interop --
 * groups-takeover [ottla|kafka] [consumer|classic] [LIVES]`. The groups run their lifecycles (lifecycle.ts) through a
 * proxy. If a member receives a record that it should not have received, the program prints all frames that the member
 * and the broker exchanged about the partition, and exits with 1. Running against Apache Kafka needs `java` and Kafka's
 * jars.
 */

import type { RequestOf, ResponseOf } from '@ottla/protocol'
import type { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import type { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import type { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import type { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { ApacheKafka } from '../../support/apache-kafka.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { reservePort } from '../../support/ports.ts'
import { type BrokerAddress, connect } from '../../support/requests.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { PLATFORMATIC_UNSPARED } from './clients.ts'
import { FrameTap, type Passed } from './frame-tap.ts'
import { GroupObserver } from './group-view.ts'
import { GroupLifecycle } from './lifecycle.ts'

const LIFECYCLES_DEFAULT = 10
const METADATA_DELAY_MS = 10
const LINES_MAX = 60
const [broker = 'ottla', protocol = 'consumer', lifecycles = LIFECYCLES_DEFAULT] = process.argv.slice(2)
const CLIENT = PLATFORMATIC_UNSPARED[protocol === 'consumer' ? 1 : 0]
const ASSIGNOR = protocol === 'consumer' ? 'range' : 'roundrobin'

const SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'group.initial.rebalance.delay.ms': '0',
  'group.min.session.timeout.ms': '6000',
  'group.consumer.min.session.timeout.ms': '6000',
  'group.consumer.session.timeout.ms': '6000',
  'group.consumer.min.heartbeat.interval.ms': '200',
  'group.consumer.heartbeat.interval.ms': '200',
}

type Running = BrokerAddress & AsyncDisposable

async function start(directory: TempDirectory, port: number): Promise<Running> {
  if (broker === 'kafka') {
    return await ApacheKafka.start({ directory: directory.path, settings: SETTINGS, advertisedPort: port })
  }
  const settings = { ...SETTINGS, 'advertised.listeners': `PLAINTEXT://127.0.0.1:${port}` }
  const args = Object.entries(settings).flatMap(([name, value]) => ['--set', `${name}=${value}`])
  // The broker prints only its advertised address, which is the proxy's address. So the program must choose the
  // broker's own port.
  const own = { host: '127.0.0.1', port: await reservePort() }
  const ottla = await BrokerProcess.start({ dataDir: directory.of('data'), listen: `${own.host}:${own.port}`, args })
  return { ...own, [Symbol.asyncDispose]: async () => await ottla[Symbol.asyncDispose]() }
}

async function main(): Promise<number> {
  using directory = new TempDirectory('takeover')
  await using tap = await FrameTap.open({ metadataDelayMs: METADATA_DELAY_MS })
  await using running = await start(directory, tap.port)
  tap.leadTo(running)
  await using observer = new GroupObserver(await connect(running))
  for (let index = 0; index < Number(lifecycles); index++) {
    const options = { observer, bootstrap: tap.bootstrap, group: `life${index}`, client: CLIENT, assignor: ASSIGNOR }
    await using lifecycle = new GroupLifecycle(options)
    try {
      await lifecycle.live()
      console.log(
        `lifecycle ${index} completed: ${JSON.stringify(lifecycle.changes)}, ${lifecycle.redelivered} uncommitted records redelivered`,
      )
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error)
      console.log(`lifecycle ${index} failed: ${message}`)
      const about = /'(\S+)-(\d+)@\d+ was delivered \d+ times to (\S+),/.exec(message)
      if (about === null) return 1
      const [, topic = '', partition, clientId = ''] = about
      for (const line of linesAbout(tap.passed, { topic, partition: Number(partition), clientId })) console.log(line)
      return 1
    }
    tap.passed.length = 0
  }
  return 0
}

interface Place {
  readonly topic: string
  readonly partition: number
  readonly clientId: string
}

/** The frames between one member and the broker about one partition. */
function linesAbout(passed: readonly Passed[], place: Place): string[] {
  const topicId = topicIdOf(passed, place.topic)
  const lines = passed
    .filter(({ clientId }) => clientId === place.clientId)
    .flatMap((one) => {
      const description = describeFrame(one, { ...place, topicId })
      return description === null
        ? []
        : [`${one.atMs.toFixed(1)} connection ${one.connection} ${one.api.name} ${description}`]
    })
  return lines.slice(0, LINES_MAX)
}

function topicIdOf(passed: readonly Passed[], name: string): string {
  const responses = passed.filter(({ api, response }) => api.name === 'Metadata' && response !== undefined)
  const topics = responses.flatMap(({ response }) => (response as ResponseOf<typeof Metadata>).topics)
  return topics.find((topic) => topic.name === name)?.topicId ?? ''
}

/** Returns null if the frame does not concern the partition. */
function describeFrame({ api, request, response }: Passed, place: Place & { topicId: string }): string | null {
  const { topic: name, partition, topicId } = place
  const isRequest = request !== undefined
  if (api.name === 'Fetch' && isRequest) {
    const topics = (request as RequestOf<typeof Fetch>).topics.filter((topic) => topic.topicId === topicId)
    const found = topics.flatMap(({ partitions }) => partitions).find((one) => one.partition === partition)
    return found === undefined ? null : `fetches from offset ${found.fetchOffset}`
  }
  if (api.name === 'OffsetFetch') {
    if (isRequest) return 'asks'
    const topics = (response as ResponseOf<typeof OffsetFetch>).groups.flatMap((group) => group.topics)
    const found = partitionsOf(topics, name).find(({ partitionIndex }) => partitionIndex === partition)
    return found === undefined ? 'response omits the partition' : `returns offset ${found.committedOffset}`
  }
  if (api.name === 'OffsetCommit' && isRequest) {
    const topics = (request as RequestOf<typeof OffsetCommit>).topics.filter((topic) => {
      return topic.name === name || topic.topicId === topicId
    })
    const found = topics.flatMap(({ partitions }) => partitions).find((one) => one.partitionIndex === partition)
    return found === undefined ? null : `commits offset ${found.committedOffset}`
  }
  return null
}

function partitionsOf<T>(topics: readonly { name: string; partitions: readonly T[] }[], name: string): readonly T[] {
  return topics.filter((topic) => topic.name === name).flatMap(({ partitions }) => partitions)
}

process.exitCode = await main()
