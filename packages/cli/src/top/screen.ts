/**
 * The view state of `ottla top`: the page, the selected row and the filter. Takes key presses and cluster data, and
 * returns the lines of the screen. Does no I/O.
 */
import { BoundedMap, errorMessageOf } from '@ottla/base'
import type { TerminalSize } from '@ottla/base/terminal'
import { EXIT_DENIED, EXIT_NOT_FOUND, exitCodeOf } from '../exit-codes.ts'
import { spanText } from '../output/output.ts'
import { type Choice, type Layout, layoutOf, linesOf } from './layout.ts'
import type { Page } from './page.ts'
import { pageOf, recordPage } from './pages.ts'
import { LISTS, type PageLocation, pageKey, type Reading, type Shown } from './readings.ts'
import { colorized, fit, type Span } from './styled-text.ts'

export interface ClockReading {
  readonly wallMs: number
  readonly monotonicMs: number
}

/** The action that a key requests from the caller; null if the screen handles the key itself. */
export type KeyAction = 'end' | 'suspend' | null

interface Visit {
  readonly location: PageLocation
  choice: Choice
  filter: string
}

/** A placeholder time for rendering content that does not depend on the time. */
const START: ClockReading = { wallMs: 0, monotonicMs: 0 }
const FIRST: Choice = { key: null, index: 0 }
/** The number of lines that the tab bar and the key help occupy. */
const FRAME_LINES = 2
/**
 * How long to wait for a response before showing the cluster as unresponsive. This allows for slow responses from a
 * busy cluster.
 */
const UNRESPONSIVE_MS = 5_000
const READINGS_MAX = 20

const HELP = `1 2 3 4  Tab    overview, topics, groups, brokers
Up Down  j k    select a row; also PageUp, PageDown, Home, End
Enter           open the topic, group or record
Esc             go back; clear the filter
/               filter the rows by text
Space           pause or resume updates
q  Ctrl-C       quit

SIZE      size of the leader replicas
LAG       records that the group has not committed
WAITING   age of the oldest of these records
VERDICT   fine     the group is keeping up
          behind   records arrive faster than the group consumes them
          stuck    the committed offsets are not advancing
          stopped  the group has lag, and no consumer is committing
          unknown  open the group to see why`

export class Screen {
  size: TerminalSize
  isPaused = false
  readonly #cluster: string
  /** The navigation stack. The last entry is shown; Escape returns to the previous one. */
  #visits: readonly [Visit, ...Visit[]]
  /** The most recent data for each visited page, so that a revisited page renders immediately. */
  readonly #readings = new BoundedMap<string, Reading>(READINGS_MAX)
  /** The send time of the oldest outstanding request. */
  #requestedMs: number | null = null
  #errorText: string | null = null
  /** Whether the last request received no response at all. False if it received an error response. */
  #isUnreachable = false
  #isTyping = false
  #isHelp = false

  /** `cluster` is the name shown on the first line. */
  constructor({ cluster, size, location }: { cluster: string; size: TerminalSize; location: PageLocation }) {
    this.#cluster = cluster
    this.size = size
    this.#visits = [visitOf(location)]
  }

  /** The page whose data must be fetched. A record page uses the data of its topic page. */
  get location(): PageLocation {
    const { location } = this.#visit
    return location.page === 'record' ? { page: 'topic', name: location.topic } : location
  }

  get isKnown(): boolean {
    return this.#readings.has(pageKey(this.location))
  }

  get shown(): Shown {
    const visible = this.#layout(START)?.sections.flatMap((section) => section.visible) ?? []
    const names = (page: 'topic' | 'group'): string[] =>
      visible.flatMap(({ opens }) => (opens?.page === page ? [opens.name] : []))
    return { topics: names('topic'), groups: names('group'), records: this.size.rows }
  }

  /** Called after a request is sent. */
  requestSent(nowMs: number): void {
    this.#requestedMs ??= nowMs
  }

  take(reading: Reading): void {
    const key = pageKey(reading)
    this.#readings.set(key, reading)
    this.#requestedMs = null
    this.#isUnreachable = false
    this.#errorText = null
  }

