/**
 * Measures how long a connection has been idle in total: all requests were answered, and the broker was ready for the next one. Time in
 * which the broker has held, throttled or still been receiving a request does not count, so a pipelined request arrives after little idle
 * time, however late it is handled.
 */

/** A busy client that awaits each response hardly pauses, so each of its pauses counts as at least this long. */
const PAUSE_MS_MIN = 20

export class IdleTime {
  #endedMs = 0
  #sinceMs: number | null = null

  begin(nowMs: number): void {
    this.#sinceMs ??= nowMs
  }

  end(nowMs: number): void {
    this.#endedMs = this.totalMs(nowMs)
    this.#sinceMs = null
  }

  totalMs(nowMs: number): number {
    return this.#endedMs + (this.#sinceMs === null ? 0 : Math.max(nowMs - this.#sinceMs, PAUSE_MS_MIN))
  }
}
