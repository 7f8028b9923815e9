import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TerminalListener, TerminalSize } from '@ottla/base/terminal'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Content, GroupSummary, RecordRow } from '@ottla/insight/views'
import { showLive } from './live-view.ts'
import { type ClusterReader, LISTS, type PageLocation, type Reading, type Shown, type TopicStats } from './readings.ts'

/** Control codes in user-supplied names and records that must not reach the terminal. */
const CODES = '\x1b[2J\x1b]0;owned\x07\r\n\u009b31m\u202e'
/** The escape sequences that `ottla top` itself writes. */
const ESCAPE = '\x1b'
const OWN_CODES = new RegExp(`${ESCAPE}\\[(?:\\?2026[hl]|\\d+;1H|2K|2J|[\\d;]*m)`, 'g')
/** Matches a line number and the text that is written to that line. */
const PLACED_LINE = new RegExp(`${ESCAPE}\\[(\\d+);1H((?:(?!${ESCAPE}\\[\\d+;1H)[\\s\\S])*)`, 'g')

function textOf(text: string): Content {
  return { as: 'text', text, bytes: text.length, cut: false }
}

function recordOf(offset: number, text: string): RecordRow {
  const headers = [{ name: text, value: textOf(text) }]
  return { type: 'record', partition: 0, offset, timestampMs: 0, key: textOf(text), value: textOf(text), headers }
}

function groupOf(name: string): GroupSummary {
  return { name, state: 'Stable', protocol: 'classic', members: 1, lag: 7, lagSeconds: 90, verdict: 'behind' }
}

/** A fake cluster with the given topics and groups. It responds immediately unless it is unavailable. */
class FakeCluster implements ClusterReader {
  readonly requests: { readonly location: PageLocation; readonly shown: Shown | 'all' }[] = []
  topics: readonly string[]
  groups: readonly string[]
  outage: Error | null = null
  problems = 1

  constructor(topics: readonly string[], groups: readonly string[] = []) {
    this.topics = topics
    this.groups = groups
  }

  async read(location: PageLocation, shown: Shown | 'all'): Promise<Reading> {
    this.requests.push({ location, shown })
    if (this.outage !== null) throw this.outage
    const groups = this.groups.map(groupOf)
    if (location.page === 'groups') return { page: location.page, groups }
    if (location.page === 'topic') {
      const records = [recordOf(1, CODES), recordOf(0, 'hello')]
      return { page: 'topic', name: location.name, stats: statsOf(location.name), partitions: [], records }
    }
    if (location.page === 'group') {
      const offsets = [
        { topic: 'orders', partition: 0, committed: 1, end: 8, lag: 7, memberId: CODES, verdict: 'behind' as const },
      ]
      const memberList = [{ id: CODES, clientId: CODES, host: CODES, partitions: 1 }]
      return { page: 'group', name: location.name, group: { ...groupOf(location.name), memberList, offsets } }
    }
    assert.ok(location.page !== 'record')
    const disks = [{ path: '/data', freeBytes: 1, totalBytes: 10 }]
    const broker = { id: 1, address: `h${CODES}:1`, rack: CODES, leaders: 1, replicas: 1, logBytes: 1, problem: null }
    const texts = { message: `Broker 2 ${CODES}`, advice: 'Start it.', page: null } as const
    const problem = {
      kind: 'brokers-missing',
      subject: 'broker 2',
      sinceMs: null,
      severity: 'error',
      ...texts,
      code: 'brokers-missing',
      values: {},
    } as const
    const problems = Array.from({ length: this.problems }, () => problem)
    const cluster = {
      controllerId: 1,
      brokers: [{ ...broker, host: 'h', disks, utilization: 0.5 }],
      hosts: [],
      problems,
    }
    return { page: location.page, ...cluster, topics: this.topics.map(statsOf), groups }
  }
}

function statsOf(name: string): TopicStats {
  return { name, partitions: 1, bytes: 1, bytesIn: 2, recordsIn: 3 }
}

/** A fake terminal of the given size that records the content of each line. */
class FakeTerminal {
  size: TerminalSize = { columns: 80, rows: 24 }
  lines: string[] = []
  written = ''
  writes = 0
  suspended = 0
  isGivenBack = false
  listener: TerminalListener | null = null

