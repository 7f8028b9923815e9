/** Runs `ottla top` on a terminal: polls the cluster, renders, and handles keys, until the user quits. */
import { Notifier } from '@ottla/base'
import type { Terminal, TerminalListener } from '@ottla/base/terminal'
import { type Clock, pause, type Timer, type Timers } from '@ottla/base/time'
import { type ClusterReader, isSamePage, type PageLocation, type Shown } from './readings.ts'
import { type ClockReading, Screen } from './screen.ts'

/** Synchronized output: terminals that support these escape sequences update all lines at once. Others ignore them. */
const FRAME_BEGIN = '\x1b[?2026h'
const FRAME_END = '\x1b[?2026l'

export interface LiveViewOptions {
  readonly reader: ClusterReader
  readonly openTerminal: (listener: TerminalListener) => Promise<Terminal>
  readonly clock: Clock
  readonly timers: Timers
  readonly signal: AbortSignal
  readonly cluster: string
  readonly location: PageLocation
}

const READ_EVERY_MS = 2_000
/** The delay before the second poll. It is short because rates cannot be shown until there are two samples. */
const SECOND_READING_MS = 1_000
/** The polling delay while the user scrolls through a long list. */
const SCROLLED_MS = 200
/**
 * The pause after a poll is at least this multiple of the poll's duration, so that a large cluster is not polled
 * continuously.
 */
const SHARE_OF_TIME = 4
const DRAW_EVERY_MS = 1_000

/** Resolves when the user quits, or when the signal aborts. Rejects only if the terminal cannot be opened. */
export async function showLive(options: LiveViewOptions): Promise<void> {
  const view = new LiveView(options)
  await view.run()
}

class LiveView {
  readonly #options: LiveViewOptions
  readonly #screen: Screen
  readonly #frame = new Frame()
  readonly #ending = new AbortController()
  /** Wakes the polling loop when the view changes. */
  readonly #viewChanged = new Notifier()
  #terminal: Terminal | null = null
  #tick: Timer | null = null
  /** The most recent request. */
  #lastRequest: { readonly location: PageLocation; readonly shown: Shown } | null = null

  constructor(options: LiveViewOptions) {
    const { cluster, location } = options
    this.#options = options
    const size = { columns: 80, rows: 24 }
    this.#screen = new Screen({ cluster, size, location })
  }

  async run(): Promise<void> {
    const { openTerminal, signal } = this.#options
    using terminal = await openTerminal({ onKey: (key) => this.#press(key), onLost: () => this.#redraw() })
    const end = (): void => this.#end()
    signal.addEventListener('abort', end, { once: true })
    try {
      this.#terminal = terminal
      this.#redraw()
      this.#drawLater()
      if (signal.aborted) return
      while (!this.#ending.signal.aborted) await this.#readAndPause()
    } finally {
      signal.removeEventListener('abort', end)
      this.#tick?.cancel()
      this.#terminal = null
    }
  }

  #end(): void {
    this.#ending.abort()
    this.#viewChanged.notifyAll()
  }

  #press(key: string): void {
    const action = this.#screen.press(key, this.#now())
    if (action === 'end') return this.#end()
    if (action === 'suspend') return this.#terminal?.suspend()
    this.#draw()
    if (this.#needsFetch()) this.#viewChanged.notifyAll()
  }

  /** Whether the screen shows a page or rows whose data has not been fetched yet. */
  #needsFetch(): boolean {
    const { location, shown } = this.#screen
    if (this.#lastRequest === null || !isSamePage(location, this.#lastRequest.location)) return true
    const { topics, groups } = this.#lastRequest.shown
    return shown.topics.some((name) => !topics.includes(name)) || shown.groups.some((name) => !groups.includes(name))
  }

  async #readAndPause(): Promise<void> {
    const { clock } = this.#options
    const startMs = clock.monotonicMs()
    const { location, isKnown, isPaused } = this.#screen
    const wasHere = this.#lastRequest !== null && isSamePage(location, this.#lastRequest.location)
    if (!isPaused || !isKnown) await this.#read(location)
    if (!isSamePage(location, this.#screen.location)) return
    const tookMs = clock.monotonicMs() - startMs
    const isFirst = !wasHere || this.#needsFetch()
    await this.#pause(location, Math.max(isFirst ? SECOND_READING_MS : READ_EVERY_MS, SHARE_OF_TIME * tookMs))
  }

  /** Fetches the data of the page. Returns early if the user navigates to another page. */
  async #read(location: PageLocation): Promise<void> {
    const { reader, clock } = this.#options
    const leaving = new AbortController()
    const left = this.#untilPageChanges(location, leaving.signal)
    const { shown } = this.#screen
    this.#lastRequest = { location, shown }
    this.#screen.requestSent(clock.monotonicMs())
    try {
      const reading = await Promise.race([reader.read(location, shown), left])
      if (reading !== null) this.#screen.take(reading)
    } catch (error) {
      this.#screen.fail(error)
    } finally {
      leaving.abort()
    }
    this.#draw()
  }

  async #untilPageChanges(location: PageLocation, signal: AbortSignal): Promise<null> {
    while (!signal.aborted && !this.#ending.signal.aborted && isSamePage(location, this.#screen.location)) {
      await this.#viewChanged.wait({ signal }).catch(() => {})
    }
    return null
  }

  /** Waits until the next poll. Returns early if the view changes. */
  async #pause(location: PageLocation, ms: number): Promise<void> {
    const { timers } = this.#options
    if (this.#ending.signal.aborted) return
    const waiting = new AbortController()
    const { signal } = waiting
    const changed = this.#viewChanged.wait({ signal }).then(
      () => true,
      () => false,
    )
    const slept = timers.sleep(ms, { signal }).then(
      () => false,
      () => false,
    )
    const hasChanged = await Promise.race([changed, slept])
    waiting.abort()
    if (hasChanged && isSamePage(location, this.#screen.location))
      await pause(SCROLLED_MS, { timers, signal: this.#ending.signal })
  }

  #redraw(): void {
    if (this.#terminal === null) return
    this.#frame.forget()
    this.#screen.size = this.#terminal.size
    this.#draw()
  }

  #draw(): void {
    const text = this.#frame.update(this.#screen.lines(this.#now()))
    if (text !== '') this.#terminal?.write(text)
  }

  /** Schedules a redraw, because the displayed record ages and the time since the last response keep changing. */
  #drawLater(): void {
    this.#tick = this.#options.timers.after(DRAW_EVERY_MS, () => {
      this.#draw()
      this.#drawLater()
    })
  }

  #now(): ClockReading {
    const { clock } = this.#options
    return { wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs() }
  }
}

/** Tracks the terminal's content, and writes only the lines that have changed. */
class Frame {
  #lines: readonly string[] | null = null

  /** Returns the output that makes the terminal show these lines. Empty if it already does. */
  update(lines: readonly string[]): string {
    const known = this.#lines
    const changed = lines.flatMap((line, i) => (known?.[i] === line ? [] : [`\x1b[${i + 1};1H\x1b[2K${line}`]))
    this.#lines = lines
    if (changed.length === 0) return ''
    return `${FRAME_BEGIN}${known === null ? '\x1b[0m\x1b[2J' : ''}${changed.join('')}${FRAME_END}`
  }

  /** Called when the terminal was cleared or resized. */
  forget(): void {
    this.#lines = null
  }
}
