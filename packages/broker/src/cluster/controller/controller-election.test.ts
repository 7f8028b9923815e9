import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aborted } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { loadConfig } from '@ottla/config'
import {
  brokerKey,
  CONTROLLER_KEY,
  encodeBroker,
  encodeController,
  encodeSession,
  encodeSupports,
  MetadataWatcher,
  StoreUnavailable,
  sessionKey,
  supportsKey,
} from '@ottla/metadata'
import { plaintext } from '../../testing/controller-fixture.ts'
import { FlakyStore } from '../../testing/flaky-store.ts'
import { ControllerElection } from './controller-election.ts'
import { doubtedSessions } from './doubted-sessions.ts'

const PLAIN = loadConfig({ overrides: {} }).config
const AUTHORIZING = loadConfig({
  overrides: { 'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer' },
}).config
const REBOOTED = { id: 1, machine: 'second boot' }
/** An election that reads its settings more often than this is in a loop. */
const READS_MAX = 200

interface World {
  readonly store: FlakyStore
  readonly election: ControllerElection
  readonly stop: AbortController
  readonly timers: FakeTime
  readonly watcher: MetadataWatcher
  /** Aborts when the process is asked to stop. */
  readonly shutdown: AbortController
}
type Event = (world: World) => unknown

/** Broker 1 joins the election after the events of time 0. Returns what it does in five seconds. */
async function candidacy(
  timeline: { readonly [atMs: number]: readonly Event[] },
  { config = PLAIN, hasRebooted = false } = {},
): Promise<string[]> {
  const [store, timers, logger, stop] = [new FlakyStore(), new FakeTime(), new MemoryLogger(), new AbortController()]
  const watcher = await MetadataWatcher.open({ store, onImage: () => undefined, onFailure: assert.ifError })
  const startMs = timers.monotonicMs()
  const seen: string[] = []
  const note = (what: string) => seen.push(`${timers.monotonicMs() - startMs}: ${what}`)
  const shutdown = new AbortController()
  let reads = 0
  const election = new ControllerElection({
    store,
    watcher,
    brokerId: 1,
    timers,
    logger,
    stopping: stop.signal,
    config: () => (++reads <= READS_MAX ? config : assert.fail('The election does not rest')),
    catchUp: async () =>
      void (await watcher.reached((await store.read(CONTROLLER_KEY)).revision, { signal: stop.signal })),
    serve: async (epoch, ended) => {
      assert.deepEqual([watcher.image.controllerId, watcher.image.controllerEpoch], [1, epoch])
      note('elected')
      await aborted(ended)
      // The operations in flight take some time, in which the image can show the end of the term.
      await timers.sleep(0)
      note('ended')
    },
  })
  for (let atMs = 0; atMs < 5000; atMs += 1000) {
    for (const event of timeline[atMs] ?? []) await event({ store, election, stop, timers, watcher, shutdown })
    await timers.settle()
    if (atMs === 0)
      election
        .run(() => shutdown.signal.aborted, hasRebooted ? doubtedSessions(watcher.image, REBOOTED) : undefined)
        .then(
          () => note('left'),
          (error: Error) => note(error.name),
        )
    await timers.run(1000)
  }
  assert.equal(timers.pendingTimers, 0)
  const live = store.leases.filter((lease) => lease.isLive()).length
  return [
    ...seen,
    ...logger.lines.map(({ fields }) => `${fields['event']}`),
    `${live} of ${store.leases.length} leases live`,
  ]
}

