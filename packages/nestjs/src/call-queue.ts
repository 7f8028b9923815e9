/**
 * Runs `connect`, `disconnect` and similar calls in call order. A listener may make one while another is still in
 * progress.
 */
export class CallQueue {
  #last: Promise<unknown> = Promise.resolve()

  run<Result>(act: () => Promise<Result>): Promise<Result> {
    const mine = this.#last.then(act)
    this.#last = mine.catch(() => {})
    return mine
  }
}
