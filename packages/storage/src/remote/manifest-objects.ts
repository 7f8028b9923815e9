/** Reads and writes a partition's manifest and its pages (manifest.ts) in an object store. */

import { type Random, randomUuid } from '@ottla/base'
import { bytesSource, hasFailed } from '@ottla/base/objects'
import type { Timers } from '@ottla/base/time'
import {
  formatManifest,
  formatPage,
  joinManifest,
  MANIFEST_NAME,
  type Manifest,
  ManifestError,
  type ManifestPage,
  parseManifest,
  parsePage,
  reusablePages,
  segmentsAfterPages,
} from './manifest.ts'
import { objectName, parseObjectName } from './object-names.ts'
import type { RemoteSegment } from './remote-segments.ts'
import type { TimedStore } from './timed-store.ts'

export const MANIFEST_BYTES_MAX = 512 * 1024 * 1024
/**
 * The maximum number of pages read or written concurrently. If a manifest needs more new pages, later writes create
 * them.
 */
const AT_ONCE_MAX = 4

export interface StoredManifest {
  readonly manifest: Manifest
  /** The version of the manifest object. */
  readonly version: string
}

export interface ManifestObjectsOptions {
  readonly store: Pick<TimedStore, 'get' | 'put'>
  readonly keyOf: (name: string) => string
  readonly random: Random
  readonly timers: Timers
  /** The number of segments per page. Infinity while the cluster may contain brokers that do not support pages. */
  readonly segmentsPerPage: () => number
}

export class ManifestObjects {
  readonly #options: ManifestObjectsOptions
  readonly #turn = (): Promise<void> => this.#options.timers.scheduler.next('background')
  /**
   * The pages that the last write has added, until a write succeeds. A retry uploads the same pages under the same
   * names, so that failed writes do not fill the object store.
   */
  #attempted: readonly ManifestPage[] = []

  constructor(options: ManifestObjectsOptions) {
    this.#options = options
  }

  /**
   * Returns null if there is no manifest. `known` holds pages that were read earlier, and need not be read again.
   * Rejects with ObjectStoreError and ManifestError.
   */
  async read(known: readonly ManifestPage[]): Promise<StoredManifest | null> {
    const { store, keyOf } = this.#options
    const key = keyOf(MANIFEST_NAME)
    for (let earlier: string | null = null; ;) {
      const found = await store.get(key, { position: 0, bytesMax: MANIFEST_BYTES_MAX }).catch((error: unknown) => {
        if (hasFailed(error, 'absent')) return null
        throw error
      })
      if (found === null) return null
      const { content, version } = found
      const root = await parseManifest(content, key, this.#turn)
      try {
        const names = root.pages.map(({ name }) => name)
        const pages = await inGroups(names, async (name) => {
          return known.find((one) => one.name === name) ?? { name, segments: await this.#readPage(keyOf(name)) }
        })
        return { manifest: joinManifest(root, pages, key), version }
      } catch (error) {
        if (!hasFailed(error, 'absent')) throw error
        // The leader may have rewritten the manifest without this page meanwhile, so fail only if the manifest version
        // is unchanged.
        if (version === earlier)
          throw new ManifestError(`Cannot read "${key}": a manifest page is missing: ${(error as Error).message}`)
        earlier = version
      }
    }
  }

  async #readPage(key: string): Promise<readonly RemoteSegment[]> {
    const { content } = await this.#options.store.get(key, { position: 0, bytesMax: MANIFEST_BYTES_MAX })
    return await parsePage(content, key, this.#turn)
  }

  /**
   * Writes the manifest if the condition holds, reusing the pages that are still valid and possibly adding new ones.
   * Resolves with the stored manifest. Rejects with ObjectStoreError.
   */
  async write(
    manifest: Manifest,
    condition: { readonly onlyIfAbsent: boolean } | { readonly ifMatch: string },
  ): Promise<StoredManifest> {
    const { store, keyOf } = this.#options
    const reused = reusablePages(manifest.segments, manifest.pages)
    const full = this.#full(segmentsAfterPages(reused, manifest.segments))
    const added = full.map((segments) => this.#pageOf(segments, manifest.leaderEpoch))
    this.#attempted = added
    await inGroups(added, async ({ name, segments }) => {
      await store.put(keyOf(name), bytesSource(await formatPage(segments, this.#turn)))
    })
    const written = { ...manifest, pages: [...reused, ...added] }
    const content = await formatManifest(written, this.#turn)
    const version = await store.put(keyOf(MANIFEST_NAME), bytesSource(content), condition)
    this.#attempted = []
    return { manifest: written, version }
  }

  /**
   * Stores a manifest of these segments as a quarantine object, and resolves with its name. Rejects with
   * ObjectStoreError.
   */
  async quarantine(segments: readonly RemoteSegment[], leaderEpoch: number): Promise<string> {
    const { store, keyOf, random } = this.#options
    const [write, { startOffset }] = [randomUuid(random), segments[0]!]
    const name = objectName({ firstOffset: startOffset, leaderEpoch, random: write, kind: 'quarantine' })
    const content = await formatManifest({ write, leaderEpoch, startOffset, pages: [], segments }, this.#turn)
    await store.put(keyOf(name), bytesSource(content))
    return name
  }

  /**
   * Returns the groups of segments that fill a new page. The newest segments stay in the manifest itself, where
   * followers and a rebuild find them without a page.
   */
  #full(segments: readonly RemoteSegment[]): readonly (readonly RemoteSegment[])[] {
    const length = this.#options.segmentsPerPage()
    const count = Math.min(AT_ONCE_MAX, Math.floor(segments.length / length) - 1)
    return Array.from({ length: Math.max(0, count) }, (_, at) => segments.slice(at * length, (at + 1) * length))
  }

  #pageOf(segments: readonly RemoteSegment[], leaderEpoch: number): ManifestPage {
    const retried = this.#attempted.find(
      (page) =>
        parseObjectName(page.name)?.leaderEpoch === leaderEpoch &&
        JSON.stringify(page.segments) === JSON.stringify(segments),
    )
    if (retried !== undefined) return retried
    const [firstOffset, random] = [segments[0]!.startOffset, randomUuid(this.#options.random)]
    return { name: objectName({ firstOffset, leaderEpoch, random, kind: 'chapter' }), segments }
  }
}

async function inGroups<Item, Result>(
  items: readonly Item[],
  act: (item: Item) => Promise<Result>,
): Promise<readonly Result[]> {
  const results: Result[] = []
  for (let at = 0; at < items.length; at += AT_ONCE_MAX) {
    results.push(...(await Promise.all(items.slice(at, at + AT_ONCE_MAX).map(act))))
  }
  return results
}
