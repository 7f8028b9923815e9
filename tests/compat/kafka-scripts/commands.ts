/**
 * The command lines on which the image's scripts are compared with Kafka's. They run in this order, on one new broker.
 */
import { Broker } from '@ottla/broker'
import { openClient } from '@ottla/client'
import { GroupConsumer } from '@ottla/client/consumer'
import { waitUntil } from '../../support/wait-until.ts'

/** `< TEXT` is the input, and `| PATTERN` keeps only the matching lines of the output. */
const TOPICS = [
  'topics --list',
  'topics --describe',
  'topics --create --topic orders --partitions 2 --replication-factor 1 --config retention.ms=86400000',
  'topics --create --topic orders',
  'topics --create --if-not-exists --topic orders',
  'topics --create --topic=audit.log --partitions 1 --config cleanup.policy=compact,delete --config segment.ms=600000 --config max.message.bytes=5000 --config retention.ms=-1',
  'topics -create -topic placed --replica-assignment 1,1',
  'topics --create --topic lines',
  'topics --create --topic wide --replication-factor 3',
  'topics --create --topic bad --partitions 0',
  'topics --create --topic bad --config retention.ms',
  'topics --create --topic bad --config no.such=1',
  'topics --create --topic bad/name',
  'topics --create --topic a --topic b',
  'topics --create --topic bad --partition 1',
  'topics --create',
  'topics --create --list',
  'topics --list --partitions 3',
  'topics --list --no-such-option',
  'topics --list stray',
  'topics --list --topic or.*,placed',
  'topics --describe --topic orders',
  'topics --describe --topic audit.log',
  'topics --describe --topic missing',
  'topics --describe --topic missing --if-exists',
  'topics --describe --under-replicated-partitions',
  'topics --describe --unavailable-partitions',
  'topics --describe --under-min-isr-partitions',
  'topics --describe --at-min-isr-partitions --topic orders',
  'topics --describe --topics-with-overrides --topic orders',
  'topics --alter --topic placed --partitions 3',
  'topics --alter --topic placed --partitions 2',
  'topics --alter --topic placed --partitions 4 --config retention.ms=1',
  'topics --alter --topic missing --partitions 2 --if-exists',
  'topics --describe --topic placed',
  'topics --delete --topic order',
  'topics --delete --topic missing --if-exists',
  'topics --delete --topic pla.*',
  'topics --list',
]

const CLUSTER = [
  'broker-api-versions | ^\\S|\\((0|3|17|18|52|57|80|92|10000)\\)',
  'cluster cluster-id',
  'metadata-quorum describe --status | ^(?!HighWatermark|LeaderEpoch)',
]

const CONFIGS = [
  'configs --alter --entity-type topics --entity-name orders --add-config cleanup.policy=[compact,delete],segment.ms=700000',
  'configs --describe --topic orders',
  'configs --alter --topic orders --delete-config cleanup.policy,segment.ms',
  'configs --alter --topic orders --delete-config segment.ms',
  'configs --alter --topic orders --add-config no.such=1',
  'configs --alter --topic orders --add-config retention.ms',
  'configs --alter --topic orders',
  'configs --alter --topic missing --add-config retention.ms=1',
  'configs --describe --topic missing',
  'configs --describe --entity-type topics | orders|86400000',
  'configs --describe --all --topic orders | ^All|  retention',
  'configs --alter --entity-type brokers --entity-default --add-config message.max.bytes=2000000',
  'configs --alter --broker 1 --add-config message.max.bytes=3000000',
  'configs --describe --broker-defaults',
  'configs --describe --entity-type brokers',
  'configs --describe --broker 7',
  'configs --alter --group shop --add-config consumer.session.timeout.ms=50000',
  'configs --describe --group shop',
  'configs --alter --entity-type users --entity-name ann --add-config SCRAM-SHA-256=[iterations=8192,password=a=b]',
  'configs --alter --user ann --add-config SCRAM-SHA-512=[password=secret]',
  'configs --alter --user ann --add-config producer_byte_rate=1024,consumer_byte_rate=20000000',
  'configs --alter --user-defaults --add-config request_percentage=150.5',
  'configs --alter --user ann --client web --add-config producer_byte_rate=2048',
  'configs --alter --client web --add-config producer_byte_rate=4096',
  'configs --alter --client web --add-config no_such=1',
  'configs --describe --user ann',
  'configs --describe --user-defaults',
  'configs --describe --user ann --client web',
  'configs --describe --entity-type clients',
  'configs --alter --user ann --delete-config SCRAM-SHA-256',
  'configs --alter --user ann --delete-config producer_byte_rate,consumer_byte_rate',
  'configs --describe --entity-type users',
  'configs --describe --user bob',
]