  open = async (listener: TerminalListener) => {
    this.listener = listener
    const terminal = this
    return {
      get size() {
        return terminal.size
      },
      write: (text: string) => this.#write(text),
      suspend: () => void this.suspended++,
      [Symbol.dispose]: () => {
        this.isGivenBack = true
      },
    }
  }

  #write(text: string): void {
    this.writes++
    this.written += text
    if (text.includes('\x1b[2J')) this.lines = []
    for (const [, row, line] of text.matchAll(PLACED_LINE)) {
      this.lines[Number(row) - 1] = line!.replaceAll(OWN_CODES, '')
    }
  }

  get text(): string {
    return this.lines.join('\n')
  }
}

async function open(cluster: FakeCluster, size: TerminalSize = { columns: 80, rows: 24 }) {
  const [time, terminal, interrupt] = [new FakeTime(), new FakeTerminal(), new AbortController()]
  terminal.size = size
  const ended = showLive({
    reader: cluster,
    openTerminal: terminal.open,
    clock: time,
    timers: time,
    signal: interrupt.signal,
    cluster: 'prod',
    location: { page: 'overview' },
  })
  await time.run(100)
  const press = async (...keys: string[]): Promise<void> => {
    for (const key of keys) {
      terminal.listener!.onKey(key)
      await time.run(300)
    }
  }
  return { time, terminal, interrupt, ended, press }
}

test('exits and restores the terminal on q, Ctrl-C or a signal', async () => {
  for (const end of ['q', 'ctrl-c', null]) {
    const { terminal, interrupt, ended, press, time } = await open(new FakeCluster(['orders']))
    assert.match(terminal.text, /orders/)
    if (end === null) interrupt.abort()
    else await press(end)
    await time.settle()
    await ended
    assert.ok(terminal.isGivenBack)
    assert.equal(time.pendingTimers, 0)
  }
})

