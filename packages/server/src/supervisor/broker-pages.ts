/**
 * The HTTP pages of one broker process on a host with `brokers.per.host`. Every broker sends its own pages to the
 * supervisor on request. The first broker keeps the host's HTTP port, and serves the pages that the supervisor has
 * combined (host-pages.ts).
 */
import type { AdminPages } from '@ottla/broker/options'
import type { FromBroker, PagePart } from './ipc-messages.ts'
import { PageRequests, sendPage } from './page-requests.ts'

const STARTING = { status: 503, contentType: 'text/plain', body: 'not ready\n' }
const METRICS_TYPE = 'text/plain; version=0.0.4'

export class BrokerPages {
  readonly #send: (message: FromBroker) => void
  readonly #ofHost: PageRequests
  #own: AdminPages = async () => STARTING

  constructor(send: (message: FromBroker) => void) {
    this.#send = send
    this.#ofHost = new PageRequests((path) => send({ type: 'host-page-wanted', path }))
  }

  /** Takes the broker's own pages, and returns those that its endpoint serves. */
  serve(own: AdminPages, { isFirst }: { readonly isFirst: boolean }): AdminPages {
    this.#own = own
    if (!isFirst) return own
    return async (path) => {
      // The supervisor restarts the other brokers, and no broker outlives it. So the host is live as long as this
      // process is.
      if (path === '/live') return await own(path)
      const { status, parts } = await this.#ofHost.request(path)
      if (path !== '/metrics') return { status, contentType: 'text/plain', body: parts.join('') }
      return { status, contentType: METRICS_TYPE, body: oneByOne(parts) }
    }
  }

  sendOwn(path: string): void {
    void sendPage(
      path,
      () => this.#own(path),
      (part) => this.#send({ type: 'page', part }),
    )
  }

  receive(part: PagePart): void {
    this.#ofHost.receive(part)
  }
}

async function* oneByOne(parts: readonly string[]): AsyncIterable<string> {
  yield* parts
}