  /** Records a failed request. The last known values stay on the screen. */
  fail(error: unknown): void {
    this.#errorText = errorMessageOf(error)
    this.#isUnreachable = ![EXIT_DENIED, EXIT_NOT_FOUND].includes(exitCodeOf(error))
    if (!this.#isUnreachable) this.#requestedMs = null
  }

  press(key: string, now: ClockReading): KeyAction {
    if (key === 'ctrl-c') return 'end'
    if (key === 'ctrl-z') return 'suspend'
    if (this.#isHelp) this.#isHelp = false
    else if (this.#isTyping) this.#type(key)
    else if (key === 'q') return 'end'
    else this.#command(key, now)
    return null
  }

  #type(key: string): void {
    const visit = this.#visit
    if (key === 'enter' || key === 'escape') this.#isTyping = false
    if (key === 'escape') visit.filter = ''
    if (key === 'backspace') visit.filter = [...visit.filter].slice(0, -1).join('')
    // Treat the key as typed text only if it is a single code point, because names of special keys are longer. Count
    // code points, since an emoji may have two UTF-16 units.
    if ([...key].length === 1) visit.filter += key
    visit.choice = FIRST
  }

  #command(key: string, now: ClockReading): void {
    const list = LISTS['1234'.indexOf(key)] ?? this.#neighbour(key)
    if (list !== undefined) this.#visits = [visitOf({ page: list })]
    else if (key === '?') this.#isHelp = true
    else if (key === ' ') this.isPaused = !this.isPaused
    else if (key === '/') this.#isTyping = true
    else if (key === 'escape') this.#goBack()
    else this.#move(key, now)
  }

  #neighbour(key: string): (typeof LISTS)[number] | undefined {
    const step = { tab: 1, right: 1, left: -1 }[key]
    if (step === undefined) return undefined
    return LISTS[(this.#list + step + LISTS.length) % LISTS.length]
  }

  #goBack(): void {
    const [first, ...others] = this.#visits
    if (this.#visit.filter !== '') {
      this.#visit.filter = ''
      this.#visit.choice = FIRST
    } else if (others.length > 0) this.#visits = [first, ...others.slice(0, -1)]
    else if (first.location.page !== 'overview') this.#visits = [visitOf({ page: 'overview' })]
  }

  #move(key: string, now: ClockReading): void {
    const layout = this.#layout(now)
    if (layout === null || layout.reachable.length === 0) return
    const { reachable, chosen, sections } = layout
    const opens = reachable[chosen]?.opens ?? null
    if (key === 'enter' && opens !== null) {
      this.#visits = [...this.#visits, visitOf(opens)]
      return
    }
    const page = Math.max(1, (sections[0]?.height ?? 1) - 1)
    const steps: Readonly<Record<string, number>> = {
      up: -1,
      k: -1,
      down: 1,
      j: 1,
      pageup: -page,
      pagedown: page,
      home: -reachable.length,
      end: reachable.length,
    }
    const step = Object.hasOwn(steps, key) ? steps[key]! : 0
    if (step === 0) return
    const index = Math.max(0, Math.min(chosen + step, reachable.length - 1))
    // If the first row is selected, pin the selection to that position, even if the rows are reordered.
    this.#visit.choice = index === 0 ? FIRST : { key: reachable[index]!.key, index }
  }

