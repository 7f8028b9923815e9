import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ErrorName, errorCode, ProtocolError } from '@ottla/protocol'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { Coordinator } from '../../coordinator.ts'
import { RequestTimeoutError } from '../../errors.ts'
import { fakeCluster } from '../../testing/fake-broker.ts'
import { isTransientError, OffsetCommits } from './offset-commits.ts'
import type { NewOffset } from './offset-requests.ts'

const START_MS = 7_000
const at = (offset: number, topic = 't', partition = 0): NewOffset => ({ topic, partition, offset })
const THREE = [at(5), at(6, 't', 1), at(7, 'u')]

interface Member {
  epoch: number
  readonly commits: OffsetCommits
}

/** The coordinator's response to one request: an error for all partitions, one for each, or none at all. */
type Answer = ErrorName | readonly ErrorName[] | null

interface Setup {
  /** The offsets of concurrent commits. */
  readonly commits?: readonly (readonly NewOffset[])[]
  /** A function also changes the member while the request is in flight. Later requests succeed. */
  readonly answers?: readonly (Answer | ((member: Member) => Answer))[]
  readonly lookup?: ErrorName
  readonly epoch?: number
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
}

/** Returns the requests, the stored offsets and the outcomes in order, and the messages of the errors. */
async function run({ commits = [[at(5)]], answers = [], lookup = 'NONE', epoch = 3, ...limits }: Setup) {
  const { time, broker, ports, open } = await fakeCluster()
  // Without jitter, the backoff is 100 ms and doubles.
  ports.random.float = () => 0.5
  const [log, messages, left] = [[] as string[], [] as string[], [...answers]]
  const note = (event: string) => log.push(`${event} at ${time.monotonicMs() - START_MS}`)
  broker.on(FindCoordinator, () => ({
    coordinators: [{ key: 'g', nodeId: 1, host: 'broker', port: 9092, errorCode: errorCode(lookup) }],
  }))
  broker.on(OffsetCommit, ({ topics, generationIdOrMemberEpoch }) => {
    const offsets = topics.flatMap(({ partitions }) => partitions.map(({ committedOffset }) => committedOffset))
    note(`send ${offsets} as ${generationIdOrMemberEpoch}`)
    const [next = 'NONE'] = left.splice(0, 1)
    const answer = typeof next === 'function' ? next(member) : next
    if (answer === null) return null
    const codeOf = (offset: number) => errorCode(typeof answer === 'string' ? answer : answer[offsets.indexOf(offset)]!)
    return {
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map((row) => ({ ...row, errorCode: codeOf(row.committedOffset) })),
      })),
    }
  })
  await using client = await open()
  await time.run(START_MS)
  const identity = () => ({ memberId: 'm', epoch: member.epoch, groupInstanceId: null })
  const member: Member = {
    epoch,
    commits: new OffsetCommits({ client, coordinator: new Coordinator(client, 'g'), identity }),
  }
  const onStored = (stored: readonly NewOffset[]) => log.push(...stored.map(({ offset }) => `stored ${offset}`))
  for (const offsets of commits) {
    member.commits.commit(offsets, { onStored, ...limits }).then(
      () => note('done'),
      (error: Error) => {
        note(error instanceof ProtocolError ? error.error : error.name)
        messages.push(error.message)
      },
    )
  }
  const idle = member.commits.underWay.then(() => time.monotonicMs() - START_MS)
  await time.run(61_000)
  return { log, messages, idleMs: await time.until(idle, { withinMs: 0 }) }
}

function after(change: (member: Member) => unknown, answer: Answer) {
  return (member: Member): Answer => {
    change(member)
    return answer
  }
}

const rejoin = (member: Member) => member.epoch++
const lose = (member: Member) => member.commits.lose()
const BUSY = 'REBALANCE_IN_PROGRESS'
const REMOVED = ['UNKNOWN_MEMBER_ID', 'ILLEGAL_GENERATION', 'FENCED_MEMBER_EPOCH', 'GROUP_ID_NOT_FOUND'] as const
const SENT = 'send 5 as 3 at 0'