/** Registers a broker with a session. */
function serving(id: number, { controlsAccess = false, fenced = false, onHostOf = id } = {}): Event {
  const { incarnation } = plaintext(id)
  const { listeners } = plaintext(onHostOf)
  return ({ store }) =>
    store.write({
      [brokerKey(id)]: encodeBroker({ ...plaintext(id), listeners, fenced, epoch: null, lostData: false }),
      [supportsKey(id)]: encodeSupports({ incarnation, ranges: new Map(), controlsAccess }),
      [sessionKey(id)]: encodeSession({ incarnation, stopping: false }),
    })
}
const GUARDED = { controlsAccess: true }
const twoDies: Event = ({ store }) => store.write({ [sessionKey(2)]: null })
const twoWins: Event = ({ store }) => store.write({ [CONTROLLER_KEY]: encodeController(2) })
const vacated: Event = ({ store }) => store.write({ [CONTROLLER_KEY]: null })
const leaseExpires: Event = ({ store }) => store.loseLease(store.leases.at(-1)!.epoch)
const stops: Event = ({ stop }) => stop.abort()
const shutsDown: Event = ({ shutdown }) => shutdown.abort()
const resigns: Event = ({ election }) => election.resign()
const watchLags: Event = ({ store, timers }) => timers.after(1500, store.pauseWatch())
const releaseIsSlow: Event = ({ store, timers }) => {
  const lease = store.leases.at(-1)!
  const release = lease.release.bind(lease)
  lease.release = () => timers.sleep(300).then(release)
}
const answerIsLost: Event = ({ store }) => (store.faults.nextCommit = 'unknown, applied')
const failsFor =
  (error: Error, forMs: number): Event =>
  ({ store, timers }) => {
    store.error = error
    timers.after(forMs, () => (store.error = null))
  }

const ELECTED = ['0: elected', '1 of 1 leases live']
const REELECTED = (atMs: number) => ['0: elected', '1000: ended', `${atMs}: elected`, '1 of 2 leases live']
const FAILED = 'controller.candidacy-failed'

const CANDIDACIES: readonly [rule: string, timeline: { [atMs: number]: Event[] }, expected: readonly string[]][] = [
  ['a broker is elected if there is no controller', { 0: [resigns, serving(2)] }, ELECTED],
  [
    'a broker that is shutting down leaves the election to another host, until that has no session',
    { 0: [shutsDown, serving(1), serving(2)], 2000: [twoDies] },
    ['2000: elected', '1 of 1 leases live'],
  ],
  [
    'a broker that is shutting down is elected if no other host can be',
    { 0: [shutsDown, serving(1), serving(2, { onHostOf: 1 }), serving(3, { fenced: true })] },
    ELECTED,
  ],
  ['a term begins when the image shows it', { 0: [watchLags] }, ['1500: elected', '1 of 1 leases live']],
  ['a controller is not replaced', { 0: [twoWins] }, ['1 of 1 leases live']],
  [
    'a controller that the image does not show yet is not replaced',
    { 0: [watchLags, twoWins] },
    ['1 of 1 leases live'],
  ],
  ['a vacancy is filled at once', { 0: [twoWins], 2000: [vacated] }, ['2000: elected', '1 of 2 leases live']],
  [
    'a term ends with its lease, before the image shows that',
    { 0: [serving(2)], 1000: [watchLags, leaseExpires] },
    REELECTED(2500),
  ],
  [
    'a controller whose lease has expired runs again at once',
    { 0: [serving(2)], 1000: [leaseExpires] },
    REELECTED(1000),
  ],
  [
    'a deposed controller that is alone runs again at once',
    { 4000: [vacated] },
    ['0: elected', '4000: ended', '4000: elected', '1 of 2 leases live'],
  ],
  [
    'a term ends if no more images arrive',
    { 1000: [({ watcher }) => watcher[Symbol.asyncDispose]()] },
    ['0: elected', '1000: ended', '1000: WatcherClosed', '0 of 2 leases live'],
  ],
  [
    'a broker that stops does not wait for a silent store, or warn about it',
    { 0: [({ store }) => (store.isSilent = true)], 1000: [stops] },
    ['1000: AbortError', '0 of 0 leases live'],
  ],
  ['a controller can resign', { 1000: [resigns] }, REELECTED(1000)],
  ['a deposed controller gives way for two seconds', { 0: [serving(1), serving(2)], 1000: [vacated] }, REELECTED(3000)],
  [
    'a deposed controller gives way only to a broker that is serving',
    { 0: [serving(1), serving(2, { fenced: true })], 1000: [vacated] },
    REELECTED(1000),
  ],
  [
    'a deposed controller gives way only until it has a successor',
    { 0: [serving(2)], 1000: [vacated], 2000: [twoWins, vacated] },
    REELECTED(2000),
  ],
  [
    'a broker without an authorizer does not run beside one that has it',
    { 0: [serving(3), serving(2, GUARDED)] },
    ['0 of 0 leases live'],
  ],
  [
    'a broker without an authorizer runs once the other has gone',
    { 0: [serving(2, GUARDED)], 2000: [twoDies] },
    ['2000: elected', '1 of 1 leases live'],
  ],
  [
    'a controller without an authorizer resigns for a broker that has one',
    { 1000: [serving(2, GUARDED)] },
    ['0: elected', '1000: ended', '0 of 1 leases live'],
  ],
  [
    'the authorizer of a fenced broker, or of the broker’s own last run, does not count',
    { 0: [serving(1, GUARDED), serving(2, { ...GUARDED, fenced: true })] },
    ELECTED,
  ],
  [
    'an unknown outcome is no election, and its lease is given up',
    { 0: [answerIsLost] },
    ['200: elected', '1 of 2 leases live'],
  ],
  [
    'an unavailable store is retried, and logged once',
    { 0: [failsFor(new StoreUnavailable(), 300)] },
    ['500: elected', FAILED, '1 of 1 leases live'],
  ],
  [
    'any other error of the store ends the candidacy',
    { 0: [failsFor(new RangeError(), 300)] },
    ['0: RangeError', '0 of 0 leases live'],
  ],
  [
    'a controller that stops ends its term',
    { 0: [serving(2)], 1000: [stops] },
    ['0: elected', '1000: ended', '1000: left', '0 of 1 leases live'],
  ],
  [
    'a controller that stops leaves only after it has released its lease',
    { 1000: [releaseIsSlow, stops] },
    ['0: elected', '1000: ended', '1300: left', '0 of 1 leases live'],
  ],
  [
    'a broker can stop while it waits for a vacancy',
    { 0: [twoWins], 1000: [stops] },
    ['1000: left', '0 of 1 leases live'],
  ],
  [
    'a broker can stop while it gives way',
    { 0: [serving(2)], 1000: [vacated], 2000: [stops] },
    ['0: elected', '1000: ended', '2000: left', '0 of 1 leases live'],
  ],
  [
    'a broker can stop before the image shows its term',
    { 0: [watchLags], 1000: [stops] },
    ['1000: WatcherClosed', '0 of 1 leases live'],
  ],
]
for (const [rule, timeline, expected] of CANDIDACIES) {
  test(rule, async () => assert.deepEqual(await candidacy(timeline), expected))
}