const RECORDS = [
  'console-producer --topic lines < one\n\nthree\r\n',
  'console-producer --topic lines --property parse.key=true --property key.separator=: < k:v:w\n',
  'console-producer --topic lines --reader-property parse.key=true --reader-property parse.headers=true --reader-property null.marker=NIL < a:1,b:NIL\tk\tNIL\n',
  'console-producer --topic lines --reader-property parse.key=true < no key\n',
  'console-producer --topic lines --reader-property parse.key=true --reader-property ignore.error=true --compression-codec --producer-property acks=1 < no key\n',
  'console-producer --topic orders --reader-property parse.key=true --sync < a\t1\nb\t2\nd\t3\n',
  'console-producer < no topic\n',
  'console-consumer --topic lines --from-beginning --max-messages 2 --group shop',
  'console-consumer --topic lines --max-messages 2 --consumer-property group.id=shop --property print.key=true --property key.separator=-',
  'console-consumer --topic lines --partition 0 --offset 3 --max-messages 3 --formatter-property print.key=true --formatter-property print.headers=true --formatter-property print.offset=true --formatter-property print.partition=true --formatter-property print.timestamp=true',
  'console-consumer --include li.* --from-beginning --max-messages 1 --group billing-of-the-whole-company',
  'console-consumer --topic lines --partition 0 --timeout-ms 200',
  'console-consumer --topic lines --offset 3',
  'console-consumer --from-beginning',
]

const GROUPS = [
  'consumer-groups --list | shop',
  'consumer-groups --list --state | GROUP|shop',
  'consumer-groups --list --state stable',
  'consumer-groups --list --state --type classic | GROUP|shop',
  'consumer-groups --describe --group shop',
  'consumer-groups --describe --all-groups',
  'consumer-groups --describe --group shop --state',
  'consumer-groups --describe --group shop --members',
  'consumer-groups --describe --group missing',
  'consumer-groups --describe',
  'consumer-groups --reset-offsets --group shop --topic lines --to-earliest',
  'consumer-groups --reset-offsets --group shop --all-topics --shift-by -1 --execute',
  'consumer-groups --reset-offsets --group shop --topic lines --to-current --dry-run',
  'consumer-groups --reset-offsets --group shop --topic lines --to-offset 99 --dry-run --export',
  'consumer-groups --reset-offsets --group shop --topic lines --by-duration PT1H --dry-run',
  'consumer-groups --reset-offsets --group shop --topic lines --to-datetime 2020-01-01T00:00:00.000 --dry-run',
  'consumer-groups --reset-offsets --group shop --topic orders:1 --to-latest --execute',
  'consumer-groups --delete-offsets --group shop --topic lines',
  'consumer-groups --describe --group shop',
  'consumer-groups --delete --group shop',
  'consumer-groups --delete --group missing',
  'topics --list --exclude-internal',
]

/** These run while the group `live` has a member. */
const ACTIVE_GROUP = [
  'consumer-groups --describe --group live',
  'consumer-groups --describe --group live --members',
  'consumer-groups --describe --group live --state',
  'consumer-groups --reset-offsets --group live --topic lines --to-earliest --execute',
  'consumer-groups --delete-offsets --group live --topic lines',
  'consumer-groups --delete --group live --group billing-of-the-whole-company',
]

export interface Outcome {
  readonly code: number | null
  readonly stdout: string
}

export type ScriptRunner = (script: string, run: { args: string[]; input: string }) => Promise<Outcome>

/** Returns the outcome of each command line, without ids, ports and times. */
export async function runCommands(run: ScriptRunner): Promise<Record<string, Outcome>> {
  const settings = { 'group.initial.rebalance.delay.ms': '0', 'offsets.topic.num.partitions': '1' }
  await using broker = await Broker.start({ storage: 'memory', port: 0, settings })
  const outcomes: Record<string, Outcome> = {}
  const runLine = async (line: string): Promise<void> => {
    const [, command, input = '', pattern = ''] = /^(.*?)(?: < (.*)| \| (.*))?$/s.exec(line)!
    const [script, ...own] = command!.split(' ')
    const address = ['--bootstrap-server', broker.bootstrap]
    const args = script === 'cluster' ? [...own, ...address] : [...address, ...own]
    const { code, stdout } = await run(`kafka-${script}`, { args, input })
    const lines = stdout.split('\n').filter((one) => new RegExp(pattern).test(one))
    outcomes[line in outcomes ? `${line} (again)` : line] = { code, stdout: masked(lines.join('\n')) }
  }
  for (const line of [...TOPICS, ...CLUSTER, ...CONFIGS, ...RECORDS, ...GROUPS]) await runLine(line)
  await using client = await openClient({ bootstrap: broker.bootstrap, clientId: 'web' })
  await using member = await GroupConsumer.join(client, {
    group: 'live',
    topics: ['lines'],
    protocol: 'classic',
    autoCommit: false,
  })
  await waitUntil('the assignment', () => member.assignment.length > 0)
  for (const line of ACTIVE_GROUP) await runLine(line)
  return outcomes
}

/**
 * Also removes the intended differences: notices of deprecation, the descriptions of error codes, and the order of
 * Java's hash maps.
 */
function masked(text: string): string {
  return text
    .replaceAll(/(?<=STATUS|(?:due to:|Error:) org\S+Exception).*/g, '')
    .replaceAll(/^.* is deprecated and will be removed .*\n/gm, '')
    .replaceAll(/(?<=Configs: |' are ).*/g, (list) =>
      list
        .split(/, ?(?=[\w.-]+=)/)
        .sort()
        .join(),
    )
    .replaceAll(/(?<=:\d+ {2}\(1\)) +/g, ' ')
    .replaceAll(/(?<=(?:TopicId|Cluster ID|ClusterId): +)[\w-]{22}/g, 'ID')
    .replaceAll(/(?<=127\.0\.0\.1:|CreateTime:)\d+/g, 'N')
    .replaceAll(/web-[\w-]+/g, 'web-ID')
}