const CASES: readonly (readonly [string, Setup, readonly string[]])[] = [
  ['the first epoch may commit', { epoch: 1 }, ['send 5 as 1 at 0', 'stored 5', 'done at 0']],
  ['a member that is joining sends nothing', { epoch: 0 }, ['UNKNOWN_MEMBER_ID at 0']],
  ['a member that has left sends nothing', { epoch: -1 }, ['UNKNOWN_MEMBER_ID at 0']],
  ['an empty commit sends nothing', { commits: [[]] }, ['done at 0']],
  ...([BUSY, 'STALE_MEMBER_EPOCH', 'REQUEST_TIMED_OUT', 'NOT_COORDINATOR'] as const).map(
    (error) =>
      [`${error} is retried`, { answers: [error] }, [SENT, 'send 5 as 3 at 100', 'stored 5', 'done at 100']] as const,
  ),
  ...REMOVED.map((error) => [`${error} is final`, { answers: [error] }, [SENT, `${error} at 0`]] as const),
  ...REMOVED.map(
    (error) =>
      [
        `${error} is retried with the new epoch if the member has rejoined meanwhile`,
        { answers: [after(rejoin, error)] },
        [SENT, 'send 5 as 4 at 100', 'stored 5', 'done at 100'],
      ] as const,
  ),
  ...(['UNKNOWN_TOPIC_OR_PARTITION', 'FENCED_INSTANCE_ID', 'TOPIC_AUTHORIZATION_FAILED'] as const).map(
    (error) =>
      [`${error} is final even after a rejoin`, { answers: [after(rejoin, error)] }, [SENT, `${error} at 0`]] as const,
  ),
  ['a denied lookup is final', { lookup: 'GROUP_AUTHORIZATION_FAILED' }, ['GROUP_AUTHORIZATION_FAILED at 0']],
  [
    'only the partitions that have failed are retried',
    { commits: [THREE], answers: [[BUSY, 'NONE', 'NONE']] },
    ['send 5,6,7 as 3 at 0', 'stored 6', 'stored 7', 'send 5 as 3 at 100', 'stored 5', 'done at 100'],
  ],
  [
    'one final error ends the retries of all partitions',
    { commits: [THREE], answers: [['NONE', 'OFFSET_METADATA_TOO_LARGE', BUSY]] },
    ['send 5,6,7 as 3 at 0', 'stored 5', 'OFFSET_METADATA_TOO_LARGE at 0'],
  ],
  [
    'a commit waits for the retries of the one before it',
    { commits: [[at(5)], [at(9)]], answers: [BUSY] },
    [SENT, 'send 5 as 3 at 100', 'stored 5', 'done at 100', 'send 9 as 3 at 100', 'stored 9', 'done at 100'],
  ],
  [
    'a failure does not affect the next commit',
    { commits: [[at(5)], [at(9)]], answers: ['OFFSET_METADATA_TOO_LARGE'] },
    [SENT, 'OFFSET_METADATA_TOO_LARGE at 0', 'send 9 as 3 at 0', 'stored 9', 'done at 0'],
  ],
  [
    'neither a retry nor a waiting commit is sent after the partitions were lost',
    { commits: [[at(5)], [at(9)]], answers: [after(lose, BUSY)] },
    [SENT, 'UNKNOWN_MEMBER_ID at 100', 'UNKNOWN_MEMBER_ID at 100'],
  ],
  [
    'waiting commits share a request, which has the newest offset',
    { commits: [[at(5)], [at(8)], [at(9)]] },
    [SENT, 'stored 5', 'done at 0', 'send 9 as 3 at 0', 'stored 8', 'stored 9', 'done at 0', 'done at 0'],
  ],
  [
    'commits that shared a request are not sent again after the member was removed',
    { commits: [[at(5)], [at(8)], [at(9)]], answers: ['NONE', 'UNKNOWN_MEMBER_ID'] },
    [SENT, 'stored 5', 'done at 0', 'send 9 as 3 at 0', 'UNKNOWN_MEMBER_ID at 0', 'UNKNOWN_MEMBER_ID at 0'],
  ],
  ...(['OFFSET_METADATA_TOO_LARGE', 'UNKNOWN_TOPIC_OR_PARTITION'] as const).map(
    (error) =>
      [
        `after ${error}, the commits that shared a request are sent separately`,
        { commits: [[at(5)], [at(8)], [at(9)]], answers: ['NONE', error, 'NONE', error] },
        [
          SENT,
          'stored 5',
          'done at 0',
          'send 9 as 3 at 0',
          'send 8 as 3 at 0',
          'stored 8',
          'done at 0',
          'send 9 as 3 at 0',
          `${error} at 0`,
        ],
      ] as const,
  ),
  [
    'an older offset is not sent after a newer one with an unknown outcome',
    { commits: [[at(5)], [at(8)], [at(9)]], answers: ['NONE', null] },
    [SENT, 'stored 5', 'done at 0', 'send 9 as 3 at 0', 'RequestTimeoutError at 60000', 'RequestTimeoutError at 60000'],
  ],
  [
    'commits with their own timeout are not merged',
    { commits: [[at(5)], [at(8)], [at(9)]], timeoutMs: 500 },
    [
      SENT,
      'stored 5',
      'done at 0',
      'send 8 as 3 at 0',
      'stored 8',
      'done at 0',
      'send 9 as 3 at 0',
      'stored 9',
      'done at 0',
    ],
  ],
  [
    'the last retry may begin at the deadline',
    { timeoutMs: 300, answers: [BUSY, BUSY, BUSY] },
    [SENT, 'send 5 as 3 at 100', 'send 5 as 3 at 300', `${BUSY} at 300`],
  ],
  [
    'no retry begins after the deadline',
    { timeoutMs: 299, answers: [BUSY, BUSY] },
    [SENT, 'send 5 as 3 at 100', `${BUSY} at 100`],
  ],
  [
    'a retry waits for its response only until the deadline',
    { timeoutMs: 500, answers: [BUSY, null] },
    [SENT, 'send 5 as 3 at 100', 'RequestTimeoutError at 500'],
  ],
  ['the default deadline is a minute', { answers: [null] }, [SENT, 'RequestTimeoutError at 60000']],
]

