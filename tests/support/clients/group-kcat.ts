/**
 * Runs kcat group members, one kcat process per member. Argument: bootstrap. tests/compat/groups/member-process.ts
 * describes commands and output. To change its subscription, a member leaves and joins again. Record values must not
 * require JSON escaping.
 */
import { Child } from '../child.ts'
import { commandsOfInput, type JoinCommand, printReport } from './member-commands.ts'

const [bootstrap = ''] = process.argv.slice(2)
/**
 * If this process is killed, the kcat processes exit too. They write directly to this process's output, line by line,
 * so that no record that they have printed and committed is lost.
 */
const KCAT = ['--pdeathsig', 'KILL', 'stdbuf', '--output=L', 'kcat']

interface Member {
  readonly joined: JoinCommand
  readonly kcat: Child
}

const members = new Map<string, Member>()

for await (const command of commandsOfInput()) {
  if (command.do === 'join') join(command)
  else if (command.do === 'leave') void leave(command.member)
  else void subscribe(command)
}

function join(joined: JoinCommand): void {
  const { member } = joined
  const kcat = new Child(['setpriv', ...KCAT, ...kcatArgs(joined)], { stdout: 'inherit', stderr: 'inherit' })
  members.set(member, { joined, kcat })
}

function kcatArgs({ member, group, topics, assignor, ...times }: JoinCommand): string[] {
  const settings = {
    'auto.offset.reset': 'earliest',
    'auto.commit.interval.ms': 50,
    'fetch.wait.max.ms': 100,
    'client.id': member,
    'partition.assignment.strategy': assignor,
    'reconnect.backoff.max.ms': 200,
    'heartbeat.interval.ms': times.heartbeatMs,
    'session.timeout.ms': times.sessionTimeoutMs,
    'topic.metadata.refresh.interval.ms': times.metadataAgeMs,
  }
  const format = `{"member":"${member}","record":["%t",%p,%o,"%s"]}\n`
  const settingArgs = Object.entries(settings).flatMap(([name, value]) => ['-X', `${name}=${value}`])
  return ['-b', bootstrap, '-G', group, ...topics, '-q', '-f', format, ...settingArgs]
}

/** kcat leaves its group when it receives a termination signal. */
async function leave(member: string): Promise<void> {
  await members.get(member)!.kcat.stop()
  printReport({ member, left: true })
}

async function subscribe({ member, topics }: { member: string; topics: readonly string[] }): Promise<void> {
  const { joined } = members.get(member)!
  await leave(member)
  join({ ...joined, topics })
}
