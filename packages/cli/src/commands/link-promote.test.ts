/** The decisions of `ottla link promote`, on scripted comparisons. link-promotion.test.ts runs it on real links. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { onTwoBrokers, type TwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { VerifyLink } from '@ottla/protocol/apis/10011-verify-link.ts'
import { commandLine } from '../testing/cli-fixture.ts'

/** Each comparison is a list of `NAME=STATUS`, and the last one repeats. */
const CASES: [options: string, comparisons: string[], code: number, promoted: string][] = [
  ['', ['users=note'], 0, 'a=caught-up b=caught-up'],
  ['', ['records:b=pending', ''], 0, 'a=caught-up b=caught-up'],
  ['', ['records:b=pending'], 1, ''],
  ['', ['records:a=pending group:g=different', ''], 1, ''],
  ['', ['acls=unknown', ''], 1, ''],
  ['', ['fails'], 1, ''],
  ['', ['', 'records:b=different'], 1, 'a=caught-up b=caught-up'],
  [' --accept topic:a', ['records:a=different records:b=different'], 1, ''],
  [' --accept topic:a', ['group:a=different'], 1, ''],
  [' --accept topic:*', ['records:a=different records:b=pending settings:b=different'], 0, 'a=now b=caught-up'],
  [' --accept topic:b', ['topic:b=unknown'], 0, 'a=caught-up b=now'],
  [' --now', ['fails'], 0, 'a=now b=now'],
  [' --topic b --topic plain', [''], 0, 'b=caught-up'],
  [' --topic b --topic foreign', [''], 2, ''],
  [' --topic b --topic typo --now', [''], 2, ''],
]

test(
  'mirrors are promoted only if each difference is accepted, and stop early only if they cannot catch up',
  onTwoBrokers(async (fixture) => {
    await createTopics(
      fixture.client,
      ['a', 'b', 'foreign', 'plain'].map((name) => ({ name })),
    )
    for (const [options, comparisons, code, expected] of CASES) {
      const links = new Map(Object.entries({ old: 'a setting', a: 'old', b: 'old', foreign: 'another' }))
      const promoted: string[] = []
      let round = 0
      fixture.faults.on(DescribeConfigs, async ({ resources }) => ({
        results: resources.map((resource) => {
          const value = links.get(resource.resourceName)
          return { ...resource, errorCode: 0, configs: value === undefined ? [] : [{ name: 'mirror.link', value }] }
        }),
      }))
      fixture.faults.on(IncrementalAlterConfigs, async ({ resources }) => {
        const { resourceName, configs } = resources[0]!
        fixture.time.after(200, () => {
          promoted.push(`${resourceName}=${configs[0]!.value}`)
          links.delete(resourceName)
        })
        return { responses: [{ errorCode: 0 }] }
      })
      fixture.faults.on(VerifyLink, async () => {
        const text = comparisons[round++] ?? comparisons.at(-1)!
        const differences = Array.from(text.matchAll(/(\S+)=(\S+)/g), ([, name, status]) => ({
          name,
          status,
          reason: '',
          remedy: '',
          lag: 1,
        }))
        return { errorCode: text === 'fails' ? -1 : 0, topics: [], differences, unverified: [] }
      })
      await commandLine(fixture)(`link promote old${options}`, { code })
      if (code !== 0) await fixture.time.sleep(300)
      assert.equal(promoted.join(' '), expected, `${options} ${comparisons}`)
    }
  }),
)

test(
  'a promotion says once what it waits for, and warns if it cannot see whether the source is idle',
  onTwoBrokers(async (fixture) => {
    await createTopics(fixture.client, [{ name: 'a' }])
    const run = async (options: string, answerOf: (round: number) => object) => {
      const asked: boolean[] = []
      let isMirror = true
      fixture.faults.clear()
      fixture.faults.on(DescribeConfigs, async () => ({
        results: [{ errorCode: 0, configs: isMirror ? [{ name: 'mirror.link', value: 'old' }] : [] }],
      }))
      fixture.faults.on(IncrementalAlterConfigs, async () => {
        isMirror = false
        return { responses: [{ errorCode: 0 }] }
      })
      fixture.faults.on(VerifyLink, async ({ fingerprints }) => {
        const topics = [{ name: 'a', partitions: [] }]
        return { errorCode: 0, topics, differences: [], unverified: [], ...answerOf(asked.push(fingerprints!) - 1) }
      })
      const text = await commandLine(fixture)(`link promote old${options}`)
      return { notes: text.match(/^(Warning|Waiting|Checking)/gm)?.join() ?? '', asked }
    }
    const idle = { fingerprints: [{ name: 'records:a', checksum: 1 }] }
    const behind = { differences: [{ name: 'records:a', status: 'pending', reason: '', remedy: '', lag: 1 }] }
    assert.deepEqual(await run('', () => ({})), { notes: 'Warning', asked: [true, false] })
    assert.deepEqual(await run(' --quiet-period 0s', () => ({})), { notes: '', asked: [false, false] })
    assert.equal((await run('', () => ({ topics: [] }))).notes, '')
    assert.deepEqual(await run(' --quiet-period 2s', () => idle), { notes: '', asked: [...Array(5).fill(true), false] })
    for (const [rounds, notes] of [
      [2, ''],
      [3, 'Waiting'],
      [9, 'Waiting'],
    ] as const)
      assert.equal((await run('', (round) => ({ ...idle, ...(round < rounds && behind) }))).notes, notes)
  }),
)

