import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ChangeSet, emptyImage, type MetadataImage } from '@ottla/metadata'
import { publishMissingDefaults, type UnpublishedDefaultsOptions } from './unpublished-defaults.ts'

const OLD = { incarnation: 'a', ranges: new Map() }

/** Broker 1 has published its defaults, 2 runs 2.0.0, and 3 has been stopped since it did. */
function fixture(answer: () => object) {
  const supports = new Map<number, object>(
    [1, 2, 3].map((id) => [id, id === 1 ? { ...OLD, defaults: new Map() } : OLD]),
  )
  const [sessions, brokers] = [new Map([1, 2].map((id) => [id, {}])), new Map([[2, { revision: 7 }]])]
  const image = { ...emptyImage, supports, sessions, brokers } as unknown as MetadataImage
  const [asked, commits] = [[] as unknown[], [] as ChangeSet[]]
  const options: UnpublishedDefaultsOptions = {
    image: () => image,
    ask: async (id, { resources, includeSynonyms }) => {
      asked.push([id, resources[0]!.resourceType, resources[0]!.resourceName, includeSynonyms])
      return answer() as never
    },
    commit: async (changes) => {
      await Promise.resolve()
      commits.push(changes)
      supports.set(2, { ...OLD, defaults: new Map() })
    },
  }
  return { options, asked, commits }
}

test('the static value of a running broker is published, even if a dynamic one hides it', async () => {
  const synonyms = [3, 4, 5].map((source) => ({ name: 'log.retention.ms', value: `${source}`, source }))
  const { options, asked, commits } = fixture(() => ({ results: [{ errorCode: 0, configs: [{ synonyms }] }] }))
  assert.deepEqual([await publishMissingDefaults(options), await publishMissingDefaults(options)], [true, true])
  assert.deepEqual(asked, [[2, 4, '2', true]])
  const [{ ifRevision, puts, deletes }] = commits as [ChangeSet]
  assert.deepEqual([ifRevision, puts[0]!.key, deletes], [[{ key: 'brokers/2', revision: 7 }], 'supports/2', []])
  assert.deepEqual(JSON.parse(puts[0]!.value).defaults, { 'log.retention.ms': '4' })
})

test('a running broker that gives no answer is not taken for one without settings', async () => {
  for (const answer of [() => assert.fail('refused'), () => ({ results: [{ errorCode: 31, configs: [] }] })]) {
    const { options, commits } = fixture(answer)
    assert.deepEqual([await publishMissingDefaults(options), commits], [false, []])
  }
})