for (const [rule, setup, expected] of CASES) test(rule, async () => assert.deepEqual((await run(setup)).log, expected))

test('the signal ends the wait for a response', async () => {
  const stopping = new AbortController()
  const { log } = await run({ signal: stopping.signal, answers: [after(() => stopping.abort(), null)] })
  assert.deepEqual(log, [SENT, 'AbortError at 0'])
})

test('a commit does not join a request that was already sent', async () => {
  const commitLate = (member: Member) => member.commits.commit([at(9)], { onStored: () => {} })
  const { log } = await run({ commits: [[at(5)], [at(8)]], answers: ['NONE', after(commitLate, 'NONE')] })
  assert.deepEqual(
    log.filter((event) => event.startsWith('send')),
    [SENT, 'send 8 as 3 at 0', 'send 9 as 3 at 0'],
  )
})

test('a commit with its own timeout keeps its place between commits that could share a request', async () => {
  const commitLate = ({ commits }: Member): void => {
    void commits.commit([at(9)], { onStored: () => {}, timeoutMs: 500 })
    void commits.commit([at(10)], { onStored: () => {} })
  }
  const { log } = await run({ commits: [[at(5)], [at(8)]], answers: [after(commitLate, 'NONE')] })
  assert.deepEqual(
    log.filter((event) => event.startsWith('send')),
    [SENT, 'send 8 as 3 at 0', 'send 9 as 3 at 0', 'send 10 as 3 at 0'],
  )
})

test('a commit after a rejoin does not share the failure of those from before the partitions were lost', async () => {
  const commitAgain = (member: Member): void => {
    lose(member)
    rejoin(member)
    member.commits.commit([at(9)], { onStored: () => {} }).catch(() => {})
  }
  const { log } = await run({ commits: [[at(5)], [at(8)]], answers: [after(commitAgain, 'NONE')] })
  assert.deepEqual(
    log.filter((event) => event.startsWith('send')),
    [SENT, 'send 9 as 4 at 0'],
  )
})

test('underWay resolves when the last commit has ended, even with a failure', async () => {
  const { idleMs } = await run({ commits: [[at(5)], [at(9)]], answers: [BUSY, 'NONE', BUSY, 'ILLEGAL_GENERATION'] })
  assert.equal(idleMs, 200)
})

test('only the error of a removed member says that its partitions were reassigned', async () => {
  const { messages } = await run({
    commits: [[at(5)], [at(9)]],
    answers: ['ILLEGAL_GENERATION', 'OFFSET_METADATA_TOO_LARGE'],
  })
  assert.deepEqual(
    messages.map((message) => message.includes('were reassigned')),
    [true, false],
  )
})

test('a periodic commit ignores only the errors that pass, or that the membership reports', () => {
  const ignored: Error[] = [...REMOVED, BUSY, 'STALE_MEMBER_EPOCH', 'FENCED_INSTANCE_ID', 'NOT_COORDINATOR'].map(
    (name) => new ProtocolError(name as ErrorName),
  )
  ignored.push(new RequestTimeoutError('slow'))
  const reported = [new ProtocolError('GROUP_AUTHORIZATION_FAILED'), new TypeError('broken')]
  assert.deepEqual([...ignored, ...reported].filter(isTransientError), ignored)
})
