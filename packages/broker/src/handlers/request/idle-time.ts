/**
 * Measures how long a connection has been idle in total: all requests were answered, and the broker was ready for the
 * next one. Time in which the broker has held, throttled or still been receiving a request does not count, so a
 * pipelined request arrives after little idle time, however late it is handled. A stall of the whole process does
 * count.
 */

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
    return this.#endedMs + (this.#sinceMs === null ? 0 : nowMs - this.#sinceMs)
  }
}
