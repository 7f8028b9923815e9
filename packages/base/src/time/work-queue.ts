/**
 * The waiting steps of one class of the scheduler, in two FIFO lists that share its time equally. With one list, a job
 * would wait behind thousands of connections for each of its steps.
 */

/** A pause of the process during a step must not make that step's list wait for as long again. */
const CHARGED_MS_MAX = 10

export class WorkQueue<Name> {
  readonly name: Name
  readonly arrivals = new StepList()
  readonly jobs = new StepList()
  steps = 0
  waitedMs = 0
  busyMs = 0
  /** How much more time the jobs have had than the arrivals, while both were waiting. */
  #jobsLeadMs = 0
  /** The effect of the running step's time on that lead. */
  #sign: -1 | 0 | 1 = 0
  #takenMs = 0

  constructor(name: Name) {
    this.name = name
  }

  get waiting(): number {
    return this.arrivals.length + this.jobs.length
  }

  /** Removes the next step. The queue must not be empty. */
  take(nowMs: number): () => void {
    const isContended = this.jobs.length > 0 && this.arrivals.length > 0
    const isJob = isContended ? this.#jobsLeadMs <= 0 : this.jobs.length > 0
    const { step, sinceMs } = (isJob ? this.jobs : this.arrivals).shift()
    if (isContended) this.#sign = isJob ? 1 : -1
    this.#takenMs = nowMs
    this.steps++
    this.waitedMs += nowMs - sinceMs
    return step
  }

  endStep(nowMs: number): void {
    this.#jobsLeadMs += this.#sign * Math.min(nowMs - this.#takenMs, CHARGED_MS_MAX)
    this.#sign = 0
  }
}

interface Entry {
  readonly step: () => void
  readonly sinceMs: number
  next: Entry | null
}

class StepList {
  length = 0
  #first: Entry | null = null
  #last: Entry | null = null

  push(step: () => void, nowMs: number): void {
    const entry: Entry = { step, sinceMs: nowMs, next: null }
    if (this.#last === null) this.#first = entry
    else this.#last.next = entry
    this.#last = entry
    this.length++
  }

  shift(): Entry {
    const entry = this.#first!
    this.#first = entry.next
    // An entry in V8's old generation would otherwise keep all later ones alive.
    entry.next = null
    if (this.#first === null) this.#last = null
    this.length--
    return entry
  }
}
