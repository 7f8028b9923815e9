/**
 * Replaces `AbortSignal.any` in a process that kills many brokers. Node keeps a composite signal with listeners in
 * memory until it aborts. The signals of a killed broker never abort, so each run would leak about 5 MB. In this
 * implementation, only the source signals refer to the composite signal.
 */
export function letCompositeSignalsGo(): void {
  AbortSignal.any = (signals) => {
    const controller = new AbortController()
    const sources = [...signals]
    const aborted = sources.find((source) => source.aborted)
    if (aborted !== undefined) controller.abort(aborted.reason)
    else {
      for (const source of sources) {
        source.addEventListener('abort', () => controller.abort(source.reason), { once: true })
      }
    }
    return controller.signal
  }
}