  /** Renders the screen, with one string per terminal row. */
  lines(now: ClockReading): string[] {
    const { columns, rows } = this.size
    const layout = this.#isHelp ? null : this.#layout(now)
    const body = this.#isHelp
      ? HELP.split('\n').map((line) => fit(line, columns))
      : layout === null
        ? [fit(this.#errorText === null ? 'Loading …' : '', columns)]
        : linesOf(layout, columns)
    const available = Math.max(0, rows - FRAME_LINES)
    const filled = [
      ...body.slice(0, available),
      ...Array.from({ length: Math.max(0, available - body.length) }, () => ''),
    ]
    return [this.#topLine(now), ...filled, this.#lastLine(layout)].slice(0, Math.max(1, rows))
  }

  #topLine(now: ClockReading): string {
    const { columns } = this.size
    const tabs = LISTS.flatMap((list, i): Span[] => {
      const text = ` ${i + 1} ${list[0]!.toUpperCase()}${list.slice(1)} `
      return [{ text, style: i === this.#list ? 'chosen' : 'plain' }]
    })
    const used = tabs.reduce((sum, { text }) => sum + text.length, 0)
    if (used > columns) return fit(` ${LISTS[this.#list]}`, columns)
    const state = this.#state(now)
    return colorized([
      ...tabs,
      { text: fit(`  ${state.text}`, columns - used, { toTheRight: true }), style: state.style },
    ])
  }

  #state(now: ClockReading): Span {
    if (this.isPaused) return { text: 'paused', style: 'warning' }
    const unresponsiveMs = this.#unresponsiveMs(now)
    if (unresponsiveMs === null) return { text: this.#cluster, style: 'dim' }
    return { text: `no response for ${spanText(unresponsiveMs)}`, style: 'bad' }
  }

  /** Returns how long the cluster has been unresponsive, or null if it is responding. */
  #unresponsiveMs({ monotonicMs }: ClockReading): number | null {
    const unresponsiveMs = monotonicMs - (this.#requestedMs ?? monotonicMs)
    return this.#isUnreachable || unresponsiveMs >= UNRESPONSIVE_MS ? unresponsiveMs : null
  }

  #lastLine(layout: Layout | null): string {
    const { columns } = this.size
    const { filter } = this.#visit
    if (this.#errorText !== null) return colorized([{ text: fit(this.#errorText, columns), style: 'bad' }])
    if (this.#isTyping) return fit(`/${filter}_   Enter: done   Esc: clear`, columns)
    const count = layout === null ? '' : `${layout.reachable.length} found`
    const keys = 'Enter open   Esc back   / filter   ? help   q quit'
    const text = filter === '' ? keys : `/${filter}   ${count}   Esc: clear   ? help`
    return colorized([{ text: fit(text, columns), style: 'dim' }])
  }

  /** Returns the layout of the current page, or null while the page has no data. */
  #layout(now: ClockReading): Layout | null {
    const page = this.#page(now)
    if (page === null) return null
    const { columns, rows } = this.size
    const { choice, filter } = this.#visit
    const wanted = filter.toLowerCase()
    const sections = page.sections.map((section) => {
      if (wanted === '') return section
      const found = section.rows.filter(({ name }) => name.toLowerCase().includes(wanted))
      return { ...section, rows: found, empty: 'No matches.' }
    })
    return layoutOf({ ...page, sections }, { area: { columns, rows: rows - FRAME_LINES }, choice })
  }

  #page(now: ClockReading): Page | null {
    const { location } = this.#visit
    if (location.page === 'record')
      return titled(`Record of ${location.topic}`, recordPage(location, this.size.columns))
    const reading = this.#readings.get(pageKey(this.location))
    if (reading === undefined) return null
    const fresh = pageOf(reading, { nowMs: now.wallMs, rows: this.size.rows })
    const page = this.#unresponsiveMs(now) === null ? fresh : outdated(fresh)
    return 'name' in location ? titled(`${location.page === 'topic' ? 'Topic' : 'Group'} ${location.name}`, page) : page
  }

  /** The index of the tab to which the current page belongs. */
  get #list(): number {
    const { page } = this.#visits[0].location
    return page === 'group' ? 2 : page === 'topic' || page === 'record' ? 1 : LISTS.indexOf(page)
  }

  get #visit(): Visit {
    return this.#visits.at(-1)!
  }
}

function visitOf(location: PageLocation): Visit {
  return { location, choice: FIRST, filter: '' }
}

function titled(title: string, page: Page): Page {
  return { ...page, sentences: [{ text: title, style: 'strong' }, ...page.sentences] }
}

/**
 * Marks a page as stale, and removes the lines that report a healthy cluster, because the current health is unknown.
 */
function outdated({ sentences, sections }: Page): Page {
  const old: Span = { text: 'The cluster is not responding. Showing the last known values.', style: 'bad' }
  return { sentences: [old, ...sentences.filter(({ style }) => style !== 'good')], sections }
}