interface Source {
  /** The checksum of the offsets of each topic and group. */
  readonly checksums?: Readonly<Record<string, number>>
  /** The lag of each pending difference. */
  readonly lags?: readonly number[]
  readonly tookMs?: number
}

/** Promotes the mirror `a` of a source whose state depends on the seconds since the first comparison. */
async function promotion(fixture: TwoBrokers, sourceAt: (seconds: number) => Source, { options = '', code = 0 } = {}) {
  const { faults, time } = fixture
  let startMs: number | undefined
  let seconds = 0
  let isMirror = true
  faults.on(DescribeConfigs, async () => ({
    results: [{ errorCode: 0, configs: isMirror ? [{ name: 'mirror.link', value: 'old' }] : [] }],
  }))
  faults.on(IncrementalAlterConfigs, async () => {
    isMirror = false
    return { responses: [{ errorCode: 0 }] }
  })
  faults.on(VerifyLink, async () => {
    startMs ??= time.monotonicMs()
    if (isMirror) seconds = (time.monotonicMs() - startMs) / 1000
    const { checksums = { 'records:a': 1 }, lags = [], tookMs = 0 } = sourceAt(seconds)
    if (tookMs > 0) await time.sleep(tookMs)
    return {
      errorCode: 0,
      topics: [],
      unverified: [],
      differences: lags.map((lag) => ({ name: 'records:a', status: 'pending', reason: 'Behind', remedy: '', lag })),
      fingerprints: Object.entries(checksums).map(([name, checksum]) => ({ name, checksum })),
    }
  })
  const text = await commandLine({ ...fixture, errorIsTerminal: true })(`link promote old${options}`, { code })
  assert.equal(isMirror, code !== 0)
  return { text, seconds }
}

const busyUntil = (last: number) => (seconds: number) => ({ checksums: { 'records:a': 2 * Math.min(seconds, last) } })
const behindFrom = (first: number, last: number) => (seconds: number) => ({
  lags: seconds >= first && seconds < last ? [5] : [],
})
const TIMINGS: [what: string, sourceAt: (seconds: number) => Source, options: string, code: number, at: number][] = [
  ['an idle source', () => ({}), '', 0, 8],
  ['comparisons that take 3 s, which are not known to be quiet', () => ({ tookMs: 3000 }), '', 0, 14],
  ['a source that stops after 19 s', busyUntil(19), '', 0, 27],
  ['a source that does not stop', busyUntil(Infinity), '', 1, 20.5],
  ['a busy source that is accepted', busyUntil(Infinity), ' --accept topic:a', 0, 0],
  ['a lag that stays', () => ({ lags: [5] }), '', 1, 20.5],
  ['a lag that shrinks', (s) => ({ lags: s < 30 ? [30 - Math.floor(s)] : [] }), '', 0, 30],
  ['differences that end one by one', (s) => ({ lags: s < 15 ? [0, 0] : s < 30 ? [0] : [] }), '', 0, 30],
  ['a brief difference in a long quiet period', behindFrom(30, 31), ' --quiet-period 40s', 0, 40],
  ['a difference that begins in a long quiet period', behindFrom(10, Infinity), ' --quiet-period 40s', 1, 30],
]

test(
  'a promotion waits for the quiet period, and gives up after 20 s without progress',
  onTwoBrokers(async (fixture) => {
    await createTopics(fixture.client, [{ name: 'a' }])
    for (const [what, sourceAt, options, code, expected] of TIMINGS)
      assert.equal((await promotion(fixture, sourceAt, { options, code })).seconds, expected, what)
  }),
)

test(
  'a promotion names the topics and groups that have changed in the source, and says on a terminal why it waits',
  onTwoBrokers(async (fixture) => {
    await createTopics(fixture.client, [{ name: 'a' }])
    const sourceAt = (seconds: number) => ({
      checksums: { 'records:idle': 1, 'records:a': 2 * seconds, 'group:g': seconds < 19 ? 1 : 2 },
    })
    const { text, seconds } = await promotion(fixture, sourceAt, { options: ' --quiet-period 40s', code: 1 })
    const [waiting, refusal] = text.split('Nothing was promoted')
    assert.match(waiting!, /^Checking that the source stays idle for 40 s\.\nWaiting for the link:\n.*records:a/s)
    assert.match(refusal!, /records:a.*still receiving records.*group:g.*offsets are still changing/s)
    assert.deepEqual([text.includes('records:idle'), seconds], [false, 20.5])
    assert.match((await promotion(fixture, () => ({}))).text, /^Checking .*\nPromoted a/)
    const behind = await promotion(fixture, (s) => ({ checksums: {}, lags: s < 1 ? [1] : [] }))
    assert.match(behind.text, /^Promoted a/)
  }),
)