test('escapes terminal control sequences in user data on every page and at every screen size', async () => {
  const name = `a${CODES}`
  for (const size of [
    { columns: 80, rows: 24 },
    { columns: 200, rows: 50 },
    { columns: 7, rows: 3 },
    { columns: 1, rows: 1 },
  ]) {
    const { terminal, press } = await open(new FakeCluster([name], [name]), size)
    const keys = ['1', '2', 'enter', 'enter', 'escape', 'escape', '3', 'enter', '4', '?', 'x', '/', 'z', 'escape']
    for (const key of keys) {
      await press(key)
      assert.ok(terminal.lines.length <= size.rows, `${terminal.lines.length} lines in ${size.rows}`)
      for (const line of terminal.lines) assert.ok(line.length <= size.columns, `${line.length} in ${size.columns}`)
    }
    assert.doesNotMatch(terminal.written.replaceAll(OWN_CODES, ''), /[\p{Cc}\u202e]/u)
    if (size.columns >= 80) assert.match(terminal.written, /a\\u001b\[2J/)
  }
})

test('the overview shows cluster problems, topics, groups and brokers in this order on an 80×24 screen', async () => {
  const { terminal } = await open(new FakeCluster(['orders'], ['billing']))
  const locations = ['PROBLEM: Broker 2', 'TOPIC', 'orders', 'GROUP', 'billing', 'BROKER'].map((text) =>
    terminal.text.indexOf(text),
  )
  assert.ok(!locations.includes(-1), terminal.text)
  assert.deepEqual(
    locations,
    locations.toSorted((a, b) => a - b),
  )
  assert.equal(terminal.lines.length, 24)
})

test('truncates a long list of cluster problems in the overview, and shows it in full on the brokers page', async () => {
  const cluster = new FakeCluster(['orders'], ['billing'])
  cluster.problems = 9
  const { terminal, press } = await open(cluster)
  assert.match(terminal.text, /7 more problems: press 4[\s\S]*orders[\s\S]*billing/)
  await press('4')
  assert.equal(terminal.text.match(/PROBLEM/g)?.length, 9)
})

test('Enter opens the selected row, Escape goes back, and a filter shows only matching rows', async () => {
  const { terminal, press } = await open(new FakeCluster(['orders', 'payments', 'payouts'], ['billing']))
  await press('2', '/', 'p', 'a', 'y', 'o', 'enter')
  assert.doesNotMatch(terminal.text, /orders|payments/)
  await press('enter')
  assert.match(terminal.text, /Topic payouts[\s\S]*hello/)
  await press('down', 'enter')
  assert.match(terminal.text, /Record of payouts[\s\S]*offset 0/)
  await press('escape', 'escape')
  assert.match(terminal.text, /payouts/)
  await press('escape')
  assert.match(terminal.text, /orders[\s\S]*payments/)
  await press('tab', 'enter')
  assert.match(terminal.text, /Group billing[\s\S]*orders/)
})

test('fetches expensive statistics only for visible rows', async () => {
  const topics = Array.from({ length: 10_000 }, (_, i) => `topic-${i}`)
  const cluster = new FakeCluster(topics)
  const { press, time } = await open(cluster)
  await press('2')
  await time.run(5_000)
  const shownOf = (): readonly string[] => {
    const { shown } = cluster.requests.at(-1)!
    return shown === 'all' ? [] : shown.topics
  }
  assert.deepEqual([shownOf()[0], shownOf().length], ['topic-0', 20])
  await press('end')
  await time.run(300)
  assert.deepEqual([shownOf().at(-1), shownOf().length], ['topic-9999', 20])
})

test('the selected row stays selected when the rows are reordered', async () => {
  const cluster = new FakeCluster(['a-topic', 'b-topic', 'c-topic'])
  const { terminal, press, time } = await open(cluster)
  await press('2', 'down')
  cluster.topics = ['c-topic', 'a-topic', 'b-topic']
  await time.run(3_000)
  await press('enter')
  assert.match(terminal.text, /Topic b-topic/)
})

test('shows the last known values while the cluster is unavailable, and resumes when it recovers', async () => {
  const cluster = new FakeCluster(['orders'])
  const { terminal, time } = await open(cluster)
  cluster.outage = new Error('Cannot reach any broker (h:1)')
  await time.run(10_000)
  assert.match(
    terminal.text,
    /no response for \d+ s[\s\S]*Showing the last known values[\s\S]*orders[\s\S]*Cannot reach any broker/,
  )
  cluster.outage = null
  await time.run(3_000)
  assert.doesNotMatch(terminal.text, /no response|last known values|Cannot reach/)
})

test('shows an authorization error instead of reporting the cluster as unresponsive', async () => {
  const cluster = new FakeCluster(['orders'])
  const { terminal, time } = await open(cluster)
  cluster.outage = Object.assign(new Error('Not allowed to see groups'), { error: 'GROUP_AUTHORIZATION_FAILED' })
  await time.run(10_000)
  assert.match(terminal.text, /orders[\s\S]*Not allowed to see groups/)
  assert.doesNotMatch(terminal.text, /no response|last known values/)
})

test('redraws the whole screen after a resize and after Ctrl-Z, and writes nothing if the screen is unchanged', async () => {
  const { terminal, press, time } = await open(new FakeCluster(['orders']))
  await time.run(3_000)
  const { writes } = terminal
  await time.run(10_000)
  assert.equal(terminal.writes, writes)
  await press('ctrl-z')
  assert.equal(terminal.suspended, 1)
  terminal.size = { columns: 100, rows: 30 }
  terminal.lines = []
  terminal.listener!.onLost()
  assert.equal(terminal.lines.length, 30)
  assert.match(terminal.text, /orders/)
})

test('a paused view sends no requests but still allows navigation to every page', async () => {
  const cluster = new FakeCluster(['orders'])
  const { terminal, press, time } = await open(cluster)
  await press(' ')
  const { length } = cluster.requests
  await time.run(60_000)
  assert.equal(cluster.requests.length, length)
  assert.match(terminal.text, /paused/)
  for (const list of LISTS) await press(String(LISTS.indexOf(list) + 1))
  assert.match(terminal.text, /ADDRESS/)
})
