/**
 * A broker of 2.0.0 or earlier does not publish its defaults (`SupportsImage.defaults`). In a rolling upgrade, the
 * upgraded brokers therefore ask for them, and publish them in its place. They then also count while it is stopped.
 */
import { CONFIG_SOURCE, GUARDED_DEFAULTS } from '@ottla/config'
import { brokerKey, type ChangeSet, encodeSupports, type MetadataImage, supportsKey } from '@ottla/metadata'
import type { RequestInputOf, ResponseOf } from '@ottla/protocol'
import type { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'

const BROKER_RESOURCE = 4

export interface UnpublishedDefaultsOptions {
  readonly image: () => MetadataImage
  /** Rejects if the broker does not respond. */
  readonly ask: (
    brokerId: number,
    request: RequestInputOf<typeof DescribeConfigs>,
  ) => Promise<ResponseOf<typeof DescribeConfigs>>
  /** Resolves once the image has the changes, if they are committed. */
  readonly commit: (changes: ChangeSet) => Promise<unknown>
}

/** Resolves to whether the image has the defaults of every running broker. */
export async function publishMissingDefaults(options: UnpublishedDefaultsOptions): Promise<boolean> {
  await Promise.allSettled(unpublishedIn(options.image()).map((id) => publish(id, options)))
  return unpublishedIn(options.image()).length === 0
}

type Supports = MetadataImage['supports']

/** Each registration of such a broker removes its defaults. Its earlier ones count until it can be asked again. */
export function withEarlierDefaults(supports: Supports, earlier: Supports): Supports {
  return new Map(
    Array.from(supports, ([id, one]) => {
      const defaults = one.defaults ?? earlier.get(id)?.defaults
      return [id, { ...one, ...(defaults && { defaults }) }]
    }),
  )
}

function unpublishedIn({ sessions, supports }: MetadataImage): number[] {
  return [...sessions.keys()].filter((id) => supports.has(id) && supports.get(id)!.defaults === undefined)
}

async function publish(id: number, { image, ask, commit }: UnpublishedDefaultsOptions): Promise<void> {
  const { brokers, supports } = image()
  const resource = { resourceType: BROKER_RESOURCE, resourceName: `${id}`, configurationKeys: GUARDED_DEFAULTS }
  const [result] = (await ask(id, { resources: [resource], includeSynonyms: true })).results
  if (result?.errorCode !== 0) return
  const written = result.configs
    .flatMap(({ synonyms }) => synonyms)
    .filter(({ source }) => source === CONFIG_SOURCE.staticBroker)
  const defaults = new Map(written.map(({ name, value }) => [name, value!]))
  await commit({
    // The broker writes both documents together, so the answer cannot be stored for another of its processes.
    ifRevision: [{ key: brokerKey(id), revision: brokers.get(id)!.revision }],
    puts: [{ key: supportsKey(id), value: encodeSupports({ ...supports.get(id)!, defaults }) }],
    deletes: [],
  })
}