test('a broker with an authorizer runs beside another that has one', async () => {
  assert.deepEqual(await candidacy({ 0: [serving(2, GUARDED)] }, { config: AUTHORIZING }), ELECTED)
})

const SITE = [serving(1, { fenced: true }), serving(2), serving(3)]
const DOUBTED = 'controller.sessions-doubted'
const threeDies: Event = ({ store }) => store.write({ [sessionKey(3)]: null })
const electedAt = (atMs: number) => [`${atMs}: elected`, DOUBTED, '1 of 1 leases live']

const REBOOTS: typeof CANDIDACIES = [
  ['runs at once if no other broker has a session', { 0: [serving(1, { fenced: true })] }, ELECTED],
  [
    'runs when the last of the old sessions has ended',
    { 0: SITE, 1000: [twoDies], 2000: [threeDies] },
    electedAt(2000),
  ],
  ['does not wait for a session that began later', { 0: SITE, 1000: [serving(2), threeDies] }, electedAt(1000)],
  ['runs once a controller has unfenced it', { 0: SITE, 2000: [serving(1)] }, electedAt(2000)],
  ['waits for ten session timeouts at most', { 0: SITE, 1000: [twoDies] }, electedAt(4500)],
  ['can stop while it waits', { 0: SITE, 1000: [stops] }, ['1000: left', DOUBTED, '0 of 0 leases live']],
]
for (const [rule, timeline, expected] of REBOOTS) {
  test(`a broker that has rebooted ${rule}`, async () => {
    const { config } = loadConfig({ overrides: { 'broker.session.timeout.ms': '450' } })
    assert.deepEqual(await candidacy(timeline, { config, hasRebooted: true }), expected)
  })
}
