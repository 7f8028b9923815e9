/** Loads the code for cluster links when the first link appears, because most clusters have none. */

import { configuredNames, type MetadataImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type { Verification, VerifyRequest } from '../link/comparison.ts'
import type { DescribedMirror, Links, LinksOptions } from '../link/links.ts'

export class BrokerLinks implements AsyncDisposable {
  readonly #options: LinksOptions
  #image: MetadataImage | null = null
  #links: Links | null = null
  #loading: Promise<void> | null = null
  #isOver = false

  constructor(options: LinksOptions) {
    this.#options = options
  }

  publish(image: MetadataImage): void {
    const areChanged = image.configs !== this.#image?.configs
    this.#image = image
    if (this.#links !== null) this.#links.publish(image)
    else if (areChanged && configuredNames(image, 'link').length > 0) this.#loading ??= this.#load()
  }

  mirrors(): Iterable<DescribedMirror> {
    return this.#links?.mirrors() ?? []
  }

  tlsSettings(): ReturnType<Links['tlsSettings']> {
    return this.#links?.tlsSettings() ?? []
  }

  /** Compares this cluster with the source of an existing or proposed link. Rejects with ProtocolError. */
  async verify(request: VerifyRequest): Promise<Verification> {
    const isProposed = request.proposed.length > 0
    if (isProposed && this.#image !== null) this.#loading ??= this.#load()
    await this.#loading
    const isKnown = () => isProposed || configuredNames(this.#image!, 'link').includes(request.link)
    if (this.#links === null || this.#isOver || !isKnown()) {
      throw new ProtocolError('RESOURCE_NOT_FOUND', 'the cluster link is unknown to this broker')
    }
    return await this.#links.verify(request)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOver = true
    await this.#loading
    await this.#links?.[Symbol.asyncDispose]()
  }

  async #load(): Promise<void> {
    const module = await import('../link/links.ts').catch((error) => {
      const fields = { event: 'link.load-failed', error }
      this.#options.logger.error(
        'Cannot load the code of cluster links, so this broker mirrors nothing. Restart it',
        fields,
      )
      return null
    })
    if (module !== null && !this.#isOver) this.#links = new module.Links(this.#options, this.#image!)
  }
}
